//! Faults injected into regions, and concurrent changes of the table's replicas.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_base::RegionName;
use quorate_dynamo_global::{
    PartitionLeaderHandle, RegionalMembershipEntry, ReplicaLifecycle, ReplicaMembershipMap,
    TableMembership,
};
use quorate_dynamo_store::{ApplyOutcome, PartitionId, PartitionRaftLogEntry, RegionalReplicaId};

use crate::replica::SimulatedRegionReplica;
use crate::simulated_environment::{ConsistencyMode, Simulation};

const FAULT_MS_MAX: u64 = 3_000;

/// Injects one random fault, and heals it afterwards.
pub(crate) async fn inject_fault(world: Arc<Simulation>) {
    let all: Vec<_> = world
        .state()
        .replicas
        .values()
        .filter(|replica| replica.exists())
        .cloned()
        .collect();
    let one = world.pick(&all);
    let other = world.pick(&all);
    let seat = world.pick(&one.seats());
    match world.below(8) {
        0 | 1 => {
            world.state().cuts.insert((one.id, other.id));
            world.pause(FAULT_MS_MAX).await;
            world.state().cuts.remove(&(one.id, other.id));
        }
        2 => {
            world.state().down.insert(one.id);
            world.pause(FAULT_MS_MAX).await;
            for seat in one.seats() {
                seat.log.term.fetch_add(1, Ordering::Relaxed);
            }
            world.state().down.remove(&one.id);
        }
        3 => one
            .ahead_ms
            .store(world.below(world.skew_ms + 1), Ordering::Relaxed),
        4 => {
            let range = seat.partition().spec().range;
            let right = PartitionId(world.number());
            let split = PartitionRaftLogEntry::Split {
                at: range.first.midpoint(range.last),
                right,
                right_items: 0,
                right_bytes: 0,
            };
            assert_eq!(seat.apply(&split.encode()), ApplyOutcome::Applied);
            one.host(
                world
                    .store
                    .partition(right)
                    .expect("the store works")
                    .expect("the split has made it"),
            );
        }
        _ => {
            seat.log.term.fetch_add(1, Ordering::Relaxed);
            // Occasionally rebuild the partition's next leader from a snapshot. It is kept rare because it costs real fsyncs.
            if world.should_inject_fault(20) {
                let mut bytes = Vec::new();
                let mark = seat
                    .partition()
                    .write_snapshot(&mut bytes)
                    .expect("the store works");
                seat.partition()
                    .read_snapshot(&mut &bytes[..], &mark)
                    .expect("the snapshot is whole");
            }
        }
    }
}

fn member(state: ReplicaLifecycle) -> RegionalMembershipEntry {
    // Any region name will do: the protocol identifies replicas by member id.
    RegionalMembershipEntry::new(
        "us-east-1".parse::<RegionName>().expect("it is a name"),
        state,
    )
}

/// Adds and removes the global table's replicas until the fault phase ends. Returns a replica that remains a member.
pub(crate) async fn churn_replicas(
    world: Arc<Simulation>,
    mut home: Arc<SimulatedRegionReplica>,
    mode: ConsistencyMode,
) -> Arc<SimulatedRegionReplica> {
    world.pause(2_000).await;
    let members = ReplicaMembershipMap::from([(home.id, member(ReplicaLifecycle::Active))]);
    let mut first = TableMembership {
        own: home.id,
        is_strong: mode == ConsistencyMode::Strong,
        members,
    };
    for _ in 0..if first.is_strong { 2 } else { 1 } {
        first.members.insert(
            RegionalReplicaId(world.number()),
            member(ReplicaLifecycle::Creating),
        );
    }
    home.set_group(Some(first));
    let every_ms = world.pick(&[4_000, 20_000]);
    loop {
        world.pause(every_ms).await;
        let Some(mut group) = home.record().group.filter(|_| !world.state().is_calm) else {
            return home;
        };
        if group.is_changing() {
            continue;
        }
        let peers = Vec::from_iter(group.peers());
        let peer = world.pick(&peers);
        match (mode, peers.len(), world.below(12)) {
            (_, _, 0) => peers.iter().for_each(|peer| group.delete(*peer)),
            (ConsistencyMode::Eventual, 1, 1..=6) => drop(group.members.insert(
                RegionalReplicaId(world.number()),
                member(ReplicaLifecycle::Creating),
            )),
            (ConsistencyMode::Eventual, 2, 1..=3) => group.delete(peer),
            (ConsistencyMode::Eventual, 2, 4..=6) => {
                world.state().given_up.insert(peer);
                group.advance(peer, ReplicaLifecycle::Gone);
            }
            (ConsistencyMode::Eventual, 2, 7) => {
                // One replica leaves but keeps its table, while another joins at the same time.
                world.state().given_up.insert(peer);
                group.advance(peer, ReplicaLifecycle::Leaving);
                group.members.insert(
                    RegionalReplicaId(world.number()),
                    member(ReplicaLifecycle::Creating),
                );
            }
            _ => {
                // A change of the global table's replicas may start in any region that has learned of the previous change.
                let agrees = |other: &Arc<SimulatedRegionReplica>| {
                    other
                        .record()
                        .group
                        .is_some_and(|known| known.members == group.members)
                };
                home = world.replica(peer).filter(agrees).unwrap_or(home);
                continue;
            }
        }
        home.set_group(Some(group));
    }
}
