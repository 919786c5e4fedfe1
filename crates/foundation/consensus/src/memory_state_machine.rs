//! The state machine of a single Raft group, and its snapshots.

use std::io::Cursor;
use std::sync::Arc;

use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};

use crate::single_group_log::{SingleGroupLogStore, blocking};
use crate::single_group_types::{
    LogId, RaftLogEntry, SnapshotMeta, StorageError, StoredMembership, Types,
};

/// Applies commands. Total and deterministic: the same commands give the same state and answers everywhere.
pub trait InMemoryStateMachine: Send + Sync + 'static {
    /// Applies the command at `index` of the log and answers it.
    fn apply(&self, index: u64, command: &[u8]) -> Vec<u8>;
    /// Tells the state machine that the Raft log entry at `index` was applied, but held no command.
    fn advance(&self, index: u64);
    /// The whole state as bytes.
    fn snapshot(&self) -> Vec<u8>;
    /// Replaces the state with a snapshot. The error says why the snapshot is invalid.
    ///
    /// # Errors
    /// When the bytes are not a snapshot of this build's kind.
    fn restore(&self, snapshot: &[u8]) -> Result<(), String>;
}

/// Adapts an in-memory state machine to openraft. After a restart, its state is rebuilt from the newest snapshot and the log
/// entries after that.
pub(crate) struct InMemoryMachineAdapter {
    machine: Arc<dyn InMemoryStateMachine>,
    store: SingleGroupLogStore,
    last: Option<LogId>,
    membership: StoredMembership,
}

impl InMemoryMachineAdapter {
    pub(crate) fn open(
        machine: Arc<dyn InMemoryStateMachine>,
        store: SingleGroupLogStore,
    ) -> Result<InMemoryMachineAdapter, StorageError> {
        let mut applied = InMemoryMachineAdapter {
            machine,
            store,
            last: None,
            membership: StoredMembership::default(),
        };
        if let Some((meta, data)) = applied.store.snapshot()? {
            applied.take_over(&meta, &data)?;
        }
        Ok(applied)
    }

    fn take_over(&mut self, meta: &SnapshotMeta, data: &[u8]) -> Result<(), StorageError> {
        self.machine.restore(data).map_err(|why| {
            let e = std::io::Error::other(why);
            let subject = openraft::ErrorSubject::Snapshot(Some(meta.signature()));
            crate::single_group_log::failed(subject, openraft::ErrorVerb::Read, &e)
        })?;
        self.last = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        Ok(())
    }
}

impl RaftStateMachine<Types> for InMemoryMachineAdapter {
    type SnapshotBuilder = InMemorySnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.last, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Vec<u8>>, StorageError>
    where
        I: IntoIterator<Item = RaftLogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut answers = Vec::new();
        for entry in entries {
            let index = entry.log_id.index;
            self.last = Some(entry.log_id);
            answers.push(match entry.payload {
                EntryPayload::Normal(command) => self.machine.apply(index, &command),
                EntryPayload::Blank => {
                    self.machine.advance(index);
                    Vec::new()
                }
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                    self.machine.advance(index);
                    Vec::new()
                }
            });
        }
        Ok(answers)
    }

    async fn get_snapshot_builder(&mut self) -> InMemorySnapshotBuilder {
        let index = self.last.map_or(0, |id| id.index);
        let meta = SnapshotMeta {
            last_log_id: self.last,
            last_membership: self.membership.clone(),
            snapshot_id: index.to_string(),
        };
        InMemorySnapshotBuilder {
            meta,
            data: self.machine.snapshot(),
            store: self.store.clone(),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError> {
        let data = snapshot.into_inner();
        self.take_over(meta, &data)?;
        let store = self.store.clone();
        let meta = meta.clone();
        blocking(move || store.save_snapshot(&meta, &data)).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError> {
        let found = self.store.snapshot()?;
        Ok(found.map(|(meta, data)| Snapshot {
            meta,
            snapshot: Box::new(Cursor::new(data)),
        }))
    }
}

/// A consistent snapshot, ready to be written out.
pub(crate) struct InMemorySnapshotBuilder {
    meta: SnapshotMeta,
    data: Vec<u8>,
    store: SingleGroupLogStore,
}

impl RaftSnapshotBuilder<Types> for InMemorySnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError> {
        let store = self.store.clone();
        let meta = self.meta.clone();
        let data = std::mem::take(&mut self.data);
        let data = blocking(move || store.save_snapshot(&meta, &data).map(|()| data)).await?;
        Ok(Snapshot {
            meta: self.meta.clone(),
            snapshot: Box::new(Cursor::new(data)),
        })
    }
}
