//! A simulated node from one start to its next crash: its Raft host, its item store, and the replicas that run on it.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_consensus::{
    GroupId, InitialVoters, MultiRaftHost, SimulatedRaftNetwork, SimulatedRpcFuture,
    VoterNodeAddress,
};
use quorate_dynamo_lang::Item;
use quorate_dynamo_store::{Partition, PartitionId, PartitionSplitPoint, WriteOp};
use quorate_dynamodb::host::AppliedSplit;
use quorate_dynamodb::host::simulation_replica::{
    SimulatedReplicaError, SimulatedWriteOutcome, SimulationReplica, machine,
};
use quorate_dynamodb::model::PartitionNumber;
use quorate_region::transport::RpcError;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::catalog::{PartitionPlacement, SimulatedCatalog, spec};
use crate::crashable_item_store::{CrashableItemStoreHandle, DivergenceCheckingMachine};
use crate::injected_bugs::InjectedBugs;
use crate::invariants::{InvariantViolation, ObservedRaftHistory};
use crate::shared_state::{SimulationHandle, node_id, voter};

/// Interval for polling the catalog.
const POLL_EVERY: Duration = Duration::from_millis(120);
/// The timeout for a Raft membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(6);

/// A request from a client or the controller.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum NodeRequest {
    Get(u64, Item),
    Write(u64, Box<WriteOp>),
    Plan(u64),
    /// Splits a partition. Holds the hash position to split at, the size of the right half, and that half's partition number.
    Split(u64, (u64, u64, u64), u64),
    Change(u64, BTreeSet<usize>),
    Elect(u64),
}

/// A simulated node's response to a client or the controller.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum NodeResponse {
    Item(Option<Item>),
    Written,
    ConditionFailed(Option<Item>),
    Plan(Option<(u64, u64, u64)>),
    Done,
    NotDone(String),
    Unknown(String),
}

impl From<SimulatedReplicaError> for NodeResponse {
    fn from(refused: SimulatedReplicaError) -> NodeResponse {
        match refused {
            SimulatedReplicaError::NotLeader => {
                NodeResponse::NotDone(String::from("another leads"))
            }
            SimulatedReplicaError::Elsewhere => NodeResponse::NotDone(String::from("elsewhere")),
            SimulatedReplicaError::Unavailable(why) => NodeResponse::NotDone(why),
            SimulatedReplicaError::Unknown(why) => NodeResponse::Unknown(why),
        }
    }
}

/// A host's connection to the simulated network.
pub(crate) struct SimulatedNetworkLink {
    pub(crate) node: usize,
    pub(crate) stage: SimulationHandle,
}

impl SimulatedRaftNetwork for SimulatedNetworkLink {
    fn carry(
        &self,
        to: &VoterNodeAddress,
        method: &'static str,
        question: Vec<u8>,
    ) -> SimulatedRpcFuture {
        let name = to.node.clone();
        let index = (0..crate::shared_state::OUTSIDE).find(|index| node_id(*index) == name);
        let waiting = index.map(|to| self.stage.ask(self.node, to, method, question));
        Box::pin(async move {
            let gone = || RpcError::NoAnswer {
                node: name.clone(),
                why: String::from("the connection is gone"),
            };
            match waiting {
                Some(waiting) => waiting.await.unwrap_or_else(|_| Err(gone())),
                None => Err(gone()),
            }
        })
    }
}

/// A simulated node's process, from one start to its next crash.
pub(crate) struct NodeProcess {
    pub(crate) node: usize,
    pub(crate) incarnation: u32,
    pub(crate) groups: Arc<MultiRaftHost>,
    pub(crate) items: Arc<CrashableItemStoreHandle>,
    pub(crate) stage: SimulationHandle,
    pub(crate) catalog: Arc<Mutex<SimulatedCatalog>>,
    pub(crate) observed: Arc<Mutex<ObservedRaftHistory>>,
    pub(crate) rules: InjectedBugs,
    pub(crate) replicas: Mutex<BTreeMap<u64, SimulationReplica>>,
    pub(crate) splits: mpsc::UnboundedSender<AppliedSplit>,
}

enum ReplicaCreationCause {
    Empty(InitialVoters),
    Split(InitialVoters),
    Late,
}

impl NodeProcess {
    fn catalog(&self) -> MutexGuard<'_, SimulatedCatalog> {
        self.catalog.lock().expect("no holder panics")
    }

    pub(crate) fn replica(&self, number: u64) -> Option<SimulationReplica> {
        let replicas = self.replicas.lock().expect("no holder panics");
        replicas.get(&number).cloned()
    }

    pub(crate) fn replicas(&self) -> Vec<(u64, SimulationReplica)> {
        let replicas = self.replicas.lock().expect("no holder panics");
        replicas.iter().map(|(n, r)| (*n, r.clone())).collect()
    }

    /// Reconciles this node's replicas with the catalog, as `PartitionHost::run` does.
    pub(crate) async fn run(self: Arc<Self>, mut done: mpsc::UnboundedReceiver<AppliedSplit>) {
        loop {
            self.poll().await;
            tokio::select! {
                biased;
                Some(done) = done.recv() => self.start_right_half(done).await,
                () = tokio::time::sleep(POLL_EVERY) => {}
            }
        }
    }

    /// Reports to the simulation when this node's Raft host stops by itself.
    pub(crate) async fn watch(self: Arc<Self>) {
        let why = self.groups.stopped().await;
        let mut scene = self.stage.scene();
        scene.note(format!("{}: the host has stopped: {why}", self.node));
        scene.stopped.insert((self.node, self.incarnation));
    }

    /// Keeps renewing the leases of the partitions that this node leads, so that the checker can detect overlapping leases.
    pub(crate) async fn hold_leases(self: Arc<Self>) {
        loop {
            tokio::time::sleep(Duration::from_millis(130)).await;
            for (_, replica) in self.replicas() {
                if replica.group().leadership().own {
                    let group = replica.group().clone();
                    tokio::spawn(async move {
                        // The result is ignored: the simulation checks the replicas' leases directly.
                        let _ = group.read_permit(Duration::from_millis(600)).await;
                    });
                }
            }
        }
    }

    async fn poll(&self) {
        let mut placements: Vec<(u64, PartitionPlacement)> = Vec::new();
        for (number, placement) in &self.catalog().partitions {
            if placement.placed.contains(&self.node) {
                placements.push((*number, placement.clone()));
            }
        }
        for (number, placement) in placements {
            if self.replica(number).is_none()
                && let Err(why) = self.start(number, &placement).await
                && self.groups_are_healthy()
            {
                let why = format!("{}: partition {number}: {why}", self.node);
                self.stage
                    .scene()
                    .breach(InvariantViolation::NotStarted(why));
            }
        }
        let running: BTreeSet<u64> = self.replicas().into_iter().map(|(n, _)| n).collect();
        let stored = self.items.store.partitions().into_iter().map(|id| id.0);
        let here: BTreeSet<u64> = stored.chain(running).collect();
        for number in here {
            let placed = self.catalog().places(number, self.node);
            if !placed {
                self.remove(number).await;
            }
        }
    }

    fn groups_are_healthy(&self) -> bool {
        let scene = self.stage.scene();
        !scene.stopped.contains(&(self.node, self.incarnation))
    }

    async fn start(&self, number: u64, placement: &PartitionPlacement) -> Result<(), String> {
        let id = PartitionId(number);
        if let Some(left) = placement.split_off
            && self.replica(left).is_none()
            && self.catalog().places(left, self.node)
        {
            // After a split, the right half's content is unknown until the left half's replica is running.
            return Ok(());
        }
        let left = placement.split_off.and_then(|left| self.replica(left));
        let waits_for_split = left.is_some_and(|left| {
            let range = left.partition().spec().range;
            range.contains(placement.range.first)
        });
        let known = self.items.store.partition(id).map_err(|e| e.to_string())?;
        let partition = match known {
            Some(partition) => partition,
            None if waits_for_split => return Ok(()),
            None => {
                let mut range = placement.range;
                range.last = placement.began_with_last;
                match self.items.store.create(id, spec(range)) {
                    Ok(partition) => partition,
                    // Retry later: another partition on this node still has the hash range, and is about to give it up.
                    Err(quorate_dynamo_store::StoreError::Overlap) => return Ok(()),
                    Err(e) => return Err(e.to_string()),
                }
            }
        };
        let origin = InitialVoters {
            voters: placement.first_voters.iter().map(|n| voter(*n)).collect(),
            preferred_leader: voter(placement.preferred).id(),
            has_served: false,
        };
        let beginning = match (placement.founders.contains(&self.node), placement.split_off) {
            (false, _) => ReplicaCreationCause::Late,
            (true, None) => ReplicaCreationCause::Empty(origin),
            (true, Some(_)) if partition.source().generation > 0 => {
                ReplicaCreationCause::Split(origin)
            }
            (true, Some(_)) => ReplicaCreationCause::Late,
        };
        self.launch(number, partition, beginning).await
    }

    async fn start_right_half(&self, done: AppliedSplit) {
        let left = done.left.0;
        let right = done.right.0;
        // All replicas of the new partition must start with the voters as of the split. These do not change between the split's
        // decision and its catalog record.
        let voters = {
            let catalog = self.catalog();
            let born = catalog.partitions.get(&right).map(|p| &p.first_voters);
            let parent = || catalog.partitions.get(&left).map(|p| &p.voters);
            born.or_else(parent).cloned()
        };
        let (Some(left), Some(voters)) = (self.replica(left), voters) else {
            return;
        };
        let found = self.items.store.partition(PartitionId(right));
        let Ok(Some(partition)) = found else { return };
        let placed = self.catalog().places(right, self.node);
        if self.replica(right).is_some() || !voters.contains(&self.node) || !placed {
            return;
        }
        let origin = InitialVoters {
            voters: voters.iter().map(|n| voter(*n)).collect(),
            preferred_leader: left.group().leadership().leader.unwrap_or(0),
            has_served: false,
        };
        if let Err(why) = self
            .launch(right, partition, ReplicaCreationCause::Split(origin))
            .await
        {
            self.stage.note(format!("{}: {right}: {why}", self.node));
        }
    }

    async fn launch(
        &self,
        number: u64,
        partition: Partition,
        beginning: ReplicaCreationCause,
    ) -> Result<(), String> {
        let inner = machine(
            partition.clone(),
            self.items.store.clone(),
            self.splits.clone(),
        );
        let watched = Arc::new(DivergenceCheckingMachine {
            machine: inner,
            partition: number,
            node: self.node,
            items: self.items.clone(),
            stage: self.stage.clone(),
            observed: self.observed.clone(),
            rules: self.rules,
        });
        let id = GroupId(number);
        let how = match &beginning {
            ReplicaCreationCause::Empty(_) => "empty",
            ReplicaCreationCause::Split(_) => "split off",
            ReplicaCreationCause::Late => "late",
        };
        let group = match beginning {
            ReplicaCreationCause::Empty(origin) => {
                self.groups.start_group(id, watched, Some(origin)).await
            }
            ReplicaCreationCause::Split(origin) => {
                self.groups.start_seeded_group(id, watched, origin).await
            }
            ReplicaCreationCause::Late => self.groups.start_group(id, watched, None).await,
        };
        let group = group.map_err(|e| e.to_string())?;
        let applied = group.applied_index();
        self.stage.note(format!(
            "{}: partition {number} runs ({how}, at {applied})",
            self.node
        ));
        let replica = SimulationReplica::new(PartitionNumber(number), partition, group);
        let mut replicas = self.replicas.lock().expect("no holder panics");
        replicas.insert(number, replica);
        Ok(())
    }

    async fn remove(&self, number: u64) {
        self.stage
            .note(format!("{}: partition {number} is removed", self.node));
        self.replicas
            .lock()
            .expect("no holder panics")
            .remove(&number);
        if self.groups.remove_group(GroupId(number)).await.is_ok() {
            let removed = self.items.store.remove(PartitionId(number));
            if let Err(e) = removed {
                self.stage.note(format!("{}: {e}", self.node));
            }
            self.items.forget(number);
        }
    }

    /// Handles a request from a simulated client or the controller.
    pub(crate) async fn serve(&self, question: &[u8]) -> Result<Vec<u8>, String> {
        let ask: NodeRequest = postcard::from_bytes(question).map_err(|e| e.to_string())?;
        let said = self.answer(ask).await;
        postcard::to_vec(&said).map_err(|e| e.to_string())
    }

    async fn answer(&self, ask: NodeRequest) -> NodeResponse {
        let (NodeRequest::Get(number, _)
        | NodeRequest::Write(number, _)
        | NodeRequest::Plan(number)
        | NodeRequest::Split(number, ..)
        | NodeRequest::Change(number, _)
        | NodeRequest::Elect(number)) = &ask;
        let Some(replica) = self.replica(*number) else {
            return NodeResponse::NotDone(String::from("it is not here"));
        };
        match ask {
            NodeRequest::Get(_, key) => self.get(&replica, key).await,
            NodeRequest::Write(_, write) => match replica.write(*write).await {
                Ok(SimulatedWriteOutcome::Done) => NodeResponse::Written,
                Ok(SimulatedWriteOutcome::ConditionFailed(old)) => {
                    NodeResponse::ConditionFailed(old)
                }
                Err(refused) => refused.into(),
            },
            NodeRequest::Plan(_) => match replica.plan_split().await {
                Ok(plan) => NodeResponse::Plan(plan.map(|p| (p.at, p.right_items, p.right_bytes))),
                Err(refused) => refused.into(),
            },
            NodeRequest::Split(_, (at, right_items, right_bytes), right) => {
                let plan = PartitionSplitPoint {
                    at,
                    right_items,
                    right_bytes,
                };
                match replica.split(plan, PartitionNumber(right)).await {
                    Ok(()) => NodeResponse::Done,
                    Err(refused) => refused.into(),
                }
            }
            NodeRequest::Change(_, voters) => {
                let voters = voters.into_iter().map(voter).collect();
                match replica.group().change_voters(voters, CHANGE_TIMEOUT).await {
                    Ok(()) => NodeResponse::Done,
                    Err(e) => NodeResponse::Unknown(e.to_string()),
                }
            }
            NodeRequest::Elect(_) => match replica.group().elect(Duration::from_secs(2)).await {
                Ok(()) => NodeResponse::Done,
                Err(e) => NodeResponse::Unknown(e.to_string()),
            },
        }
    }

    async fn get(&self, replica: &SimulationReplica, key: Item) -> NodeResponse {
        if self.rules.reads_without_permit {
            if !replica.group().leadership().own {
                return NodeResponse::NotDone(String::from("another leads"));
            }
            return match replica.partition().get(&key) {
                Ok(item) => NodeResponse::Item(item),
                Err(e) => NodeResponse::NotDone(e.to_string()),
            };
        }
        match replica.get(key).await {
            Ok(item) => NodeResponse::Item(item),
            Err(refused) => refused.into(),
        }
    }
}
