//! A wrapper of one fjall keyspace that encrypts and decrypts its values.

use std::ops::RangeBounds;
use std::sync::Arc;

use fjall::{UserKey, UserValue};

use super::database_handle::SharedEncryptionState;

/// Rows in the order of their keys. Cheap to clone.
#[derive(Clone)]
pub struct EncryptedKeyspace {
    pub(super) raw: fjall::Keyspace,
    pub(super) row_cipher: Arc<SharedEncryptionState>,
}

impl EncryptedKeyspace {
    /// The underlying fjall keyspace, for flushes, compactions and ingestion. Its values are ciphertexts from
    /// [`Keyspace::encrypt`].
    #[must_use]
    pub fn raw(&self) -> &fjall::Keyspace {
        &self.raw
    }

    /// Encrypts a value for storage.
    #[must_use]
    pub fn encrypt(&self, key: &[u8], value: &[u8]) -> Vec<u8> {
        self.row_cipher.cipher.encrypt(key, value)
    }

    /// The value of a key.
    pub fn get(&self, key: impl AsRef<[u8]>) -> fjall::Result<Option<Vec<u8>>> {
        self.open(key.as_ref(), self.raw.get(&key)?)
    }

    /// Writes a row.
    pub fn insert(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> fjall::Result<()> {
        let _writing = self.row_cipher.writing();
        self.raw
            .insert(key.as_ref(), self.encrypt(key.as_ref(), value.as_ref()))
    }

    /// All rows.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = EncryptedRow<'_>> {
        self.guards(self.raw.iter())
    }

    /// The rows of a range of keys.
    pub fn range<K: AsRef<[u8]>>(
        &self,
        range: impl RangeBounds<K>,
    ) -> impl DoubleEndedIterator<Item = EncryptedRow<'_>> {
        self.guards(self.raw.range(range))
    }

    /// The rows whose keys begin with a prefix.
    pub fn prefix(
        &self,
        prefix: impl AsRef<[u8]>,
    ) -> impl DoubleEndedIterator<Item = EncryptedRow<'_>> {
        self.guards(self.raw.prefix(prefix))
    }

    pub(super) fn open(
        &self,
        key: &[u8],
        stored: Option<UserValue>,
    ) -> fjall::Result<Option<Vec<u8>>> {
        stored
            .map(|stored| self.row_cipher.open(key, &stored))
            .transpose()
    }

    pub(super) fn guards(
        &self,
        rows: fjall::Iter,
    ) -> impl DoubleEndedIterator<Item = EncryptedRow<'_>> {
        rows.map(|raw| EncryptedRow {
            raw,
            row_cipher: &self.row_cipher,
        })
    }
}

/// A row whose value is decrypted only on demand.
pub struct EncryptedRow<'a> {
    raw: fjall::Guard,
    row_cipher: &'a SharedEncryptionState,
}

impl EncryptedRow<'_> {
    /// The row's key.
    pub fn key(self) -> fjall::Result<UserKey> {
        self.raw.key()
    }

    /// The row's decrypted value.
    pub fn value(self) -> fjall::Result<Vec<u8>> {
        Ok(self.into_inner()?.1)
    }

    /// The key and the decrypted value.
    pub fn into_inner(self) -> fjall::Result<(UserKey, Vec<u8>)> {
        let (key, stored) = self.raw.into_inner()?;
        let value = self.row_cipher.open(&key, &stored)?;
        Ok((key, value))
    }
}
