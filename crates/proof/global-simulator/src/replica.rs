//! One region's simulated replica of a global table: its catalog record, its partitions, and the tasks that a node would run for
//! them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::Notify;

use quorate_dynamo_global::{
    self as protocol, GossipIo, GossipPollResult, OutboundReplicationProgress, PartitionRouter,
    PeerRegionReply, ReplicaLifecycle, ReplicaMembershipMap, ReplicationError,
    ReplicationProgressPrerequisites, ReplicationRequest, SendProgressByPeer, TableMembership,
    TombstonePurgeGossipState,
};
use quorate_dynamo_lang::{KeySchema, ScalarType};
use quorate_dynamo_store::{
    HashRange, HybridTime, Partition, PartitionId, PartitionOwnerKind, PartitionSpec,
    RegionalReplicaId, StoredTableId,
};

use crate::client::KEY;
use crate::partition_leader::{PartitionLog, SimulatedPartitionLeader};
use crate::simulated_environment::{InjectedBug, Simulation, held};
use crate::stream_checks;

#[derive(Clone)]
pub(crate) struct ReplicaCatalogRecord {
    revision: u64,
    /// The global table's membership; none while the table exists only in this region.
    pub(crate) group: Option<TableMembership>,
    pub(crate) serves: bool,
}

pub(crate) struct SimulatedRegionReplica {
    this: Weak<SimulatedRegionReplica>,
    pub(crate) world: Arc<Simulation>,
    pub(crate) id: RegionalReplicaId,
    pub(crate) ahead_ms: AtomicU64,
    record: Mutex<ReplicaCatalogRecord>,
    logs: Mutex<Vec<Arc<PartitionLog>>>,
}

impl SimulatedRegionReplica {
    pub(crate) fn start(
        world: &Arc<Simulation>,
        id: RegionalReplicaId,
        group: Option<TableMembership>,
    ) -> Arc<SimulatedRegionReplica> {
        let replica = Arc::new_cyclic(|this| SimulatedRegionReplica {
            this: this.clone(),
            world: world.clone(),
            id,
            ahead_ms: AtomicU64::new(world.pick(&[0, world.skew_ms])),
            record: Mutex::new(ReplicaCatalogRecord {
                revision: 1,
                serves: group.is_none(),
                group,
            }),
            logs: Mutex::default(),
        });
        let spec = PartitionSpec {
            table: StoredTableId(id.0),
            range: HashRange::ALL,
            schema: KeySchema::of((KEY, ScalarType::S), None),
            local_indexes: Vec::new(),
            global_indexes: Vec::new(),
            ttl_attribute: None,
            kind: PartitionOwnerKind::Base,
        };
        replica.host(
            world
                .store
                .create(PartitionId(world.number()), spec)
                .expect("the store works"),
        );
        stream_checks::open(&replica.seat_at(0));
        world.state().replicas.insert(id, replica.clone());
        tokio::spawn(replica.clone().make_rounds());
        replica
    }

    pub(crate) fn host(self: &Arc<Self>, partition: Partition) {
        let log = Arc::new(PartitionLog {
            partition,
            term: AtomicU64::new(1),
            applied: Notify::new(),
        });
        held(&self.logs).push(log.clone());
        let planner = self.clone();
        let planned = log.clone();
        let sender = self.clone();
        // Spawn the partition's two replication tasks: one applies the configuration, and one sends writes. Both ignore errors from
        // injected faults, and resume from the partition's state, as on a real node.
        tokio::spawn(async move {
            while planner.exists() {
                let word = planner.word();
                planner.world.pause(500).await;
                let _ =
                    protocol::apply_plan(&planner.seat(&planned), word.revision, &word.plan).await;
            }
        });
        tokio::spawn(async move {
            while sender.exists() {
                let _ = protocol::replicate_and_purge(
                    &sender.seat(&log),
                    &SendProgressByPeer::default(),
                )
                .await;
                sender.world.pause(200).await;
            }
        });
    }

    async fn make_rounds(self: Arc<Self>) {
        let mut rounds = TombstonePurgeGossipState::default();
        while self.exists() {
            if rounds.next(&*self).await.is_err() && !self.is_up() {
                rounds = TombstonePurgeGossipState::default();
            }
            self.world.pause(600).await;
        }
    }

    pub(crate) fn exists(&self) -> bool {
        let record = held(&self.record);
        record.serves || record.group.is_some()
    }

    pub(crate) fn is_up(&self) -> bool {
        !self.world.state().down.contains(&self.id) && self.exists()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.world.elapsed_us() / 1_000 + self.ahead_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn record(&self) -> ReplicaCatalogRecord {
        held(&self.record).clone()
    }

    pub(crate) fn set_group(&self, group: Option<TableMembership>) {
        let mut record = held(&self.record);
        if let Some(here) = group.as_ref().map(TableMembership::here) {
            record.serves =
                !here.deletes && (record.serves || here.state == ReplicaLifecycle::Active);
        }
        record.revision += 1;
        record.group = group;
    }

    fn word(&self) -> ReplicationProgressPrerequisites {
        let ReplicaCatalogRecord {
            revision, group, ..
        } = self.record();
        ReplicationProgressPrerequisites {
            revision,
            plan: group.map(|group| group.plan()).unwrap_or_default(),
            ..ReplicationProgressPrerequisites::default()
        }
    }

    fn seat(&self, log: &Arc<PartitionLog>) -> SimulatedPartitionLeader {
        SimulatedPartitionLeader {
            replica: self.this.upgrade().expect("it is in use"),
            log: log.clone(),
            term: log.term.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn seats(&self) -> Vec<SimulatedPartitionLeader> {
        held(&self.logs).iter().map(|log| self.seat(log)).collect()
    }

    pub(crate) fn seat_at(&self, position: u64) -> SimulatedPartitionLeader {
        self.seats()
            .into_iter()
            .find(|seat| seat.log.partition.spec().range.contains(position))
            .expect("partitions leave no gap")
    }
}

impl PartitionRouter for SimulatedRegionReplica {
    fn partition_at(&self, position: u64) -> Option<PartitionId> {
        (!self.world.should_inject_fault(10)).then(|| self.seat_at(position).log.partition.id())
    }

    async fn answer_at(
        &self,
        position: u64,
        from: RegionalReplicaId,
        ask: ReplicationRequest,
    ) -> Result<PeerRegionReply, ReplicationError> {
        protocol::answer(&self.seat_at(position), from, ask).await
    }

    async fn standing_at(
        &self,
        position: u64,
        word: &ReplicationProgressPrerequisites,
    ) -> Result<(OutboundReplicationProgress, u64), ReplicationError> {
        let seat = self.seat_at(position);
        self.world.pause(10).await;
        protocol::partition_progress(&seat, position, word).await
    }
}

impl GossipIo for SimulatedRegionReplica {
    async fn merge(
        &self,
        members: &ReplicaMembershipMap,
    ) -> Result<TableMembership, ReplicationError> {
        self.world.pause(10).await;
        let mut group = self
            .record()
            .group
            .filter(|_| self.is_up())
            .ok_or_else(|| ReplicationError::unavailable("no record"))?;
        group.merge(members);
        self.set_group(Some(group.clone()));
        Ok(group)
    }

    async fn visit(
        &self,
        peer: RegionalReplicaId,
        group: &TableMembership,
    ) -> Result<GossipPollResult, ReplicationError> {
        let world = self.world.clone();
        let reported = TableMembership {
            own: peer,
            ..group.clone()
        };
        let work = move || async move {
            let create = || {
                (reported.here().state == ReplicaLifecycle::Creating)
                    .then(|| SimulatedRegionReplica::start(&world, peer, Some(reported.clone())))
            };
            let Some(there) = world
                .replica(peer)
                .or_else(create)
                .filter(|there| there.record().group.is_some())
            else {
                return Ok(GossipPollResult::Absent);
            };
            let known = there.merge(&reported.members).await?;
            Ok(GossipPollResult::Present(
                known.members,
                there
                    .settle(HybridTime::default(), HybridTime::default())
                    .await
                    .ok(),
            ))
        };
        self.world.call(self.id, peer, work).await
    }

    async fn settle(
        &self,
        clock: HybridTime,
        horizon: HybridTime,
    ) -> Result<OutboundReplicationProgress, ReplicationError> {
        let horizon = if self.world.flaw == Some(InjectedBug::MarkDroppedEarly)
            && horizon > HybridTime::default()
        {
            clock.next()
        } else {
            horizon
        };
        protocol::table_progress(
            self,
            &ReplicationProgressPrerequisites {
                clock,
                horizon,
                ..self.word()
            },
        )
        .await
    }

    async fn depart(&self, group: &TableMembership) -> Result<(), ReplicationError> {
        if self.record().group.as_ref() == Some(group) {
            self.set_group(None);
        }
        Ok(())
    }
}
