//! The sandbox of one supervised command.

use std::io;
use std::path::PathBuf;

use nix::sys::prctl;

use super::{SandboxMechanisms, landlock_rules, system_calls};

/// The only devices that an engine opens.
pub(crate) const DEVICES: [&str; 4] = ["/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"];

/// The paths that a command may reach, and the mechanisms that keep it to them. Paths that do not exist are left out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sandbox {
    pub(crate) mechanisms: SandboxMechanisms,
    /// Whether the command may signal processes outside its sandbox, as far as its uid permits.
    pub(crate) signals_outside: bool,
    /// Whether the command may open no connection.
    pub(crate) is_offline: bool,
    /// The folders that the sandboxed command may write.
    pub(crate) own: Vec<PathBuf>,
    /// The node's folders that the command may read.
    pub(crate) shared: Vec<PathBuf>,
    /// The host's programs, libraries and settings. An engine in an unpacked image has the image's instead.
    pub(crate) programs: Vec<PathBuf>,
}

impl Sandbox {
    /// Builds the closure with which a child process irreversibly applies "no new privileges", Landlock and seccomp to itself.
    pub(crate) fn restriction(
        &self,
    ) -> io::Result<impl FnOnce() -> io::Result<()> + Send + Sync + use<>> {
        let rules = (self.mechanisms.landlock > 0)
            .then(|| landlock_rules::of(self))
            .transpose()?;
        let filters = self
            .mechanisms
            .seccomp
            .then(|| system_calls::filters(self.mechanisms.landlock > 0, self.is_offline))
            .transpose()?;
        Ok(move || {
            prctl::set_no_new_privs()?;
            rules.map_or(Ok(()), landlock_rules::apply)?;
            filters.map_or(Ok(()), |filters| system_calls::apply(&filters))
        })
    }
}
