//! Transactions: conditions and writes that apply atomically.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use quorate_base::Revision;

use crate::record::{Record, StoredRecord, encode, key_of};

/// A condition that must hold for a transaction to commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TxnCondition {
    /// The catalog must not have this key.
    Absent(String),
    /// The key was last written at this revision.
    At(String, Revision),
}

/// One write of a catalog transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TxnWrite {
    /// Sets this catalog key to this value.
    Put(String, Bytes),
    /// Removes the key; no error when it is not there.
    Remove(String),
}

/// A catalog transaction under construction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[must_use]
pub struct Txn {
    pub(crate) conditions: Vec<TxnCondition>,
    pub(crate) writes: Vec<TxnWrite>,
}

impl Txn {
    /// Creates an empty catalog transaction.
    pub fn new() -> Txn {
        Txn::default()
    }

    /// Whether the catalog transaction has no writes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Writes a record that must not be there yet.
    pub fn insert<R: Record>(mut self, id: &str, record: &R) -> Txn {
        let key = key_of::<R>(id);
        self.conditions.push(TxnCondition::Absent(key.clone()));
        self.writes.push(TxnWrite::Put(key, encode(record)));
        self
    }

    /// Replaces a record that must still be at the revision at which it was read.
    pub fn replace<R: Record>(mut self, read: &StoredRecord<R>, record: &R) -> Txn {
        let key = key_of::<R>(&read.id);
        self.conditions
            .push(TxnCondition::At(key.clone(), read.revision));
        self.writes.push(TxnWrite::Put(key, encode(record)));
        self
    }

    /// Rewrites a record unchanged, if there is one, because this transaction refers to it. A concurrent deletion then conflicts,
    /// rereads, and finds the reference.
    pub fn hold<'r, R: Record>(self, read: impl Into<Option<&'r StoredRecord<R>>>) -> Txn {
        match read.into() {
            Some(read) => self.replace(read, &read.record),
            None => self,
        }
    }

    /// Writes a record whatever was there.
    pub fn put<R: Record>(mut self, id: &str, record: &R) -> Txn {
        self.writes
            .push(TxnWrite::Put(key_of::<R>(id), encode(record)));
        self
    }

    /// Removes a record that must still be at the revision at which it was read.
    pub fn remove<R: Record>(mut self, read: &StoredRecord<R>) -> Txn {
        let key = key_of::<R>(&read.id);
        self.conditions
            .push(TxnCondition::At(key.clone(), read.revision));
        self.writes.push(TxnWrite::Remove(key));
        self
    }

    /// Removes a record whatever it is; no error when it is not there.
    pub fn discard<R: Record>(mut self, id: &str) -> Txn {
        self.writes.push(TxnWrite::Remove(key_of::<R>(id)));
        self
    }

    /// Requires that a record, not written here, is still at the revision at which it was read.
    pub fn require<R: Record>(mut self, read: &StoredRecord<R>) -> Txn {
        self.conditions
            .push(TxnCondition::At(key_of::<R>(&read.id), read.revision));
        self
    }

    /// Requires that a record is not there.
    pub fn require_absent<R: Record>(mut self, id: &str) -> Txn {
        self.conditions.push(TxnCondition::Absent(key_of::<R>(id)));
        self
    }
}
