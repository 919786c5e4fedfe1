//! The OS user ids of databases and caches. Each is derived from the name of the server's folder, so no list has to be kept.

use std::fs;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

use crate::engine_folder_layout::fnv1a;

/// The uids for giving each database or cache its own account: above the ranges that useradd and systemd assign to users and
/// containers, and below 2³¹.
pub(crate) const IDS: Range<u32> = 0x7000_0000..0x7F00_0000;
/// A regular expression for every per-resource account name that [`name`] generates.
pub const NAME_PATTERN: &str = "^quorate-7[0-9a-f]{7}$";

pub(crate) fn id_of(home: &Path) -> u32 {
    let name = home.file_name().unwrap_or_default();
    IDS.start + (fnv1a(name.as_encoded_bytes()) % u64::from(IDS.end - IDS.start)) as u32
}

pub(crate) fn name(uid: u32) -> String {
    format!("quorate-{uid:08x}")
}

/// Recursively chowns a member's folder to `owner`, unless it is missing or has that owner. A mounted volume shows the right
/// owner by itself.
pub(crate) fn adopt(home: &Path, owner: (u32, u32)) -> io::Result<()> {
    let top = match fs::metadata(home) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    if top.uid() == owner.0 {
        return Ok(());
    }
    let mut waiting = vec![home.to_path_buf()];
    while let Some(folder) = waiting.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            match entry.metadata() {
                // Skip a FUSE mount whose process has died.
                Err(error) if error.kind() == io::ErrorKind::NotConnected => continue,
                Ok(found) if found.is_dir() && found.dev() != top.dev() => continue,
                found => waiting.extend(found?.is_dir().then(|| entry.path())),
            }
            lchown(entry.path(), Some(owner.0), Some(owner.1))?;
        }
    }
    // Change the top folder's owner last, so that an interrupted `chown` is detected and repeated.
    std::os::unix::fs::chown(home, Some(owner.0), Some(owner.1))
}
