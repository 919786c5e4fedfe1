//! How many bytes a database's files take on the disk.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The unit of `st_blocks`, regardless of the file system's block size.
pub const BLOCK_BYTES: u64 = 512;

/// The disk usage of the files below a folder, without the files and folders that `skips` names. Links are not followed. Files
/// may come and go meanwhile.
///
/// # Errors
/// When the folder, or one below it, cannot be read.
pub fn bytes_below(folder: &Path, skips: impl Fn(&Path) -> bool) -> io::Result<u64> {
    let mut bytes = 0;
    let mut folders: Vec<PathBuf> = vec![folder.to_owned()];
    while let Some(next) = folders.pop() {
        let entries = match fs::read_dir(&next) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && next != folder => continue,
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let path = entry.path();
            if path.strip_prefix(folder).is_ok_and(&skips) {
                continue;
            }
            let about = match entry.metadata() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                about => about?,
            };
            if about.is_dir() {
                folders.push(path);
            } else {
                bytes += about.blocks() * BLOCK_BYTES;
            }
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_count_at_any_depth_but_for_those_that_are_passed_over() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, kib: usize| {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, vec![7; kib << 10]).unwrap();
        };
        write("base/1/2", 64);
        write("base/log/3", 32);
        write("log/1", 512);
        std::os::unix::fs::symlink(folder.path(), folder.path().join("loop")).unwrap();
        let bytes = bytes_below(folder.path(), |path| path == Path::new("log")).unwrap();
        assert!((96 << 10..112 << 10).contains(&bytes), "{bytes}");
        assert!(bytes_below(&folder.path().join("none"), |_| false).is_err());
    }
}
