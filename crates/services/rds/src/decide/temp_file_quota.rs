//! Decides when a server's temporary files exceed their quota.

use quorate_engines::TemporaryFileUsage;

use crate::decide::low_disk_thresholds::FileSystemSpace;
use crate::decide::storage::StorageAllocation;

/// The space for a server's temporary files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TempFileSpace {
    free_bytes: u64,
    /// The minimum space for temporary files, so that a full instance can still run queries.
    least_bytes: u64,
}

impl TempFileSpace {
    /// The space for temporary files in allocated storage of which other files use `used_bytes`.
    #[must_use]
    pub fn beside(allocation: StorageAllocation, used_bytes: u64) -> TempFileSpace {
        TempFileSpace {
            free_bytes: allocation.free_bytes(used_bytes),
            least_bytes: allocation.free_bytes(0) / 10,
        }
    }

    /// Caps this space for temporary files at what the disk has available.
    #[must_use]
    pub fn on(self, disk: FileSystemSpace, files: TemporaryFileUsage) -> TempFileSpace {
        let most = disk.temporary_bytes_max(files.session_bytes);
        let shared = disk.temporary_bytes_max(files.session_bytes + files.shared_bytes);
        TempFileSpace {
            free_bytes: self.free_bytes.min(shared),
            least_bytes: self.least_bytes.min(most),
        }
    }

    /// The most bytes that the temporary files of all sessions may take.
    #[must_use]
    pub fn session_bytes_max(self, files: TemporaryFileUsage) -> u64 {
        self.free_bytes
            .saturating_sub(files.shared_bytes)
            .max(self.least_bytes)
    }

    /// Whether sessions must be terminated for exceeding the space for temporary files. Only growth counts, so that files which
    /// no termination frees do not end every session.
    #[must_use]
    pub fn is_exceeded(self, before: TemporaryFileUsage, now: TemporaryFileUsage) -> bool {
        let shared_max = self.free_bytes.max(self.least_bytes);
        now.session_bytes > before.session_bytes.max(self.session_bytes_max(now))
            || now.shared_bytes > before.shared_bytes.max(shared_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_that_grow_beyond_the_free_storage_are_too_much() {
        let allocation = StorageAllocation {
            gib: 100,
            gib_bytes: 1,
        };
        let files = |(session_bytes, shared_bytes)| TemporaryFileUsage {
            session_bytes,
            shared_bytes,
        };
        for (used, before, now, is_outgrown) in [
            (40, (0, 0), (60, 0), false),
            (40, (0, 0), (65, 0), true),
            (40, (65, 0), (65, 0), false),
            (40, (0, 30), (35, 30), true),
            (40, (0, 30), (0, 70), true),
            (40, (0, 70), (10, 70), false),
            (100, (0, 0), (10, 0), false),
            (100, (0, 0), (11, 0), true),
        ] {
            let space = TempFileSpace::beside(allocation, used);
            assert_eq!(
                space.is_exceeded(files(before), files(now)),
                is_outgrown,
                "{now:?}"
            );
        }
    }
}
