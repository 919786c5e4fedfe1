//! A database, its batches and its snapshots.

use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use fjall::{DatabaseBuilder, KeyspaceCreateOptions, OwnedWriteBatch, Readable, UserKey};

use quorate_cipher::{Cipher, EncryptionMarkerFile};

use super::keyspace::{EncryptedKeyspace, EncryptedRow};
use crate::damage::damaged;

/// The encryption state that all handles of an encrypted fjall database share.
pub(super) struct SharedEncryptionState {
    pub(super) cipher: Cipher,
    pub(super) has_old_values: AtomicBool,
    /// Writers hold this lock shared. The encryption migration holds it exclusively between reading a row and rewriting it.
    pub(super) gate: RwLock<()>,
}

impl SharedEncryptionState {
    pub(super) fn open(&self, key: &[u8], stored: &[u8]) -> fjall::Result<Vec<u8>> {
        match self.cipher.decrypt(key, stored) {
            Ok(value) => Ok(value),
            Err(_) if self.has_old_values.load(Ordering::SeqCst) => Ok(stored.to_vec()),
            Err(_) => {
                Err(damaged(String::from("a row does not match its authentication tag")).into())
            }
        }
    }

    pub(super) fn writing(&self) -> RwLockReadGuard<'_, ()> {
        self.gate.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A fjall database with encrypted values. Cheap to clone.
#[derive(Clone)]
pub struct EncryptedDatabase(Arc<EncryptedDatabaseInner>);

pub(super) struct EncryptedDatabaseInner {
    pub(super) db: crate::SyncedDatabase,
    pub(super) folder: PathBuf,
    pub(super) mark: EncryptionMarkerFile,
    pub(super) row_cipher: Arc<SharedEncryptionState>,
}

impl EncryptedDatabase {
    /// Opens the encrypted database in `folder`, as [`crate::Database::open`] does. A folder encrypted with another key is refused,
    /// and stays unchanged.
    pub fn open(
        folder: &Path,
        cipher: &Cipher,
        configure: impl FnOnce(DatabaseBuilder<fjall::Database>) -> DatabaseBuilder<fjall::Database>,
    ) -> fjall::Result<EncryptedDatabase> {
        let mark = EncryptionMarkerFile::open(folder, cipher)?;
        let row_cipher = Arc::new(SharedEncryptionState {
            cipher: cipher.clone(),
            has_old_values: AtomicBool::new(!mark.is_complete()),
            gate: RwLock::default(),
        });
        let inner = Arc::new(EncryptedDatabaseInner {
            db: crate::SyncedDatabase::open(folder, configure)?,
            folder: folder.to_owned(),
            mark,
            row_cipher,
        });
        super::migration::register(&inner);
        Ok(EncryptedDatabase(inner))
    }

    /// Opens a keyspace, or makes it.
    pub fn keyspace(
        &self,
        name: &str,
        options: impl FnOnce() -> KeyspaceCreateOptions,
    ) -> fjall::Result<EncryptedKeyspace> {
        Ok(EncryptedKeyspace {
            raw: self.0.db.keyspace(name, options)?,
            row_cipher: self.0.row_cipher.clone(),
        })
    }

    /// Begins an atomic write batch.
    #[must_use]
    pub fn batch(&self) -> EncryptedWriteBatch {
        EncryptedWriteBatch {
            raw: self.0.db.batch(),
            row_cipher: self.0.row_cipher.clone(),
        }
    }

    /// Takes a consistent snapshot of the database's rows.
    #[must_use]
    pub fn snapshot(&self) -> DatabaseReadSnapshot {
        DatabaseReadSnapshot(self.0.db.snapshot())
    }

    /// As [`crate::Database::sync`].
    pub fn sync(&self) -> fjall::Result<()> {
        self.0.db.sync()
    }
}

/// An atomic write batch.
pub struct EncryptedWriteBatch {
    raw: OwnedWriteBatch,
    row_cipher: Arc<SharedEncryptionState>,
}

impl EncryptedWriteBatch {
    /// Writes a row.
    pub fn insert(
        &mut self,
        rows: &EncryptedKeyspace,
        key: impl Into<UserKey>,
        value: impl AsRef<[u8]>,
    ) {
        let key = key.into();
        let encrypted = rows.encrypt(&key, value.as_ref());
        self.raw.insert(&rows.raw, key, encrypted);
    }

    /// Removes a row.
    pub fn remove(&mut self, rows: &EncryptedKeyspace, key: impl Into<UserKey>) {
        self.raw.remove(&rows.raw, key);
    }

    /// The number of inserts and removals in the write batch.
    #[must_use]
    pub fn len(&self) -> usize {
        self.raw.len()
    }

    /// Whether the write batch has no inserts or removals.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.raw.is_empty()
    }

    /// Commits the write batch atomically, without an fsync.
    pub fn commit(self) -> fjall::Result<()> {
        let _writing = self.row_cipher.writing();
        self.raw.commit()
    }
}

/// A consistent snapshot of the rows.
pub struct DatabaseReadSnapshot(fjall::Snapshot);

impl DatabaseReadSnapshot {
    /// The value of a key.
    pub fn get(
        &self,
        rows: &EncryptedKeyspace,
        key: impl AsRef<[u8]>,
    ) -> fjall::Result<Option<Vec<u8>>> {
        rows.open(key.as_ref(), self.0.get(&rows.raw, &key)?)
    }

    /// The rows of a range of keys.
    pub fn range<'a, K: AsRef<[u8]>, R: RangeBounds<K>>(
        &self,
        rows: &'a EncryptedKeyspace,
        range: R,
    ) -> impl DoubleEndedIterator<Item = EncryptedRow<'a>> + use<'a, K, R> {
        rows.guards(self.0.range(&rows.raw, range))
    }

    /// The rows whose keys begin with a prefix.
    pub fn prefix<'a>(
        &self,
        rows: &'a EncryptedKeyspace,
        prefix: impl AsRef<[u8]>,
    ) -> impl Iterator<Item = EncryptedRow<'a>> {
        rows.guards(self.0.prefix(&rows.raw, prefix))
    }
}
