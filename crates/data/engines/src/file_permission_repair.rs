//! Gives an engine back the use of its own files, after their mode or owner has changed.
//!
//! A node that runs as root reads such a file without noticing, while the engine and each backup fail on it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use nix::libc::{O_NOFOLLOW, O_PATH};

use crate::os_account::EngineOsAccount;

/// Deeper than any engine's folders.
const DEPTH_MAX: u32 = 8;

impl EngineOsAccount {
    /// Lets the account read and write all below `data`, also while its engine runs. Returns the number of files and folders that it
    /// could not. Blocks.
    ///
    /// # Errors
    /// If a folder cannot be listed, or a mode or an owner cannot be changed.
    pub fn restore_access(&self, data: &Path) -> io::Result<u64> {
        restore(data, self.of(data).ids(), DEPTH_MAX)
    }
}

fn restore(path: &Path, owner: Option<(u32, u32)>, depth_left: u32) -> io::Result<u64> {
    let mut options = File::options();
    let handle = match options
        .read(true)
        .custom_flags(O_PATH | O_NOFOLLOW)
        .open(path)
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        handle => handle?,
    };
    // The engine could replace any part of the path with a link to a file of the host.
    let pinned = PathBuf::from(format!("/proc/self/fd/{}", handle.as_raw_fd()));
    let found = handle.metadata()?;
    let needed = if found.is_dir() {
        0o700
    } else if found.is_file() && found.nlink() == 1 {
        0o600
    } else {
        return Ok(0);
    };
    let new_owner = owner.filter(|(uid, _)| found.uid() != *uid);
    if let Some((uid, gid)) = new_owner {
        chown(&pinned, Some(uid), Some(gid))?;
    }
    let lacks_mode = found.mode() & needed != needed;
    if lacks_mode {
        fs::set_permissions(
            &pinned,
            Permissions::from_mode(found.mode() & 0o777 | needed),
        )?;
    }
    let mut restored = u64::from(new_owner.is_some() || lacks_mode);
    if found.is_dir() && depth_left > 0 {
        for entry in fs::read_dir(&pinned)? {
            restored += restore(&entry?.path(), owner, depth_left - 1)?;
        }
    }
    Ok(restored)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode_of(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o777
    }

    fn shut(path: &Path) {
        fs::set_permissions(path, Permissions::from_mode(0o000)).unwrap();
    }

    #[test]
    fn shut_files_and_folders_are_opened_and_links_are_not_followed() {
        let top = tempfile::tempdir().unwrap();
        let at = |name| top.path().join(name);
        fs::create_dir_all(at("data/base")).unwrap();
        for name in ["data/base/table", "data/other", "outside"] {
            fs::write(at(name), "").unwrap();
        }
        std::os::unix::fs::symlink(at("outside"), at("data/soft")).unwrap();
        fs::hard_link(at("outside"), at("data/hard")).unwrap();
        for name in ["data/base/table", "data/base", "outside"] {
            shut(&at(name));
        }
        assert_eq!(restore(&at("data"), None, DEPTH_MAX).unwrap(), 2);
        let modes = ["data/base", "data/base/table", "outside"].map(|name| mode_of(&at(name)));
        assert_eq!(modes, [0o700, 0o600, 0]);
        assert_eq!(restore(&at("data"), None, DEPTH_MAX).unwrap(), 0);
    }
}
