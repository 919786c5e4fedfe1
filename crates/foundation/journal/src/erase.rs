//! Makes a database remove every file that may still hold a replaced or deleted value.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use fjall::{Keyspace, KeyspaceCreateOptions};

use crate::database::{SyncedDatabase, free_bytes};

/// The size at which fjall rotates its journal.
const JOURNAL_BYTES: usize = 64 << 20;
/// A long key that no row has, even as a prefix. Deleting it serves as a no-op write.
static NO_ROW: [u8; 32 << 10] = [u8::MAX; _];
/// How long erasing old values waits for readers to release the database's old files.
const RELEASED_WITHIN: Duration = Duration::from_secs(600);
const FLUSH_EVERY: Duration = Duration::from_millis(200);

impl SyncedDatabase {
    /// Rewrites the files of the database in `folder`, and returns once the old ones are gone. Reads and writes go on meanwhile.
    ///
    /// # Errors
    /// If the disk lacks the space, or a reader keeps the old files.
    pub fn erase_old_values(&self, folder: &Path) -> fjall::Result<()> {
        self.check_space(folder, 1)?;
        let keyspaces = self.all_keyspaces()?;
        let before = self.seqno();
        let Some(first) = keyspaces.first() else {
            return Ok(());
        };
        let mut old = files_in(folder)?;
        old.retain(|file| file.extension().is_some_and(|end| end == "jnl"));
        for _ in 0..JOURNAL_BYTES / NO_ROW.len() {
            first.remove(&NO_ROW[..])?;
        }
        // Wait for older readers first: a compaction keeps the values that they can still see.
        flush_until(&keyspaces, || {
            self.supervisor.snapshot_tracker.get_seqno_safe_to_gc() > before
        })?;
        for keyspace in &keyspaces {
            old.extend(files_in(&keyspace.path().join("tables"))?);
            keyspace.major_compact()?;
        }
        flush_until(&keyspaces, || !old.iter().any(|file| file.exists()))?;
        self.sync()
    }

    pub(crate) fn all_keyspaces(&self) -> fjall::Result<Vec<Keyspace>> {
        self.list_keyspace_names()
            .iter()
            .map(|name| self.keyspace(name, KeyspaceCreateOptions::default))
            .collect()
    }

    /// Refuses work that could fill the disk: it needs space for this many more copies of the database.
    pub(crate) fn check_space(&self, folder: &Path, copies: u64) -> fjall::Result<()> {
        let needed = self.disk_space()? * copies + 4 * JOURNAL_BYTES as u64;
        if free_bytes(folder)? < needed {
            return Err(
                io::Error::other(format!("it needs {} MB of free space", needed >> 20)).into(),
            );
        }
        Ok(())
    }
}

fn files_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    std::fs::read_dir(folder)?
        .map(|entry| Ok(entry?.path()))
        .collect()
}

/// Repeats a no-op write and a flush until `is_done`. fjall deletes old journals and tables only at a flush, and flushes only
/// after a write.
fn flush_until(keyspaces: &[Keyspace], is_done: impl Fn() -> bool) -> fjall::Result<()> {
    let begun = Instant::now();
    while begun.elapsed() < RELEASED_WITHIN {
        for keyspace in keyspaces {
            keyspace.remove(&NO_ROW[..1])?;
            keyspace.rotate_memtable_and_wait()?;
        }
        if is_done() {
            return Ok(());
        }
        std::thread::sleep(FLUSH_EVERY);
    }
    Err(io::Error::other("a reader keeps the old files").into())
}
