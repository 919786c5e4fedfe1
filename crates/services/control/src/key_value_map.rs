//! The catalog's state machine: a pure, ordered map that transactions change.
//!
//! Invariants
//! - Applying the same transactions in the same order gives the same map on every replica.
//! - A transaction whose conditions do not all hold changes nothing.
//! - An entry's revision is the index of the change that last wrote it, and only grows.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use quorate_base::Revision;

use crate::error::CatalogError;
use crate::record::{Record, StoredRecord, decode};
use crate::txn::{Txn, TxnCondition, TxnWrite};

/// An entry's bytes and the change that wrote them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogEntry {
    /// The change that last wrote this entry.
    pub revision: Revision,
    /// The record's stored bytes, in its versioned JSON envelope.
    pub value: Bytes,
    /// The cache of the decoded record.
    #[serde(skip)]
    decoded: DecodedRecordCache,
}

/// A cache of a decoded record: controllers and agents read all records several times a second. Clones of an entry share it.
#[derive(Clone, Default)]
struct DecodedRecordCache(Arc<OnceLock<Box<dyn Any + Send + Sync>>>);

impl CatalogEntry {
    /// Gives access to the entry's record, without a copy if it is cached.
    pub(crate) fn inspect<R: Record, T>(
        &self,
        key: &str,
        read: impl FnOnce(&R) -> T,
    ) -> Result<T, CatalogError> {
        match self
            .decoded
            .0
            .get()
            .and_then(|known| known.downcast_ref::<R>())
        {
            Some(record) => Ok(read(record)),
            None => Ok(read(&self.record(key)?)),
        }
    }

    /// Returns the entry's decoded record.
    pub(crate) fn record<R: Record>(&self, key: &str) -> Result<R, CatalogError> {
        let known = self.decoded.0.get();
        if let Some(record) = known.and_then(|known| known.downcast_ref::<R>()) {
            return Ok(record.clone());
        }
        let record: R = decode(key, &self.value)?;
        // Caching may fail if a concurrent reader, or one of another record type, filled the cache first.
        let _ = self.decoded.0.set(Box::new(record.clone()));
        Ok(record)
    }
}

impl fmt::Debug for DecodedRecordCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.get().is_some() {
            "read"
        } else {
            "unread"
        })
    }
}

/// The cache derives from the bytes, so it does not affect equality.
impl PartialEq for DecodedRecordCache {
    fn eq(&self, _: &DecodedRecordCache) -> bool {
        true
    }
}

impl Eq for DecodedRecordCache {}

/// The outcome of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnOutcome {
    /// Committed at this revision.
    Committed(Revision),
    /// Rejected: the condition on this key did not hold.
    Conflict(String),
}

/// One changed key, as watches carry it; `None` is a removal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyChange {
    /// The catalog key that changed, in the form `table/id`.
    pub key: String,
    /// The entry after the change.
    pub entry: Option<CatalogEntry>,
}

/// The whole catalog at a revision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogKeyValueMap {
    revision: Revision,
    entries: BTreeMap<String, CatalogEntry>,
}

impl CatalogKeyValueMap {
    /// The revision of the newest change that this copy of the catalog contains.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The entry under a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&CatalogEntry> {
        self.entries.get(key)
    }

    /// Reads one record.
    ///
    /// # Errors
    /// `Unreadable` when this build cannot read the entry.
    pub fn read<R: Record>(&self, id: &str) -> Result<Option<StoredRecord<R>>, CatalogError> {
        crate::catalog::read_from(self, id)
    }

    /// All entries whose key starts with `prefix`, in key order.
    pub fn scan<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a CatalogEntry)> {
        self.entries
            .range::<str, _>((
                std::ops::Bound::Included(prefix),
                std::ops::Bound::Unbounded,
            ))
            .take_while(move |(key, _)| key.starts_with(prefix))
            .map(|(key, entry)| (key.as_str(), entry))
    }

    /// Applies the catalog transaction at the Raft log index `revision`. Returns its outcome and the keys that it changed.
    pub fn apply(&mut self, revision: Revision, txn: &Txn) -> (TxnOutcome, Vec<KeyChange>) {
        assert!(
            revision > self.revision,
            "changes are applied in the order of the log"
        );
        self.revision = revision;
        if let Some(key) = txn
            .conditions
            .iter()
            .find_map(|condition| self.violated(condition))
        {
            return (TxnOutcome::Conflict(key), Vec::new());
        }
        let changes = txn
            .writes
            .iter()
            .map(|write| self.write(revision, write))
            .collect();
        (TxnOutcome::Committed(revision), changes)
    }

    /// Notes that the log has moved on without a transaction (membership changes, a leader's blank entry).
    pub fn advance(&mut self, revision: Revision) {
        self.revision = self.revision.max(revision);
    }

    /// Applies changes that another replica made, as a watch carries them.
    pub fn follow(&mut self, revision: Revision, changes: &[KeyChange]) {
        for change in changes {
            match &change.entry {
                Some(entry) => {
                    self.entries.insert(change.key.clone(), entry.clone());
                }
                None => {
                    self.entries.remove(&change.key);
                }
            }
        }
        self.advance(revision);
    }

    /// Removes every catalog entry for whose key `keeps` returns false.
    pub(crate) fn retain(&mut self, keeps: impl Fn(&str) -> bool) {
        self.entries.retain(|key, _| keeps(key));
    }

    fn violated(&self, condition: &TxnCondition) -> Option<String> {
        match condition {
            TxnCondition::Absent(key) => self.entries.contains_key(key).then(|| key.clone()),
            TxnCondition::At(key, revision) => {
                let holds = self
                    .entries
                    .get(key)
                    .is_some_and(|e| e.revision == *revision);
                (!holds).then(|| key.clone())
            }
        }
    }

    fn write(&mut self, revision: Revision, write: &TxnWrite) -> KeyChange {
        match write {
            TxnWrite::Put(key, value) => {
                let entry = CatalogEntry {
                    revision,
                    value: value.clone(),
                    decoded: DecodedRecordCache::default(),
                };
                self.entries.insert(key.clone(), entry.clone());
                KeyChange {
                    key: key.clone(),
                    entry: Some(entry),
                }
            }
            TxnWrite::Remove(key) => {
                self.entries.remove(key);
                KeyChange {
                    key: key.clone(),
                    entry: None,
                }
            }
        }
    }
}
