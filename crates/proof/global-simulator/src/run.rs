//! Simulates a global table with one random seed: faults under load, then a fault-free period, then the checks.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use quorate_dynamo_global::PartitionLeaderHandle;
use quorate_dynamo_store::{
    GlobalReplicationState, NodePartitionStore, PageReadOptions, ReadIndexSelector,
    RegionalReplicaId, ScanPageRequest, StoreLimits,
};
use quorate_oracle::convergence::{
    ConvergenceVerdict, GlobalTableWrite, RegionItems, check_convergence,
};
use quorate_oracle::linearizability::{LinearizabilityVerdict, check_linearizability};

use crate::replica::SimulatedRegionReplica;
use crate::simulated_environment::{ConsistencyMode, InjectedBug, Simulation};
use crate::{client, faults, stream_checks};

const FAULTS: usize = 30;
const CLIENTS: u32 = 4;
/// The fault-free period at the end of a simulation: long enough for late messages, the last membership change, and the purge of
/// all tombstones.
const CALM: Duration = Duration::from_secs(25);

/// The result of simulating a global table with one random seed.
#[derive(Debug, PartialEq, Eq)]
pub struct SimulationReport {
    /// Whether all regions converged on the latest write of each key.
    pub convergence: ConvergenceVerdict,
    /// Whether the operation history of a strongly consistent table is linearizable.
    pub order: LinearizabilityVerdict,
    /// The writes to a strongly consistent table that some region's stream lacks, repeats or reorders.
    pub streams: Vec<String>,
    /// Descriptions of unfinished replication work or unpurged tombstones at the simulation's end.
    pub unfinished: Vec<String>,
    /// Writes rejected because of a concurrent write in another region.
    pub conflicts: usize,
    /// The number of replicas created, and the number still members at the end.
    pub replicas: (usize, usize),
}

impl SimulationReport {
    /// Whether all of the global table's guarantees held.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.convergence.is_kept()
            && self.order.is_kept()
            && self.streams.is_empty()
            && self.unfinished.is_empty()
    }
}

/// Simulates a global table with one random seed, optionally with an injected bug.
#[must_use]
pub fn run(seed: u64, mode: ConsistencyMode, flaw: Option<InjectedBug>) -> SimulationReport {
    let folder = tempfile::tempdir().expect("there is a folder for temporary files");
    let store = NodePartitionStore::open_with(
        folder.path(),
        &quorate_cipher::Cipher::ephemeral(),
        StoreLimits {
            shared_page_items: 5,
            ..StoreLimits::default()
        },
    )
    .expect("the store opens");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime starts");
    runtime.block_on(async {
        let world = Simulation::new(seed, store, flaw);
        let first = SimulatedRegionReplica::start(&world, RegionalReplicaId(world.number()), None);
        let owner = tokio::spawn(faults::churn_replicas(world.clone(), first, mode));
        let mut tasks: Vec<_> = (0..CLIENTS)
            .map(|number| tokio::spawn(client::work(world.clone(), mode, number)))
            .collect();
        for _ in 0..FAULTS {
            world.pause(1_600).await;
            tasks.push(tokio::spawn(faults::inject_fault(world.clone())));
        }
        world.state().is_calm = true;
        for task in tasks {
            task.await.expect("clients and faults do not panic");
        }
        sleep(CALM).await;
        verify(&world, &owner.await.expect("the owner does not panic"))
    })
}

fn verify(world: &Simulation, home: &Arc<SimulatedRegionReplica>) -> SimulationReport {
    // Take the state out, to break the reference cycle between the simulated world and its table replicas.
    let state = std::mem::take(&mut *world.state());
    let mut members = home
        .record()
        .group
        .map(|group| group.peers())
        .unwrap_or_default();
    members.insert(home.id);
    let mut unfinished = Vec::new();
    let mut regions = Vec::new();
    let mut streams = Vec::new();
    for (id, replica) in &state.replicas {
        // Skip the stream check if only one replica remains: it has the newest items, and waits for no other region.
        if members.len() > 1 && members.contains(id) {
            streams.extend(stream_checks::check(replica, &state.agreed));
        }
        if replica
            .record()
            .group
            .is_some_and(|group| group.is_changing() || !members.contains(id))
        {
            unfinished.push(format!("{id:?} knows {:?}", replica.record().group));
        }
        if members.contains(id) {
            regions.push(items_of(replica, &mut unfinished));
        }
    }
    let counted = |(member, write): (RegionalReplicaId, GlobalTableWrite)| GlobalTableWrite {
        end_us: write.end_us.filter(|_| !state.given_up.contains(&member)),
        ..write
    };
    let writes: Vec<GlobalTableWrite> = state.writes.into_iter().map(counted).collect();
    SimulationReport {
        convergence: check_convergence(&writes, &regions, (world.skew_ms + 1) * 1_000),
        order: check_linearizability(&state.operations),
        streams,
        unfinished,
        conflicts: state.conflicts,
        replicas: (state.replicas.len(), regions.len()),
    }
}

fn items_of(replica: &SimulatedRegionReplica, unfinished: &mut Vec<String>) -> RegionItems {
    let mut items = RegionItems::new();
    for seat in replica.seats() {
        let partition = seat.partition();
        let range = partition.spec().range;
        let sharing = partition.sharing();
        let page = partition.scan(&ScanPageRequest {
            index: ReadIndexSelector::Table,
            range,
            start: None,
            wanted: PageReadOptions::default(),
        });
        items.extend(
            page.expect("the store works")
                .decode()
                .expect("the store has items")
                .items
                .iter()
                .map(client::entry_of),
        );
        let left = partition
            .recent(&range.into())
            .expect("the store works")
            .found
            .len();
        // Ignore how far the tombstone purge lags behind its cutoff time (the horizon), which keeps advancing while any clock is
        // ahead.
        let mut swept = GlobalReplicationState::clone(&sharing);
        swept.swept = swept.horizon;
        if left > 0 || swept.has_waste() || sharing.needed() < sharing.next {
            unfinished.push(format!("{left} marks and votes are left with {sharing:?}"));
        }
    }
    items
}
