//! Reconciles a partition's Raft membership with its catalog record.
//!
//! Each step can be repeated: it goes by the record as the catalog has it, changes the voters if they differ, and writes
//! down that it did. A leader that is replaced in the middle leaves a group that the next one finds different from the record.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::{GroupError, VoterId, VoterNodeAddress, voter_id};
use quorate_control::{Catalog, CatalogError, NodeRecord, Txn};

use crate::host::leader_tasks::LeaderTaskError;
use crate::host::replica::PartitionReplica;
use crate::messages::ReplicaRequestError;
use crate::model::{PartitionRecord, PartitionState};

/// The timeout of one membership change, after which the record is reread. A new replica keeps catching up meanwhile.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the group's voters differ from those in the partition's record, or a move is under way. Never during a split.
pub(crate) fn is_due(record: &PartitionRecord, replica: &PartitionReplica) -> bool {
    let splits = matches!(record.state, PartitionState::Splitting { .. });
    !splits && (record.moving.is_some() || !is_settled(record, replica))
}

/// Whether the Raft group's voters are those that the partition's catalog record lists.
pub(crate) fn is_settled(record: &PartitionRecord, replica: &PartitionReplica) -> bool {
    let wanted: BTreeSet<VoterId> = record.wanted().iter().map(voter_id).collect();
    replica.group.has_exactly_voters(&wanted)
}

/// Takes the next step of a replica move, and returns whether another may follow.
pub(crate) async fn drive(
    catalog: &Catalog,
    replica: &Arc<PartitionReplica>,
) -> Result<bool, LeaderTaskError> {
    replica.leader_term().await?;
    let id = replica.number.record_id();
    let Some(read) = catalog.read::<PartitionRecord>(&id).await? else {
        return Ok(false);
    };
    if !is_due(&read.record, replica) {
        return Ok(false);
    }
    let mut voters = Vec::new();
    for node in read.record.wanted() {
        let Some(registered) = catalog.view().read::<NodeRecord>(node.as_str())? else {
            return Ok(false);
        };
        let address = registered.record.address;
        voters.push(VoterNodeAddress { node, address });
    }
    let changed = replica.group.change_voters(voters, STEP_TIMEOUT).await;
    changed.map_err(|e| match e {
        GroupError::NotLeader(voter) => ReplicaRequestError::NotLeader(voter.map(|v| v.node)),
        GroupError::Unavailable(why) => ReplicaRequestError::Unavailable(why),
    })?;
    let Some(next) = read.record.moved_on() else {
        return Ok(false);
    };
    if let Some(moving) = &read.record.moving {
        let leaves = &moving.leaves;
        let joins = &moving.joins;
        let stage = moving.stage;
        tracing::info!(partition = %replica.number, %leaves, %joins, ?stage, "a step of a move is done");
    }
    match catalog.commit(Txn::new().replace(&read, &next)).await {
        Ok(_) | Err(CatalogError::Conflict { .. }) => Ok(true),
        Err(e) => Err(e.into()),
    }
}
