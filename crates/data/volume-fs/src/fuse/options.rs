//! How a file system is mounted.

use std::time::Duration;

/// How a file system is mounted.
#[derive(Debug, Clone)]
pub struct MountOptions {
    /// The source name that `mount` shows, followed by a number. Characters other than letters, digits and `-._/` become `-`.
    pub name: String,
    /// The number of FUSE worker threads, and so of concurrent operations, including syncs.
    pub threads: usize,
    /// How long the kernel may cache directory entries and attributes. Nothing but this file system changes them.
    pub cached_for: Duration,
    /// Whether to use direct I/O, for files that change without the kernel's knowledge, as a [`crate::ReaderFileSystem`]'s do. The kernel
    /// then caches neither contents nor missing names. Otherwise it could mix halves of two versions of a page.
    pub direct: bool,
    /// The user shown as the owner of all files that root does not own. Without one, the mount shows the stored owners.
    pub user: Option<MountUser>,
}

/// The only user of a mount. Stored ids cannot decide access, because the same account has another id on each host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MountUser {
    /// The user id that the mount shows.
    pub uid: u32,
    /// The group id that the mount shows.
    pub gid: u32,
    /// The uid stored in the inodes of this user's new files. Earlier releases expect the uid of the host's shared engine account
    /// there.
    pub stored_uid: u32,
}

impl Default for MountOptions {
    fn default() -> Self {
        MountOptions {
            name: "quorate-volume".to_owned(),
            threads: 16,
            direct: false,
            user: None,
            cached_for: Duration::from_secs(24 * 3600),
        }
    }
}
