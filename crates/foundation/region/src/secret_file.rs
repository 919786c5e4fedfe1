//! Files that only their owner may read.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Writes a file that only its owner can read: atomically, and on disk when this returns.
///
/// # Errors
/// Whatever the file system says.
pub fn write_secret(path: &Path, content: &[u8]) -> io::Result<()> {
    replace_secret(path, content, |_| true)
}

/// As `write_secret`, if `replaces` approves of replacing the current content. A lock serializes the check and the write.
pub(crate) fn replace_secret(
    path: &Path,
    content: &[u8],
    replaces: impl FnOnce(&[u8]) -> bool,
) -> io::Result<()> {
    let parent = match path.parent() {
        // The parent of a plain name is empty.
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
        None => return Err(io::Error::other("a secret needs a folder")),
    };
    std::fs::create_dir_all(parent)?;
    // Lock the folder: CLI commands and the running region write the same file, through the same temporary file.
    let folder = File::open(parent)?;
    folder.lock()?;
    match std::fs::read(path) {
        Ok(present) if !replaces(&present) => return Ok(()),
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    let draft = path.with_extension("tmp");
    let mut file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&draft)?;
    file.write_all(content)?;
    file.sync_all()?;
    std::fs::rename(&draft, path)?;
    folder.sync_all()
}
