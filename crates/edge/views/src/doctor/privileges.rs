//! Checks of this user's permissions: the data folder, the engines' account, open files.

use std::path::Path;

use nix::sys::resource::{Resource, getrlimit};
use nix::unistd::{AccessFlags, Uid, access};

use quorate_engines::{EngineError, EngineOsAccount};
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;

use super::DoctorFinding;

/// The recommended limit of open files. With fewer, a few applications' connection pools would exhaust a gateway.
const OPEN_FILES_MIN: u64 = 8_192;

/// The folder itself if it exists, else the one that it would be made in.
pub(super) fn nearest_existing(folder: &Path) -> &Path {
    let mut folders = folder.ancestors();
    folders.find(|f| f.exists()).unwrap_or(folder)
}

pub(super) fn data_folder(layout: &DataFolder) -> DoctorFinding {
    const CHECK: &str = "data folder";
    let root = layout.root();
    let existing = nearest_existing(layout.root());
    if !existing.is_dir() {
        let found = format!("{} is not a folder.", existing.display());
        return DoctorFinding::problem(CHECK, found, "Choose another folder with --data.");
    }
    match access(existing, AccessFlags::W_OK | AccessFlags::X_OK) {
        Ok(()) => DoctorFinding::ok(CHECK, format!("{} is writable.", root.display())),
        Err(error) => DoctorFinding::problem(
            CHECK,
            format!(
                "This user cannot write to {}: {}.",
                existing.display(),
                error.desc()
            ),
            "Run Quorate as the folder's owner, or choose another folder with --data.",
        ),
    }
}

pub(super) fn account(layout: &DataFolder, config: &InstallationConfig) -> DoctorFinding {
    const CHECK: &str = "rights";
    if !Uid::effective().is_root() {
        let found = "Engines run as this user. The gateway relays their connections; as root it hands them over directly.";
        return DoctorFinding::ok(CHECK, found);
    }
    let name = &config.engine_account;
    let account = EngineOsAccount::planned(name);
    match account.and_then(|account| account.can_reach(&layout.root().join("regions"))) {
        Ok(()) => DoctorFinding::ok(
            CHECK,
            format!("Quorate runs as root, and its engines as `{name}`."),
        ),
        Err(EngineError::Unreachable { blocking, .. }) => DoctorFinding::problem(
            CHECK,
            format!(
                "Engines run as `{name}`, which cannot enter {}.",
                blocking.display()
            ),
            format!(
                "Run `chmod o+x {}`, or choose another folder with --data.",
                blocking.display()
            ),
        ),
        Err(error) => DoctorFinding::problem(
            CHECK,
            format!("{error}."),
            "Check `engine_account` in the configuration.",
        ),
    }
}

pub(super) fn open_files() -> DoctorFinding {
    const CHECK: &str = "open files";
    let remedy = "Raise the hard limit to 65536: `LimitNOFILE` in a systemd unit, or `nofile` in /etc/security/limits.conf.";
    match getrlimit(Resource::RLIMIT_NOFILE) {
        Ok((files, _)) if files >= OPEN_FILES_MIN => {
            DoctorFinding::ok(CHECK, format!("A process may open {files} files."))
        }
        Ok((files, _)) => {
            let found = format!("A process may open only {files} files, which limits connections.");
            DoctorFinding::warning(CHECK, found, remedy)
        }
        Err(error) => {
            DoctorFinding::warning(CHECK, format!("The limit is unknown: {error}."), remedy)
        }
    }
}
