//! Starts a DynamoDB partition's replica on this node, with the right initial state and Raft log.

use std::sync::Arc;

use quorate_consensus::{GroupId, InitialVoters, VoterNodeAddress};
use quorate_dynamo_store::{NodePartitionStore, Partition, PartitionId, PartitionSpec, StoreError};

use crate::host::cached_reconcile_records::NodeReconcileRecordCache;
use crate::host::partition_host::{PartitionHost, ReplicaReconcileError};
use crate::host::replica::PartitionReplica;
use crate::host::state_machine::{AppliedSplit, PartitionStateMachine};
use crate::model::partition_spec_conversion::spec_of;
use crate::model::{PartitionNumber, PartitionRecord, PartitionState, ReplicaStartMode};

impl PartitionHost {
    /// Starts a replica that the catalog places on this node. False if it cannot start yet.
    pub(super) async fn start(
        &self,
        number: PartitionNumber,
        record: &PartitionRecord,
        role: ReplicaStartMode,
        known: &NodeReconcileRecordCache,
    ) -> Result<bool, ReplicaReconcileError> {
        let id = PartitionId(number.0);
        let voters = known.voters(record.founders());
        let spec = known.table_of(record).and_then(|t| spec_of(t, record));
        let (Some(spec), true) = (spec, voters.len() == record.founders().len()) else {
            // Every replica of a new partition must start with the same Raft voters, so wait until all of those nodes have
            // registered.
            return Ok(false);
        };
        let partition = match self.store.partition(id)? {
            Some(partition) if partition.is_bulk_loading() => return Ok(false),
            Some(partition) => partition,
            // This node's replica of the parent partition has not applied the split yet. Applying it will create this replica.
            None if self.waits_for_split(record, known) => return Ok(false),
            // A replica that joins an existing Raft group begins with the partition's current hash range.
            None if role == ReplicaStartMode::Joins => self.store.create(id, spec)?,
            None => create_founder(&self.store, id, spec, record)?,
        };
        let preferred = voters.iter().find(|v| v.node == record.preferred);
        let origin = InitialVoters {
            preferred_leader: preferred.map_or(0, VoterNodeAddress::id),
            has_served: record.state != PartitionState::Creating,
            voters,
        };
        let beginning = match role {
            ReplicaStartMode::Founds => ReplicaCreationKind::of(record, &partition, origin),
            _ => ReplicaCreationKind::Late,
        };
        self.launch(number, partition, beginning).await?;
        Ok(true)
    }

    /// Whether this replica must wait for a split: its parent partition on this node still holds its hash range, or may once it
    /// starts.
    fn waits_for_split(&self, record: &PartitionRecord, known: &NodeReconcileRecordCache) -> bool {
        let Some(left) = record.split_off else {
            return false;
        };
        match self.replicas.get(left) {
            Some(left) => left.partition.spec().range.contains(record.range.first),
            None => known.partition(left).is_some_and(|left| {
                left.role_of(&self.config.own.node, self.home) == ReplicaStartMode::Founds
            }),
        }
    }

    async fn launch(
        &self,
        number: PartitionNumber,
        partition: Partition,
        beginning: ReplicaCreationKind,
    ) -> Result<(), ReplicaReconcileError> {
        let id = GroupId(number.0);
        let machine =
            PartitionStateMachine::new(partition.clone(), self.store.clone(), self.wakeups.clone());
        let machine = Arc::new(machine);
        let joined = matches!(beginning, ReplicaCreationKind::Late);
        let group = match beginning {
            ReplicaCreationKind::Empty(origin) => {
                self.groups.start_group(id, machine, Some(origin)).await
            }
            ReplicaCreationKind::Split(origin) => {
                self.groups.start_seeded_group(id, machine, origin).await
            }
            ReplicaCreationKind::Late => self.groups.start_group(id, machine, None).await,
        };
        let group = group?;
        let mut leadership = group.watch_leadership();
        let wakeup = self.wakeups.work.clone();
        let replica = PartitionReplica::new(number, partition, group, joined);
        self.replicas.insert(replica);
        // Wake the background tasks as soon as this replica leads: a new table is ACTIVE only after its leaders have reported.
        tokio::spawn(async move {
            if leadership
                .wait_for(|now| now.leader.is_some())
                .await
                .is_ok_and(|now| now.own)
            {
                wakeup.notify_one();
            }
        });
        Ok(())
    }

    /// Starts the replica of the new (right) partition, after this node has applied a partition split.
    pub(super) async fn start_right_half(&self, done: AppliedSplit) {
        let Some(left) = self.replicas.get(done.left) else {
            return;
        };
        let started = async {
            let Some(partition) = self.store.partition(PartitionId(done.right.0))? else {
                return Ok(());
            };
            // The split's new partition may already be starting on this node because of its catalog record. That path then decides
            // its initial state.
            let id = done.right.record_id();
            let record = self.catalog.view().read::<PartitionRecord>(&id)?;
            if self.replicas.get(done.right).is_some() || record.is_some() {
                return Ok(());
            }
            let successor = self.replicas.take_successor(done.right);
            let leader = left.group.leadership().leader;
            let origin = InitialVoters {
                voters: done.voters,
                preferred_leader: successor.or(leader).unwrap_or(0),
                has_served: false,
            };
            let beginning = ReplicaCreationKind::Split(origin);
            self.launch(done.right, partition, beginning).await
        };
        let started: Result<(), ReplicaReconcileError> = started.await;
        if let Err(e) = started {
            tracing::warn!(partition = %done.right, error = %e, "the right half of a split does not start");
        }
    }
}

/// Creates one of a partition's initial replicas. It may receive Raft log entries or a snapshot from before a split, so it starts
/// with the partition's original hash range.
fn create_founder(
    store: &NodePartitionStore,
    id: PartitionId,
    present: PartitionSpec,
    record: &PartitionRecord,
) -> Result<Partition, StoreError> {
    let mut first = present.clone();
    first.range.last = record.began_with.unwrap_or(record.range).last;
    match store.create(id, first) {
        // Older releases could create a split's new partition first, which then overlaps its parent's original hash range. The
        // parent will get a snapshot, so it can start with its current range.
        Err(StoreError::Overlap) if record.split_off.is_some() => store.create(id, present),
        created => created,
    }
}

/// How a partition's replicas were created, which determines where its log starts.
enum ReplicaCreationKind {
    /// All of the partition's replicas were created together, and start empty.
    Empty(InitialVoters),
    /// The replicas were created with the state from a split or a bulk load.
    Split(InitialVoters),
    /// This replica starts after the others, and is empty until it gets their state. It was either placed on this node later, or
    /// belongs to a split that this node never applied. The latter happens when the parent partition came as a snapshot.
    Late,
}

impl ReplicaCreationKind {
    fn of(
        record: &PartitionRecord,
        partition: &Partition,
        origin: InitialVoters,
    ) -> ReplicaCreationKind {
        match record.split_off {
            None => ReplicaCreationKind::Empty(origin),
            // A generation above 0 means that the data came from a split or a bulk load. A replica created empty on this node has
            // generation 0 until it gets a snapshot.
            Some(_) if partition.source().generation > 0 => ReplicaCreationKind::Split(origin),
            Some(_) => ReplicaCreationKind::Late,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use quorate_dynamo_lang::{KeySchema, ScalarType};
    use quorate_dynamo_store::{PartitionOwnerKind, StoredTableId};

    use super::*;
    use crate::model::{HashRange, IndexNumber, TableNumber};

    fn spec(first: u64, last: u64) -> PartitionSpec {
        PartitionSpec {
            table: StoredTableId(1),
            range: quorate_dynamo_store::HashRange { first, last },
            schema: KeySchema {
                hash: vec![(String::from("pk"), ScalarType::S)],
                range: Vec::new(),
            },
            local_indexes: Vec::new(),
            global_indexes: Vec::new(),
            ttl_attribute: None,
            kind: PartitionOwnerKind::Base,
        }
    }

    fn left_half(split_off: Option<PartitionNumber>) -> PartitionRecord {
        PartitionRecord {
            table_name: String::from("t"),
            table: TableNumber(1),
            index: IndexNumber::TABLE,
            range: HashRange { first: 0, last: 4 },
            began_with: Some(HashRange { first: 0, last: 9 }),
            split_off,
            preferred: "us-east-1a-1".parse().unwrap(),
            replicas: Vec::new(),
            state: PartitionState::Serving,
            successors: Vec::new(),
            stored_under: None,
            backfilled: BTreeSet::new(),
            homes: BTreeMap::new(),
            founders: Vec::new(),
            joined: BTreeSet::new(),
            moving: None,
        }
    }

    #[test]
    fn only_a_founder_that_gets_a_snapshot_starts_after_its_right_half() {
        let parent = Some(PartitionNumber(1));
        for (split_off, has_right_half, last) in [
            (None, false, Some(9)),
            (parent, false, Some(9)),
            (None, true, None),
            (parent, true, Some(4)),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let store = NodePartitionStore::open(folder.path()).unwrap();
            if has_right_half {
                store.create(PartitionId(3), spec(5, 9)).unwrap();
            }
            let left = create_founder(&store, PartitionId(2), spec(0, 4), &left_half(split_off));
            assert_eq!(left.ok().map(|left| left.spec().range.last), last);
        }
    }
}
