//! Tests against a disk that loses writes once: a loop device whose backing file cannot grow for a while. They need root.

#![allow(clippy::unwrap_used)]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use fjall::KeyspaceCreateOptions;
use quorate_journal::SyncedDatabase;

/// The number of attempts. The test needs the disk failure to coincide with a waiting fsync.
const TRIES: u32 = 12;
const MEMTABLE_BYTES: u64 = 1 << 20;

struct FailingLoopDevice {
    below: tempfile::TempDir,
}

fn run(program: &str, args: &[&str]) -> bool {
    let ended = Command::new(program).args(args).output();
    ended.is_ok_and(|ended| ended.status.success())
}

impl FailingLoopDevice {
    /// Creates the loop device and its file system. None if this machine does not allow that.
    fn make() -> Option<FailingLoopDevice> {
        if !nix::unistd::geteuid().is_root() {
            return None;
        }
        let disk = FailingLoopDevice {
            below: tempfile::tempdir().unwrap(),
        };
        let below = disk.below.path().to_str()?;
        let image = disk.image();
        let made = run("mount", &["-t", "tmpfs", "-o", "size=40m", "tmpfs", below])
            && std::fs::create_dir(disk.folder()).is_ok()
            && run("truncate", &["-s", "2G", image.to_str()?])
            // Create the file system without a journal, so that only file data can be lost.
            && run("mkfs.ext4", &["-q", "-O", "^has_journal", "-E", "lazy_itable_init=1", image.to_str()?])
            && run("mount", &["-o", "loop", image.to_str()?, disk.folder().to_str()?]);
        made.then_some(disk)
    }

    fn image(&self) -> PathBuf {
        self.below.path().join("image")
    }

    fn folder(&self) -> PathBuf {
        self.below.path().join("disk")
    }

    /// Makes the loop device's writes fail, by filling the space that its backing file would need.
    fn fail(&self) {
        let filler = std::fs::File::create(self.below.path().join("filler")).unwrap();
        let block = vec![1; 4096];
        while std::io::Write::write_all(&mut &filler, &block).is_ok() {}
    }

    fn recover(&self) {
        std::fs::remove_file(self.below.path().join("filler")).unwrap();
    }
}

impl Drop for FailingLoopDevice {
    fn drop(&mut self) {
        for folder in [self.folder(), self.below.path().to_path_buf()] {
            run("umount", &["-l", folder.to_str().unwrap()]);
        }
    }
}

/// Whether `sync` wrongly reports success after one of fjall's background fsyncs has failed and lost writes.
fn lies(
    disk: &FailingLoopDevice,
    folder: &Path,
    sync: impl Fn(&SyncedDatabase) -> fjall::Result<()> + Sync,
) -> bool {
    let db = SyncedDatabase::open(folder, |builder| builder).unwrap();
    let options = || KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES);
    let rows = db.keyspace("rows", options).unwrap();
    sync(&db).unwrap();
    disk.fail();
    let value: Vec<u8> = (0..4_000_u32)
        .flat_map(|n| n.wrapping_mul(2_654_435_761).to_le_bytes())
        .collect();
    // The last write fills the memtable, so fjall flushes it and syncs the journal itself.
    let written = (0..=MEMTABLE_BYTES / value.len() as u64)
        .all(|n| rows.insert(n.to_be_bytes(), &value[..]).is_ok());
    let lied = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let lies = written && sync(&db).is_ok();
                lied.fetch_or(lies, Ordering::Relaxed);
            });
        }
    });
    disk.recover();
    let later = written && sync(&db).is_ok();
    lied.into_inner() || later
}

#[test]
fn no_sync_succeeds_once_the_disk_has_lost_what_was_written() {
    let Some(disk) = FailingLoopDevice::make() else {
        return println!("left out: no disk can be made here");
    };
    for number in 0..TRIES {
        let folder = disk.folder().join(number.to_string());
        assert!(!lies(&disk, &folder, SyncedDatabase::sync), "try {number}");
        std::fs::remove_dir_all(&folder).unwrap();
    }
}
