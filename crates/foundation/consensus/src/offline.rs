//! Reads and writes the log of a voter that does not run, after a disaster.
//!
//! These functions bypass consensus. The caller must fence the former voters permanently.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{LeaderId, Membership, RaftLogReader};

use quorate_cipher::Cipher;

use crate::memory_state_machine::{InMemoryMachineAdapter, InMemoryStateMachine};
use crate::single_group_log::SingleGroupLogStore;
use crate::single_group_types::{
    LogId, SnapshotMeta, StoredMembership, Vote, VoterId, VoterNodeAddress,
};
use crate::single_group_voter::GroupError;

pub(crate) fn unavailable(e: impl std::fmt::Display) -> GroupError {
    GroupError::Unavailable(e.to_string())
}

pub(crate) fn membership_of(voters: &[VoterNodeAddress]) -> Membership<VoterId, VoterNodeAddress> {
    let nodes: BTreeMap<_, _> = voters.iter().map(|v| (v.id(), v.clone())).collect();
    Membership::new(vec![nodes.keys().copied().collect()], nodes)
}

/// Applies all of the log in `folder` to `machine`, including entries that may be uncommitted.
///
/// # Errors
/// When the log cannot be read, or its voter runs.
pub async fn replay_group(
    folder: &Path,
    cipher: &Cipher,
    machine: Arc<dyn InMemoryStateMachine>,
) -> Result<(), GroupError> {
    let mut store = SingleGroupLogStore::open(0, folder, cipher).map_err(unavailable)?;
    let mut applied = InMemoryMachineAdapter::open(machine, store.clone()).map_err(unavailable)?;
    let (last, _) = applied.applied_state().await.map_err(unavailable)?;
    let entries = store
        .try_get_log_entries(last.map_or(0, |id| id.index + 1)..)
        .await;
    applied
        .apply(entries.map_err(unavailable)?)
        .await
        .map_err(unavailable)?;
    drop(applied);
    store.close().await;
    Ok(())
}

/// Makes a log in the empty `folder`, of a group of `voters` that begins with `snapshot` at `index`. Other voters join it as those
/// do that have lost their log.
///
/// # Errors
/// When the folder cannot be written.
pub async fn bootstrap_group(
    folder: &Path,
    cipher: &Cipher,
    voters: &[VoterNodeAddress],
    index: u64,
    snapshot: &[u8],
) -> Result<(), GroupError> {
    let mut store = SingleGroupLogStore::open(0, folder, cipher).map_err(unavailable)?;
    let first = LogId::new(LeaderId::new(1, 0), index);
    let meta = SnapshotMeta {
        last_log_id: Some(first),
        last_membership: StoredMembership::new(Some(first), membership_of(voters)),
        snapshot_id: index.to_string(),
    };
    store.save_snapshot(&meta, snapshot).map_err(unavailable)?;
    store.purge(first).await.map_err(unavailable)?;
    store
        .save_vote(&Vote::new(1, 0))
        .await
        .map_err(unavailable)?;
    store.close().await;
    Ok(())
}
