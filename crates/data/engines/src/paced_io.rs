//! Writes and frees a large copy in small steps. Commits on the same disk wait for seconds behind gigabytes that are synced or
//! freed at once.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::OFlag;

use crate::error::EngineError;
use crate::process::blocking;

const PAUSE: Duration = Duration::from_millis(20);
/// A file is fsynced again only after it has grown by this many bytes.
const STEP_BYTES: u64 = 4 << 20;
const FREED_BYTES: u64 = 64 << 20;

/// The number of bytes of each large file that are already fsynced.
type WriteBehindOffsets = HashMap<PathBuf, u64>;

/// Runs `filling`, and fsyncs the files below `folder` as they grow. Database backup tools would sync only at their end.
pub async fn write_behind<T>(
    folder: &Path,
    filling: impl Future<Output = Result<T, EngineError>>,
) -> Result<T, EngineError> {
    tokio::select! {
        filled = filling => filled,
        Err(error) = keep_syncing(folder) => Err(EngineError::io(format!("sync {}", folder.display()))(error)),
    }
}

async fn keep_syncing(folder: &Path) -> io::Result<!> {
    let mut synced = WriteBehindOffsets::new();
    loop {
        let folder = folder.to_owned();
        synced = blocking(move || sync_grown(&folder, &mut synced).map(|()| synced)).await?;
        tokio::time::sleep(PAUSE).await;
    }
}

/// Fsyncs the files that have grown enough since their last fsync. A missing or renamed file is left for the next call.
fn sync_grown(folder: &Path, synced: &mut WriteBehindOffsets) -> io::Result<()> {
    let mut walk = || {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let path = entry.path();
            let found = entry.metadata()?;
            if found.is_dir() {
                sync_grown(&path, synced)?;
            } else if found.len() >= synced.get(&path).unwrap_or(&0) + STEP_BYTES {
                // The engine's account owns the folder, so do not follow a symlink or block on a FIFO.
                let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
                File::options()
                    .read(true)
                    .custom_flags(flags.bits())
                    .open(&path)?
                    .sync_data()?;
                synced.insert(path, found.len());
            }
        }
        io::Result::Ok(())
    };
    match walk() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        walked => walked,
    }
}

/// Gradually truncates the large files below a folder, so that freeing their space does not stall commits. Blocks.
///
/// # Errors
/// Any file system error.
pub fn truncate_gradually(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let found = entry.metadata()?;
        if found.is_dir() {
            truncate_gradually(&entry.path())?;
        } else if found.is_file() && found.len() > FREED_BYTES {
            let file = File::options()
                .write(true)
                .custom_flags(OFlag::O_NOFOLLOW.bits())
                .open(entry.path())?;
            // Never truncate a hard-linked file: a database's copy shares binlog files with the running server.
            let steps = if file.metadata()?.nlink() == 1 {
                found.len() / FREED_BYTES
            } else {
                0
            };
            for left in (0..steps).rev() {
                file.set_len(left * FREED_BYTES)?;
                file.sync_data()?;
                std::thread::sleep(PAUSE);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_worn_down_but_for_files_that_it_shares() {
        let top = tempfile::tempdir().unwrap();
        let bytes = 130 << 20;
        let at = |name| top.path().join(name);
        fs::create_dir_all(at("copy/shop")).unwrap();
        for name in ["copy/shop/own", "shared"] {
            File::create(at(name)).unwrap().set_len(bytes).unwrap();
        }
        fs::hard_link(at("shared"), at("copy/shared")).unwrap();
        truncate_gradually(&at("copy")).unwrap();
        let left = ["copy/shop/own", "shared"].map(|name| fs::metadata(at(name)).unwrap().len());
        assert_eq!(left, [0, bytes]);
    }

    #[test]
    fn a_file_is_synced_each_time_that_it_has_grown_by_a_step() {
        let top = tempfile::tempdir().unwrap();
        let folder = top.path().join("data");
        let mut synced = WriteBehindOffsets::new();
        sync_grown(&folder, &mut synced).unwrap();
        fs::create_dir_all(folder.join("shop")).unwrap();
        let path = folder.join("shop/orders.ibd");
        let file = File::create(&path).unwrap();
        let seen = [1, STEP_BYTES, STEP_BYTES + 1, 2 * STEP_BYTES].map(|bytes| {
            file.set_len(bytes).unwrap();
            sync_grown(&folder, &mut synced).unwrap();
            synced.get(&path).map(|bytes| bytes / STEP_BYTES)
        });
        assert_eq!(seen, [None, Some(1), Some(1), Some(2)]);
    }
}
