//! The reserve that engines leave on a node's disk, for the catalog and the replicated logs.
//!
//! ```text
//!   free, in reserves   2      a standby takes over from a primary without space
//!                       1.5    temporary files end here; clients write again from here on
//!                       1      clients read only
//!                       0.5    followers start again
//!                       0.25   followers stop
//! ```

/// The smallest disk reserve. PostgreSQL needs space for a WAL segment to continue.
const RESERVE_BYTES_MIN: u64 = 24 << 20;
const RESERVE_BYTES_MAX: u64 = 1 << 30;

/// A file system's size and free space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileSystemSpace {
    /// The file system's total size, in bytes.
    pub total_bytes: u64,
    /// The bytes that an engine could still write.
    pub free_bytes: u64,
}

impl FileSystemSpace {
    fn reserve_bytes(self) -> u64 {
        (self.total_bytes / 10).clamp(RESERVE_BYTES_MIN, RESERVE_BYTES_MAX)
    }

    /// The free bytes beyond one and a half times the disk's reserved space.
    fn spare_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve_bytes() * 3 / 2)
    }

    /// Whether the disk is so full that clients should be read-only. `are_stopped` is the current state, for hysteresis.
    #[must_use]
    pub fn stops_writes(self, are_stopped: bool) -> bool {
        self.free_bytes < self.reserve_bytes() || (are_stopped && self.spare_bytes() == 0)
    }

    /// Whether the disk is so full that a follower must stop, since it writes whatever its primary sends. `is_stopped` is the
    /// current state.
    #[must_use]
    pub fn stops_follower(self, is_stopped: bool) -> bool {
        self.free_bytes < self.reserve_bytes() / if is_stopped { 2 } else { 4 }
    }

    /// Whether this disk has enough space for its standby to be promoted. A primary must not fail over to a nearly full disk, least
    /// of all to its own.
    #[must_use]
    pub fn has_space_for_promotion(self) -> bool {
        self.free_bytes >= (2 * self.reserve_bytes()).max(4 * RESERVE_BYTES_MIN)
    }

    /// The most that a server's temporary files may take, if they take `present_bytes`. Small sorts work on a full disk too.
    #[must_use]
    pub fn temporary_bytes_max(self, present_bytes: u64) -> u64 {
        let free_bytes = self.free_bytes.saturating_add(present_bytes);
        FileSystemSpace { free_bytes, ..self }
            .spare_bytes()
            .max(self.reserve_bytes() / 16)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filling_disk_stops_temporary_files_then_clients_then_followers() {
        for (free_mib, leads, temporary_mib, writes, follower) in [
            (2_048, true, 512, [false, false], [false, false]),
            (1_700, false, 164, [false, false], [false, false]),
            (1_200, false, 64, [false, true], [false, false]),
            (1_000, false, 64, [true, true], [false, false]),
            (400, false, 64, [true, true], [false, true]),
            (200, false, 64, [true, true], [true, true]),
        ] {
            let disk = FileSystemSpace {
                total_bytes: 100 << 30,
                free_bytes: free_mib << 20,
            };
            assert_eq!(disk.has_space_for_promotion(), leads);
            assert_eq!(disk.temporary_bytes_max(0) >> 20, temporary_mib);
            assert_eq!([false, true].map(|was| disk.stops_writes(was)), writes);
            assert_eq!([false, true].map(|was| disk.stops_follower(was)), follower);
        }
    }
}
