//! A fjall database whose fsyncs this crate performs itself.

use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use fjall::DatabaseBuilder;

use crate::damage::{damage_of, damaged, note_damage};
use crate::fsync_failure_detection::UnsyncedJournalFiles;
use crate::startup_check::inspect;

/// The number of fjall's background workers. Its first worker does not compact: it puts such a job back, and spins until another
/// worker is free. With one worker for each of two processors, that takes a whole processor during every compaction.
const WORKERS: usize = 4;

/// A database. Cheap to clone.
///
/// Use [`Database::sync`] instead of fjall's `persist` and of batches with a durability: those may succeed after a
/// background sync of fjall has failed, see `syncs`.
#[derive(Clone)]
pub struct SyncedDatabase {
    db: Arc<fjall::Database>,
    syncs: Arc<UnsyncedJournalFiles>,
}

impl SyncedDatabase {
    /// Opens the database in `folder`, which is made when it is not there. A torn end of its journal is cut off.
    ///
    /// # Errors
    /// When the folder cannot be read or written, is open elsewhere, or is damaged. Damage is noted in the folder.
    pub fn open(
        folder: &Path,
        configure: impl FnOnce(DatabaseBuilder<fjall::Database>) -> DatabaseBuilder<fjall::Database>,
    ) -> fjall::Result<SyncedDatabase> {
        let opened = inspect(folder).and_then(|()| {
            let builder = configure(fjall::Database::builder(folder).worker_threads(WORKERS));
            // Catch panics: fjall uses assertions to validate some of its files.
            catch_unwind(AssertUnwindSafe(|| builder.open())).unwrap_or_else(|_| {
                Err(damaged(format!(
                    "the files in {} are inconsistent",
                    folder.display()
                ))
                .into())
            })
        });
        if let Some(why) = opened.as_ref().err().and_then(damage_of)
            && let Err(error) = note_damage(folder, &why)
        {
            tracing::warn!(%error, why, "the damage of a database cannot be noted");
        }
        let db = Arc::new(opened?);
        let syncs = Arc::new(UnsyncedJournalFiles::open(folder, &db)?);
        crate::scrub::register(folder, &db);
        Ok(SyncedDatabase { db, syncs })
    }

    /// Makes everything durable that was committed before the call. Blocks.
    ///
    /// # Errors
    /// When durability cannot be confirmed. The failure is permanent, because the state after a failed fsync is unknown.
    pub fn sync(&self) -> fjall::Result<()> {
        self.syncs.sync(&self.db)
    }
}

impl Deref for SyncedDatabase {
    type Target = fjall::Database;

    fn deref(&self) -> &fjall::Database {
        &self.db
    }
}

/// The free space on a folder's disk.
///
/// # Errors
/// When the folder's file system cannot be queried.
pub fn free_bytes(folder: &Path) -> std::io::Result<u64> {
    let disk = nix::sys::statvfs::statvfs(folder)?;
    Ok(disk.blocks_available().saturating_mul(disk.fragment_size()))
}
