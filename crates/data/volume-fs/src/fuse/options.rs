//! How a file system is mounted.

use std::time::Duration;

/// How a file system is mounted.
#[derive(Debug, Clone)]
pub struct MountOptions {
    /// The source name that `mount` shows, followed by a number. Characters other than letters, digits and `-._/` become `-`.
    pub name: String,
    /// The number of FUSE worker threads, and so of concurrent operations, including syncs.
    pub threads: usize,
    /// How long the kernel may go on using names and attributes. The file system is their only writer.
    pub cached_for: Duration,
    /// Whether files change beneath the kernel, as a [`crate::Follower`]'s do. It then caches neither contents nor missing names.
    /// Otherwise it could join the halves of two versions of a page.
    pub direct: bool,
    /// The user who owns all files but root's. Without one, the mount shows the stored owners.
    pub user: Option<MountUser>,
}

/// The only user of a mount. Stored ids cannot decide access, because the same account has another id on each host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MountUser {
    /// The user id that the mount shows.
    pub uid: u32,
    /// The group id that the mount shows.
    pub gid: u32,
    /// The user id that this user's new files store. Earlier releases need that of the host's shared account.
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
