//! A private copy of the catalog that is changed at will, and then becomes a transaction or a whole new catalog.

use std::path::Path;
use std::sync::Arc;

use quorate_base::Revision;
use quorate_cipher::Cipher;
use quorate_consensus::{
    GroupError, InMemoryStateMachine, VoterNodeAddress, bootstrap_group, replay_group,
};

use crate::catalog::list_from;
use crate::error::CatalogError;
use crate::key_value_map::CatalogKeyValueMap;
use crate::local_catalog_copy::View;
use crate::record::{Record, StoredRecord};
use crate::state_machine::CatalogStateMachine;
use crate::txn::{Txn, TxnCondition, TxnWrite};

/// A catalog created from an offline copy (draft) starts this many revisions above the copy. So a gateway that saw later revisions
/// of the lost catalog still accepts it as newer.
const REVISION_GAP: u64 = 1 << 32;

/// A private copy of the catalog.
#[derive(Debug, Clone, Default)]
pub struct CatalogRewriteDraft(CatalogKeyValueMap);

impl CatalogRewriteDraft {
    /// A copy of a catalog view.
    #[must_use]
    pub fn of(view: &View) -> CatalogRewriteDraft {
        CatalogRewriteDraft(view.snapshot())
    }

    /// A view of the draft as it is now.
    #[must_use]
    pub fn to_view(&self) -> View {
        let view = View::default();
        view.replace(self.0.clone());
        view
    }

    /// Reads the catalog from the whole log of a stopped voter.
    ///
    /// # Errors
    /// Why the log cannot be read.
    pub async fn of_log(folder: &Path, cipher: &Cipher) -> Result<CatalogRewriteDraft, String> {
        let machine = Arc::new(CatalogStateMachine::default());
        replay_group(folder, cipher, machine.clone())
            .await
            .map_err(reason)?;
        Ok(CatalogRewriteDraft::of(machine.view()))
    }

    /// Decodes a catalog snapshot that `encode` wrote.
    ///
    /// # Errors
    /// Why the bytes are not a catalog snapshot.
    pub fn decode(bytes: &[u8]) -> Result<CatalogRewriteDraft, String> {
        let machine = CatalogStateMachine::default();
        machine.restore(bytes)?;
        Ok(CatalogRewriteDraft::of(machine.view()))
    }

    /// The bytes of a snapshot of the catalog.
    #[must_use]
    pub fn encode(self) -> Vec<u8> {
        let machine = CatalogStateMachine::default();
        machine.view().replace(self.0);
        machine.snapshot()
    }

    /// Bootstraps a new catalog for `voters` from this copy, by writing a voter's Raft log into an empty folder.
    ///
    /// # Errors
    /// Why the folder cannot be written.
    pub async fn bootstrap(
        mut self,
        folder: &Path,
        cipher: &Cipher,
        voters: &[VoterNodeAddress],
    ) -> Result<(), String> {
        let index = self.0.revision().0 + REVISION_GAP;
        self.0.advance(Revision(index));
        bootstrap_group(folder, cipher, voters, index, &self.encode())
            .await
            .map_err(reason)
    }

    /// One record.
    ///
    /// # Errors
    /// `Unreadable` when this build cannot read the entry.
    pub fn read<R: Record>(&self, id: &str) -> Result<Option<R>, CatalogError> {
        Ok(self.0.read(id)?.map(|stored| stored.record))
    }

    /// All records of a table.
    ///
    /// # Errors
    /// As `read`.
    pub fn list<R: Record>(&self) -> Result<Vec<StoredRecord<R>>, CatalogError> {
        list_from(&self.0)
    }

    /// Writes a record.
    pub fn put<R: Record>(&mut self, id: &str, record: &R) {
        self.apply(Txn::new().put(id, record));
    }

    /// Inserts a record into this private copy of the catalog, and returns its id. None if the id is already in use.
    pub fn add<R: Record>(&mut self, id: &str, record: &R) -> Option<String> {
        let is_free = matches!(self.read::<R>(id), Ok(None));
        is_free.then(|| {
            self.put(id, record);
            id.to_owned()
        })
    }

    /// Removes a record from this private copy of the catalog, if it exists.
    pub fn discard<R: Record>(&mut self, id: &str) {
        self.apply(Txn::new().discard::<R>(id));
    }

    /// Removes the record under a key, and returns its JSON.
    pub fn take(&mut self, key: &str) -> Option<String> {
        let json = String::from_utf8_lossy(&self.0.get(key)?.value).into_owned();
        self.0.retain(|other| other != key);
        Some(json)
    }

    /// Restores a record's JSON, as returned by `take`, under `key`. Returns false if the key is in use.
    pub fn put_back(&mut self, key: &str, json: &str) -> bool {
        let is_free = self.0.get(key).is_none();
        if is_free {
            let mut txn = Txn::new();
            txn.writes
                .push(TxnWrite::Put(key.to_owned(), json.to_owned().into()));
            self.apply(txn);
        }
        is_free
    }

    /// Removes the records of a table that `goes` chooses.
    ///
    /// # Errors
    /// As `read`.
    pub fn discard_if<R: Record>(&mut self, goes: impl Fn(&R) -> bool) -> Result<(), CatalogError> {
        for stored in self.list()?.iter().filter(|stored| goes(&stored.record)) {
            self.discard::<R>(&stored.id);
        }
        Ok(())
    }

    /// Changes each record of a table.
    ///
    /// # Errors
    /// As `read`.
    pub fn change_all<R: Record>(&mut self, change: impl Fn(&mut R)) -> Result<(), CatalogError> {
        for StoredRecord { id, mut record, .. } in self.list()? {
            change(&mut record);
            self.put(&id, &record);
        }
        Ok(())
    }

    /// Applies a transaction's writes to this private copy of the catalog. Its conditions are ignored, since there are no
    /// concurrent writers.
    pub fn apply(&mut self, mut txn: Txn) {
        txn.conditions.clear();
        self.0.apply(Revision(self.0.revision().0 + 1), &txn);
    }

    /// Removes all records of these tables.
    pub fn drop_tables(&mut self, tables: &[&str]) {
        self.0.retain(|key| !is_of(key, tables));
    }

    /// Removes all records except those of these tables.
    pub fn keep_tables(&mut self, tables: &[&str]) {
        self.0.retain(|key| is_of(key, tables));
    }

    /// The transaction that turns the catalog copy `before` into this one. It commits only if the changed records are still as in
    /// `before`.
    pub fn changes_since(&self, before: &CatalogRewriteDraft) -> Txn {
        let mut txn = Txn::new();
        for (key, old) in before.0.scan("") {
            txn.writes.push(match self.0.get(key) {
                Some(new) if new.value == old.value => continue,
                Some(new) => TxnWrite::Put(key.to_owned(), new.value.clone()),
                None => TxnWrite::Remove(key.to_owned()),
            });
            txn.conditions
                .push(TxnCondition::At(key.to_owned(), old.revision));
        }
        for (key, new) in self
            .0
            .scan("")
            .filter(|(key, _)| before.0.get(key).is_none())
        {
            txn.conditions.push(TxnCondition::Absent(key.to_owned()));
            txn.writes
                .push(TxnWrite::Put(key.to_owned(), new.value.clone()));
        }
        txn
    }
}

fn is_of(key: &str, tables: &[&str]) -> bool {
    let mut ids = tables.iter().filter_map(|table| key.strip_prefix(table));
    ids.any(|id| id.starts_with('/'))
}

/// An error's message without the Raft group's wording about quorums, which would mislead for offline work.
fn reason(error: GroupError) -> String {
    match error {
        GroupError::Unavailable(why) => why,
        GroupError::NotLeader(_) => error.to_string(),
    }
}
