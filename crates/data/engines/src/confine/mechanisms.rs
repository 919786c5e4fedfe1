//! Probes which confinement mechanisms a host supports.

use std::io;
use std::path::Path;

use nix::sched::{CloneFlags, unshare};
use nix::unistd::{AccessFlags, Uid, access, setresuid};
use serde::{Deserialize, Serialize};

use super::path_policy::SYSTEM;
use super::{Sandbox, landlock_rules, system_calls, user_ids};
use crate::guard::EngineGuardProgram;
use crate::rootfs::{self, EngineHostOrRootfs};
use crate::version_output::output_of;

/// The versions of Landlock that cover truncation, signals, and Unix sockets with a path.
const LANDLOCK_FILES: u8 = 3;
const LANDLOCK_SIGNALS: u8 = 6;
const LANDLOCK_SOCKETS: u8 = 9;

/// The active confinement mechanisms. "No new privileges" is always set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SandboxMechanisms {
    /// Each database or cache runs under an OS user id of its own.
    pub accounts: bool,
    /// Each engine has a mount namespace that shows only its own folders and the host's executables.
    pub mounts: bool,
    /// Each engine has an IPC namespace.
    pub ipc: bool,
    /// The version of Landlock in use; 0 for none.
    pub landlock: u8,
    /// A seccomp filter refuses system calls that no engine needs.
    pub seccomp: bool,
}

impl SandboxMechanisms {
    /// Probes which sandbox mechanisms work, by having a supervisor (guard) subprocess apply each to itself. Changes nothing on the
    /// host. Blocks for some milliseconds.
    ///
    /// # Errors
    /// If the subprocess cannot be run.
    pub fn probe(guard: &EngineGuardProgram) -> io::Result<SandboxMechanisms> {
        Ok(serde_json::from_str(&output_of(&mut guard.probe())?)?)
    }

    /// Tries each sandbox mechanism on this process, which is unusable afterwards.
    pub(crate) fn try_all() -> SandboxMechanisms {
        let can_add_users = Path::new("/usr/sbin/useradd").exists()
            && access("/etc/passwd", AccessFlags::W_OK).is_ok();
        let sandbox = Sandbox {
            programs: SYSTEM.map(Into::into).to_vec(),
            ..Sandbox::default()
        };
        let mounts = rootfs::enter(
            &EngineHostOrRootfs::default().view(&[], &[]),
            None,
            Some(&sandbox),
        )
        .is_ok();
        let ipc = mounts && unshare(CloneFlags::CLONE_NEWIPC).is_ok();
        // Try the highest uid that an engine may get: a container with its own user namespace maps only a few uids.
        let last = Uid::from_raw(user_ids::IDS.end - 1);
        SandboxMechanisms {
            accounts: Uid::effective().is_root()
                && (mounts || can_add_users)
                && setresuid(last, last, last).is_ok(),
            mounts,
            ipc,
            landlock: landlock_rules::try_version(),
            seccomp: system_calls::filters(false, false)
                .and_then(|all| system_calls::apply(&all))
                .is_ok(),
        }
    }

    /// The name of each sandbox mechanism, and whether it is in force.
    #[must_use]
    pub fn named(self) -> [(&'static str, bool); 6] {
        [
            ("an account for each resource", self.accounts),
            ("mount namespaces", self.mounts),
            ("IPC namespaces", self.ipc),
            ("Landlock", self.landlock > 0),
            ("seccomp", self.seccomp),
            ("no new privileges", true),
        ]
    }

    /// Lists the isolation gaps: what an engine can still reach of other resources under these mechanisms.
    #[must_use]
    pub fn gaps(self) -> Vec<&'static str> {
        let hides_paths = self.accounts || self.mounts;
        // Files are isolated only if an engine cannot create symlinks: the node would follow one in the engine's folder.
        let refuses_links = self.seccomp || self.landlock > 0;
        let closed = [
            (
                "files",
                refuses_links && (hides_paths || self.landlock >= LANDLOCK_FILES),
            ),
            ("file modes", hides_paths),
            ("sockets", hides_paths || self.landlock >= LANDLOCK_SOCKETS),
            (
                "processes",
                self.accounts || self.landlock >= LANDLOCK_SIGNALS,
            ),
            ("shared memory", self.accounts || self.ipc),
        ];
        closed
            .into_iter()
            .filter_map(|(thing, is_closed)| (!is_closed).then_some(thing))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_kernel_leaves_gaps_only_without_accounts() {
        let gaps = |accounts, mounts, landlock| {
            SandboxMechanisms {
                accounts,
                mounts,
                ipc: mounts,
                landlock,
                seccomp: true,
            }
            .gaps()
        };
        assert_eq!(gaps(true, false, 0), [""; 0]);
        assert_eq!(gaps(false, true, 6), [""; 0]);
        assert_eq!(gaps(false, true, 2), ["processes"]);
        assert_eq!(
            gaps(false, false, 6),
            ["file modes", "sockets", "shared memory"]
        );
        assert_eq!(gaps(false, false, 0).len(), 5);
    }
}
