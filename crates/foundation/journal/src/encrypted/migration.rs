//! Encrypts the values that an older release wrote, while the database is in use. It may be interrupted at any point.

use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Instant;

use fjall::{Keyspace, UserKey};

use super::database_handle::EncryptedDatabaseInner;

/// The size limits of one batch of the encryption migration, which blocks writers.
const STEP_ROWS_MAX: usize = 256;
const STEP_BYTES_MAX: usize = 1 << 20;

/// A process-wide registry of the databases that still hold unencrypted values. The node encrypts them, but has no direct handle on
/// them.
static UNFINISHED: Mutex<Vec<Weak<EncryptedDatabaseInner>>> = Mutex::new(Vec::new());

pub(super) fn register(database: &Arc<EncryptedDatabaseInner>) {
    if !database.mark.is_complete() {
        UNFINISHED
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(Arc::downgrade(database));
    }
}

/// An open database that may hold unencrypted values.
pub struct DatabaseAwaitingEncryption(Arc<EncryptedDatabaseInner>);

impl DatabaseAwaitingEncryption {
    /// This process's databases below a folder that may hold unencrypted values.
    pub fn below(folder: &Path) -> Vec<DatabaseAwaitingEncryption> {
        let all = UNFINISHED.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter()
            .filter_map(Weak::upgrade)
            .filter(|open| open.folder.starts_with(folder) && !open.mark.is_complete())
            .map(DatabaseAwaitingEncryption)
            .collect()
    }

    /// Encrypts an older release's plaintext values, and removes the files that held them. Blocks, and sleeps half of the time to
    /// limit its load.
    pub fn encrypt(&self) -> fjall::Result<()> {
        let EncryptedDatabaseInner {
            db,
            folder,
            mark,
            row_cipher,
        } = &*self.0;
        for rows in db.all_keyspaces()? {
            let mut after = Bound::Unbounded;
            loop {
                let begun = Instant::now();
                // Check the free space at each step: encrypted values do not compress, so the files' growth cannot be predicted.
                db.check_space(folder, 1)?;
                let Some(last) = self.step(&rows, after)? else {
                    break;
                };
                after = Bound::Excluded(last);
                std::thread::sleep(begun.elapsed());
            }
        }
        db.erase_old_values(folder)?;
        row_cipher.has_old_values.store(false, Ordering::SeqCst);
        Ok(mark.complete()?)
    }

    /// Encrypts one batch of rows. Returns its last key; none at the end of the keyspace.
    fn step(&self, rows: &Keyspace, after: Bound<UserKey>) -> fjall::Result<Option<UserKey>> {
        let row_cipher = &self.0.row_cipher;
        let mut old = Vec::new();
        let mut bytes = 0;
        let mut last = None;
        for (count, row) in (1..).zip(rows.range((after, Bound::Unbounded))) {
            let (key, value) = row.into_inner()?;
            bytes += value.len();
            if row_cipher.cipher.decrypt(&key, &value).is_err() {
                old.push((key.clone(), value));
            }
            if count == STEP_ROWS_MAX || bytes >= STEP_BYTES_MAX {
                last = Some(key);
                break;
            }
        }
        let _alone = row_cipher
            .gate
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        let mut batch = self.0.db.batch();
        for (key, value) in old {
            if rows.get(&key)?.is_some_and(|now| now == value) {
                batch.insert(rows, key.clone(), row_cipher.cipher.encrypt(&key, &value));
            }
        }
        batch.commit()?;
        Ok(last)
    }
}

#[cfg(test)]
mod tests {
    use fjall::KeyspaceCreateOptions;

    use quorate_cipher::{Cipher, EncryptionKey};

    use super::*;
    use crate::encrypted::EncryptedDatabase;

    const ROWS: u32 = 20_000;
    const OLD: &str = "the-old-value";

    fn shows_old_values(folder: &Path) -> bool {
        std::process::Command::new("grep")
            .args(["-rqaF", OLD])
            .arg(folder)
            .status()
            .unwrap()
            .success()
    }

    #[test]
    fn old_values_leave_the_disk_and_no_write_beside_that_is_lost() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path();
        {
            let db = crate::SyncedDatabase::open(folder, |builder| builder).unwrap();
            let rows = db.keyspace("rows", KeyspaceCreateOptions::default).unwrap();
            (0..ROWS).for_each(|n| rows.insert(n.to_be_bytes(), OLD).unwrap());
            rows.rotate_memtable_and_wait().unwrap();
            db.sync().unwrap();
        }
        assert!(shows_old_values(folder));
        let open = || {
            let db =
                EncryptedDatabase::open(folder, &Cipher::ephemeral(), |builder| builder).unwrap();
            (
                db.keyspace("rows", KeyspaceCreateOptions::default).unwrap(),
                db,
            )
        };
        let wanted = |n: u32| [Some(OLD.as_bytes()), Some(b"new"), None][n as usize % 3];
        let (rows, db) = open();
        DatabaseAwaitingEncryption::below(folder)[0]
            .step(rows.raw(), Bound::Unbounded)
            .unwrap();
        drop((rows, db));
        let (rows, db) = open();
        std::thread::scope(|threads| {
            threads.spawn(|| {
                DatabaseAwaitingEncryption::below(folder)[0]
                    .encrypt()
                    .unwrap()
            });
            for n in (0..ROWS).map(|n| n * 7_919 % ROWS).filter(|n| n % 3 > 0) {
                let mut batch = db.batch();
                match wanted(n) {
                    Some(value) => batch.insert(&rows, n.to_be_bytes(), value),
                    None => batch.remove(&rows, n.to_be_bytes()),
                }
                batch.commit().unwrap();
            }
        });
        assert!(!shows_old_values(folder) && DatabaseAwaitingEncryption::below(folder).is_empty());
        drop((rows, db));
        assert!(
            EncryptedDatabase::open(folder, &Cipher::new(EncryptionKey::random()), |builder| {
                builder
            })
            .is_err()
        );
        let (rows, _db) = open();
        assert!((0..ROWS).all(|n| rows.get(n.to_be_bytes()).unwrap().as_deref() == wanted(n)));
        rows.raw().insert("forged", OLD).unwrap();
        assert!(rows.get("forged").is_err());
    }
}
