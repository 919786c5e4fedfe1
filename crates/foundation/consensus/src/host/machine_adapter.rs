//! Adapts a group's state machine to openraft.
//!
//! Invariants
//! - The state machine stores its applied position (its mark). Applying resumes from there, so each entry is applied once.
//! - A "snapshot" is built by flushing the state machine; its bytes are written only when a replica needs them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{
    AnyError, EntryPayload, ErrorSubject, ErrorVerb, Membership, OptionalSend, RaftSnapshotBuilder,
    StorageIOError,
};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};

use crate::host::blocking;
use crate::host::incoming_snapshot_file::SnapshotFile;
use crate::host::log::{GroupLog, LogValueDecodeError, decode, encode};
use crate::host::openraft_type_config::{
    CommandResponses, GroupId, LeaderId, LogId, OpenraftLogEntry, SnapshotMeta, StorageError,
    StoredMembership, Types,
};
use crate::host::poison::PoisonFlag;
use crate::host::received_snapshot_files::UninstalledSnapshotStore;
use crate::host::state_machine::{DurableStateMachine, LoggedCommand};
use crate::single_group_types::VoterNodeAddress;

/// The state machine's applied position (its mark): the last applied log id and membership, which it stores as opaque bytes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct AppliedPosition {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

impl AppliedPosition {
    /// The applied log position of a Raft group's initial state. It is as if the entry that forms the group had been applied.
    pub(crate) fn of_initial_state(voters: &[VoterNodeAddress]) -> AppliedPosition {
        let first = LogId::new(LeaderId::default(), 0);
        let ids: BTreeSet<_> = voters.iter().map(VoterNodeAddress::id).collect();
        let nodes: BTreeMap<_, _> = voters.iter().map(|v| (v.id(), v.clone())).collect();
        AppliedPosition {
            last: Some(first),
            membership: StoredMembership::new(Some(first), Membership::new(vec![ids], nodes)),
        }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<AppliedPosition, LogValueDecodeError> {
        decode(bytes)
    }

    pub(crate) fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.last,
            last_membership: self.membership.clone(),
            snapshot_id: self.last.map(|id| id.to_string()).unwrap_or_default(),
        }
    }
}

/// Decodes the group's voters from the applied-position marker that its state machine stored.
///
/// # Errors
/// When the bytes are not a valid applied-position marker.
pub fn voters_at(mark: &[u8]) -> io::Result<Vec<VoterNodeAddress>> {
    let mark = AppliedPosition::from_bytes(mark).map_err(io::Error::other)?;
    let membership = mark.membership.membership();
    let voters = membership
        .voter_ids()
        .filter_map(|id| membership.get_node(&id));
    Ok(voters.cloned().collect())
}

/// Decides when a state machine is due for a flush, and notifies the flusher.
pub(crate) struct StateMachineFlushTrigger {
    pub(crate) every_entries: u64,
    pub(crate) every_bytes: u64,
    entries: AtomicU64,
    bytes: AtomicU64,
    wanted: AtomicBool,
    wakeup: Arc<Notify>,
}

impl StateMachineFlushTrigger {
    pub(crate) fn new(
        every_entries: u64,
        every_bytes: u64,
        wakeup: Arc<Notify>,
    ) -> StateMachineFlushTrigger {
        StateMachineFlushTrigger {
            every_entries,
            every_bytes,
            entries: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            wanted: AtomicBool::new(false),
            wakeup,
        }
    }

    fn note(&self, entries: u64, bytes: u64) {
        let entries = entries + self.entries.fetch_add(entries, Ordering::Relaxed);
        let bytes = bytes + self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if entries >= self.every_entries || bytes >= self.every_bytes {
            self.entries.store(0, Ordering::Relaxed);
            self.bytes.store(0, Ordering::Relaxed);
            self.wanted.store(true, Ordering::Release);
            self.wakeup.notify_one();
        }
    }

    /// Returns and clears the flush request.
    pub(crate) fn take(&self) -> bool {
        self.wanted.swap(false, Ordering::AcqRel)
    }
}

/// The openraft adapter for one replica's state machine.
pub(crate) struct DurableMachineAdapter {
    pub(crate) group: GroupId,
    pub(crate) kept: UninstalledSnapshotStore,
    pub(crate) machine: Arc<dyn DurableStateMachine>,
    pub(crate) log: GroupLog,
    pub(crate) mark: AppliedPosition,
    pub(crate) notifier: Arc<watch::Sender<Option<LogId>>>,
    pub(crate) poison: Arc<PoisonFlag>,
    pub(crate) pace: Arc<StateMachineFlushTrigger>,
    pub(crate) follower_delay: Duration,
}

fn failed(verb: ErrorVerb, e: &(dyn std::error::Error + 'static)) -> StorageError {
    StorageIOError::new(
        ErrorSubject::StateMachine,
        verb,
        AnyError::from_dyn(e, None),
    )
    .into()
}

impl DurableMachineAdapter {
    /// Stops the whole Raft host after a state machine error, and converts the error for openraft.
    fn machine_failed(&self, e: &io::Error) -> StorageError {
        self.poison.set(&format!("a group's machine failed: {e}"));
        failed(ErrorVerb::Write, e)
    }

    /// Applies Raft log entries in batches that are split at membership changes. The applied position stored with each batch then
    /// names the voters in force for its commands.
    fn apply_now(&mut self, entries: &[OpenraftLogEntry]) -> io::Result<Vec<CommandResponses>> {
        let changes =
            |entry: &OpenraftLogEntry| matches!(entry.payload, EntryPayload::Membership(_));
        let mut answers = Vec::with_capacity(entries.len());
        for same_voters in entries.chunk_by(|_, next| !changes(next)) {
            answers.extend(self.apply_chunk(same_voters)?);
        }
        Ok(answers)
    }

    fn apply_chunk(&mut self, entries: &[OpenraftLogEntry]) -> io::Result<Vec<CommandResponses>> {
        let damaged = || io::Error::other("an entry's commands are damaged");
        let mut commands = Vec::new();
        let mut counts = Vec::with_capacity(entries.len());
        let mut bytes = 0;
        for entry in entries {
            let before = commands.len();
            match &entry.payload {
                EntryPayload::Normal(payload) => {
                    let term = entry.log_id.leader_id.term;
                    let of_entry = payload.commands().ok_or_else(damaged)?;
                    commands.extend(
                        of_entry
                            .into_iter()
                            .map(|bytes| LoggedCommand { term, bytes }),
                    );
                    bytes += payload.len() as u64;
                }
                EntryPayload::Membership(membership) => {
                    self.mark.membership =
                        StoredMembership::new(Some(entry.log_id), membership.clone());
                }
                EntryPayload::Blank => {}
            }
            self.mark.last = Some(entry.log_id);
            counts.push(commands.len() - before);
        }
        let answers = self.machine.apply(&commands, &self.mark.to_bytes())?;
        if answers.len() != commands.len() {
            return Err(io::Error::other(
                "the number of answers differs from the number of commands",
            ));
        }
        self.pace.note(entries.len() as u64, bytes);
        let mut answers = answers.into_iter();
        let share = |count| CommandResponses(answers.by_ref().take(count).collect());
        Ok(counts.into_iter().map(share).collect())
    }
}

impl RaftStateMachine<Types> for DurableMachineAdapter {
    type SnapshotBuilder = FlushSnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.mark.last, self.mark.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<CommandResponses>, StorageError>
    where
        I: IntoIterator<Item = OpenraftLogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<OpenraftLogEntry> = entries.into_iter().collect();
        if !self.follower_delay.is_zero() && !self.log.leads() {
            tokio::time::sleep(self.follower_delay).await;
        }
        let answers = self
            .poison
            .check()
            .and_then(|()| self.apply_now(&entries))
            .map_err(|e| self.machine_failed(&e))?;
        self.notifier.send_replace(self.mark.last);
        Ok(answers)
    }

    async fn get_snapshot_builder(&mut self) -> FlushSnapshotBuilder {
        FlushSnapshotBuilder {
            machine: self.machine.clone(),
            log: self.log.clone(),
            meta: self.mark.meta(),
            poison: self.poison.clone(),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<SnapshotFile>,
    ) -> Result<(), StorageError> {
        let mark = AppliedPosition {
            last: meta.last_log_id,
            membership: meta.last_membership.clone(),
        };
        let machine = self.machine.clone();
        let bytes = mark.to_bytes();
        let kept = self.kept.clone();
        let group = self.group;
        let load = move || {
            kept.keep(group, *snapshot, &bytes)?;
            kept.load(group, &*machine)
        };
        let loaded = blocking::run(load).await;
        loaded
            .and_then(|loaded| loaded)
            .and_then(|()| self.log.note_flushed(meta))
            .map_err(|e| self.machine_failed(&e))?;
        let kept = self.kept.clone();
        let group = self.group;
        let dropped = blocking::run(move || kept.drop_kept(group)).await;
        dropped
            .and_then(|dropped| dropped)
            .map_err(|e| self.machine_failed(&e))?;
        self.mark = mark;
        self.notifier.send_replace(self.mark.last);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError> {
        Ok(self.log.flushed().map(|meta| Snapshot {
            meta,
            snapshot: Box::default(),
        }))
    }
}

/// openraft's snapshot builder. It writes no snapshot, and only flushes the state machine to disk.
pub(crate) struct FlushSnapshotBuilder {
    machine: Arc<dyn DurableStateMachine>,
    log: GroupLog,
    meta: SnapshotMeta,
    poison: Arc<PoisonFlag>,
}

impl RaftSnapshotBuilder<Types> for FlushSnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError> {
        let machine = self.machine.clone();
        let flushed = blocking::run(move || machine.flush()).await;
        flushed
            .and_then(|flushed| flushed)
            .and_then(|()| self.log.note_flushed(&self.meta))
            .map_err(|e| {
                self.poison.set(&format!("a group's machine failed: {e}"));
                failed(ErrorVerb::Write, &e)
            })?;
        Ok(Snapshot {
            meta: self.meta.clone(),
            snapshot: Box::default(),
        })
    }
}
