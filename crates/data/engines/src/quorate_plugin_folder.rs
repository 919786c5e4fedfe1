//! The folder of Quorate's plugins and shared libraries for database servers, shared by all servers of a node.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use crate::os_account::make_open_dir;

/// The paths of the server plugins whose failure was already logged.
static COMPLAINTS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Creates the modules folder. It is world-readable, but only the node's account may write it, since servers execute its files.
pub fn make_folder(folder: &Path) -> io::Result<()> {
    make_open_dir(folder)?;
    fs::set_permissions(folder, fs::Permissions::from_mode(0o755))
}

/// Writes a file for everybody to read, and syncs it.
pub fn write_file(path: &Path, content: &[u8]) -> io::Result<()> {
    fs::write(path, content)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o644))?;
    fs::File::open(path)?.sync_all()
}

/// True the first time that a failure is reported for this path.
pub fn is_first_failure(missing: &Path) -> bool {
    let mut reported = COMPLAINTS.lock().unwrap_or_else(PoisonError::into_inner);
    reported.insert(missing.to_owned())
}
