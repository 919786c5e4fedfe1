//! Collapses many changes into one net change for each item. On disk, as a day's changes may not fit into memory; nothing is
//! fsynced.

use std::path::Path;

use fjall::KeyspaceCreateOptions;
use quorate_cipher::Cipher;
use quorate_journal::encrypted::{EncryptedDatabase, EncryptedKeyspace};

use crate::changes::ItemChange;
use crate::error::StoreError;
use crate::value_encoding;

/// An on-disk map from each item's key to the net result of its changes.
pub struct NetItemChangeMap {
    rows: EncryptedKeyspace,
    _db: EncryptedDatabase,
}

impl NetItemChangeMap {
    /// Creates an empty set of changes, in a folder that the caller removes afterwards.
    ///
    /// # Errors
    /// When the folder cannot be written.
    pub fn open(folder: &Path) -> Result<NetItemChangeMap, StoreError> {
        let db = EncryptedDatabase::open(folder, &Cipher::ephemeral(), |builder| {
            builder.manual_journal_persist(true)
        })?;
        let rows = db.keyspace("rows", KeyspaceCreateOptions::default)?;
        Ok(NetItemChangeMap { rows, _db: db })
    }

    /// Adds the next change of an item. The old image of its first change is kept.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn add(&self, mut change: ItemChange) -> Result<(), StoreError> {
        if let Some(earlier) = self.rows.get(change.row())? {
            change.old = value_encoding::decode::<ItemChange>(&earlier, "change")?.old;
        }
        Ok(self
            .rows
            .insert(change.row(), value_encoding::encode(&change))?)
    }

    /// Whether a change of the same item was added.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn has(&self, change: &ItemChange) -> Result<bool, StoreError> {
        Ok(self.rows.raw().contains_key(change.row())?)
    }

    /// Iterates over the net change of each item.
    pub fn all(&self) -> impl Iterator<Item = Result<ItemChange, StoreError>> {
        self.rows
            .iter()
            .map(|row| value_encoding::decode(&row.into_inner()?.1, "change"))
    }
}
