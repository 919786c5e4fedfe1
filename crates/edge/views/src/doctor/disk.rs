//! Free space on the disk of the data folder.

use nix::sys::statfs::{TMPFS_MAGIC, statfs};

use quorate_installation::layout::DataFolder;

use super::DoctorFinding;
use super::privileges::nearest_existing;

const CHECK: &str = "disk";
/// The minimum free disk space: enough for three nodes' logs and one new database.
const FREE_BYTES_MIN: u64 = 256 << 20;
/// The recommended free disk space: about what one resource of each service takes, with its replicas and first backups.
const FREE_BYTES_AMPLE: u64 = 2 << 30;
/// The minimum of free inodes. A new PostgreSQL database has about a thousand files.
const FREE_FILES_MIN: u64 = 5_000;

/// A file system's measured usage.
#[derive(Debug, Clone, Copy)]
struct FileSystemUsage {
    free_bytes: u64,
    /// Free inodes; none if the file system has no inode limit.
    free_files: Option<u64>,
    is_memory: bool,
}

pub(super) fn disk(layout: &DataFolder) -> DoctorFinding {
    let folder = nearest_existing(layout.root());
    match statfs(folder) {
        Ok(found) => assess(FileSystemUsage {
            free_bytes: found.blocks_available() * found.block_size().unsigned_abs(),
            free_files: (found.files() > 0).then(|| found.files_free()),
            is_memory: found.filesystem_type() == TMPFS_MAGIC,
        }),
        Err(error) => DoctorFinding::problem(
            CHECK,
            format!("The disk of {} cannot be read: {error}.", folder.display()),
            "Choose another folder with --data.",
        ),
    }
}

fn assess(disk: FileSystemUsage) -> DoctorFinding {
    let remedy = "Free up space, or choose a folder on another disk with --data.";
    let free = match disk.free_bytes >> 30 {
        0..10 => format!("{} MiB", disk.free_bytes >> 20),
        gib => format!("{gib} GiB"),
    };
    if disk.free_bytes < FREE_BYTES_MIN {
        DoctorFinding::problem(CHECK, format!("The disk is full: {free} are free."), remedy)
    } else if let Some(files) = disk.free_files.filter(|files| *files < FREE_FILES_MIN) {
        let found = format!("The disk is full: it takes only {files} more files.");
        DoctorFinding::problem(CHECK, found, remedy)
    } else if disk.is_memory {
        let found = "The data folder is in memory, so a restart of this machine loses it.";
        DoctorFinding::warning(CHECK, found, "Choose a folder on a disk with --data.")
    } else if disk.free_bytes < FREE_BYTES_AMPLE {
        DoctorFinding::warning(CHECK, format!("Only {free} are free."), remedy)
    } else {
        DoctorFinding::ok(CHECK, format!("{free} are free."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::FindingSeverity;

    #[test]
    fn a_disk_without_space_for_bytes_or_files_is_a_problem() {
        for (free_mib, free_files, is_memory, level) in [
            (50_000, None, false, FindingSeverity::Ok),
            (1_000, Some(100_000), false, FindingSeverity::Warning),
            (50_000, None, true, FindingSeverity::Warning),
            (100, None, true, FindingSeverity::Problem),
            (50_000, Some(10), false, FindingSeverity::Problem),
        ] {
            let disk = FileSystemUsage {
                free_bytes: free_mib << 20,
                free_files,
                is_memory,
            };
            assert_eq!(assess(disk).level, level, "{disk:?}");
        }
    }
}
