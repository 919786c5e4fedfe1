//! Runs one seed: a period with faults and user requests, then a quiet period in which the cluster must recover.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{CatalogError, PlannedCatalogChange};
use quorate_rds::clusters::fixture::NOW;
use quorate_rds::clusters::model::{
    CapacityInHalfAcus, Cluster, ClusterStatus, MemberDeletionIntent, QueuedClusterOperation,
    QueuedMemberOperation, SERVERLESS_CLASS, ServerlessScaling,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{DesiredInstanceState, InstanceStatus};

use super::super::region::{REPLACE_AFTER_MS, TestRegion, desire, new_cluster, node};
use super::agent::{SimulatedAgent, address_of};
use super::storage::{GuaranteeViolation, InjectedBug, SimulatedVolume};
use crate::decide::member::{ObservedEngineState, ObservedMountState};

const NODES: [&str; 4] = ["a-1", "a-2", "b-1", "c-1"];
const TICK_MS: u64 = 250;
const FAULTY_TICKS: u64 = 150;
const CALM_TICKS_MAX: u64 = 100;

struct ClusterSimulation {
    chance: ChaCha8Rng,
    region: TestRegion,
    storage: SimulatedVolume,
    agents: Vec<SimulatedAgent>,
    /// The nodes whose processes were killed. Other absent nodes still run, but the catalog's leader does not hear from them.
    dead: BTreeSet<NodeId>,
    /// A controller's transaction that is planned but not yet committed.
    plan: Option<PlannedCatalogChange>,
    is_calm: bool,
    broken: Option<InjectedBug>,
}

pub(super) async fn run_seed(
    seed: u64,
    broken: Option<InjectedBug>,
) -> Result<SimulatedVolume, GuaranteeViolation> {
    let mut chance = ChaCha8Rng::seed_from_u64(seed);
    let mut cluster = new_cluster(chance.random_range(1..=3));
    if chance.random() {
        cluster.settings.scaling = Some(ServerlessScaling {
            min: CapacityInHalfAcus(0),
            max: CapacityInHalfAcus(2),
            pause_after_s: 300,
        });
        for member in cluster.members.values_mut() {
            (member.class, member.promotion_tier) =
                (SERVERLESS_CLASS.into(), chance.random_range(1..=2));
        }
    }
    let mut world = ClusterSimulation {
        region: TestRegion::new(&cluster).await,
        chance,
        storage: SimulatedVolume::default(),
        agents: Vec::new(),
        dead: BTreeSet::new(),
        plan: None,
        is_calm: false,
        broken,
    };
    for _ in 0..FAULTY_TICKS {
        world.tick().await?;
        world.fault();
        world.order().await;
    }
    world.is_calm = true;
    world.heal();
    for _ in 0..CALM_TICKS_MAX {
        let rows = world.storage.rows;
        world.tick().await?;
        if world.is_right(rows).await {
            return Ok(world.storage);
        }
    }
    Err(GuaranteeViolation::Stuck(format!("{:?}", world.agents)))
}

impl ClusterSimulation {
    fn mostly(&mut self) -> bool {
        self.is_calm || self.chance.random_ratio(3, 4)
    }

    async fn tick(&mut self) -> Result<(), GuaranteeViolation> {
        self.region.now = Some(UnixMillis(self.region.now.unwrap_or(NOW).0 + TICK_MS));
        self.connect().await;
        if self.mostly() {
            self.control().await;
        }
        let cluster = self.region.cluster().await.record;
        for (id, member) in &cluster.members {
            if let Some(node) = &member.node
                && !self
                    .agents
                    .iter()
                    .any(|agent| agent.id == *id && agent.node == *node)
            {
                self.agents
                    .push(SimulatedAgent::new(id, node, &cluster, self.broken));
            }
        }
        for index in 0..self.agents.len() {
            self.drive(index, &cluster).await?;
        }
        let endpoint = self.region.endpoint("rds-cluster:c").unwrap();
        let opener = self
            .storage
            .opened
            .get(&endpoint.epoch)
            .map(|id| address_of(id));
        if endpoint
            .targets
            .iter()
            .any(|target| Some(*target) != opener)
        {
            return Err(GuaranteeViolation::Misled);
        }
        Ok(())
    }

    /// Simulates a client that connects to a random member and resumes it: sometimes during faults, always afterwards.
    async fn connect(&mut self) {
        self.region.is_idle = !self.is_calm;
        let endpoint = format!("rds:m{}", self.chance.random_range(1..=3));
        if (self.is_calm || self.chance.random_ratio(1, 5))
            && let Some(record) = record_changes::resumed_for_endpoint(
                "c",
                &self.region.cluster().await.record,
                &endpoint,
            )
        {
            self.region
                .change(|cluster| cluster.clone_from(&record))
                .await;
        }
    }

    async fn control(&mut self) {
        if self.plan.is_none() {
            self.plan = self.region.plan().await;
        }
        if self.mostly()
            && let Some(plan) = self.plan.take()
        {
            let committed = self.region.catalog.commit(plan.txn).await;
            assert!(
                matches!(committed, Ok(_) | Err(CatalogError::Conflict { .. })),
                "{committed:?}"
            );
        }
    }

    async fn drive(&mut self, index: usize, cluster: &Cluster) -> Result<(), GuaranteeViolation> {
        let [hears, polls, works, is_lucky] = [(); 4].map(|()| self.mostly());
        let agent = &mut self.agents[index];
        if self.dead.contains(&agent.node) {
            return Ok(());
        }
        let is_heard = !self.region.away.contains_key(&agent.node);
        if hears && is_heard {
            agent.view.clone_from(cluster);
        }
        if polls {
            agent.step(&self.region, &mut self.storage, is_lucky).await;
        }
        if works {
            agent.work(&mut self.storage, self.dead.len() < 2)?;
        }
        if is_heard && agent.is_placed_in(cluster) {
            self.region.gave_up.remove(&agent.id);
            self.region
                .gave_up
                .extend(agent.gave_up.map(|epoch| (agent.id.clone(), epoch)));
        }
        Ok(())
    }

    fn heal(&mut self) {
        self.dead.clear();
        self.region.away.clear();
    }

    fn fault(&mut self) {
        let hit = node(NODES[self.chance.random_range(0..NODES.len())]);
        let away_for = Duration::from_millis(self.chance.random_range(0..REPLACE_AFTER_MS * 3 / 2));
        let agents = self.agents.iter_mut().filter(|agent| agent.node == hit);
        match self.chance.random_range(0..50) {
            0 => agents.for_each(SimulatedAgent::crash_engine),
            1 => agents
                .filter(|agent| agent.mount != ObservedMountState::None)
                .for_each(|agent| agent.mount = ObservedMountState::Ended),
            // The node's host is replaced, which loses its disk, before the catalog's leader notices.
            2 => agents.for_each(|agent| {
                agent.opened = None;
                agent.kill();
            }),
            3 => {
                agents.for_each(SimulatedAgent::kill);
                self.dead.insert(hit.clone());
                self.region.away.insert(hit, away_for);
            }
            4 | 5 => drop(self.region.away.insert(hit, away_for)),
            6..=9 => self.heal(),
            _ => {}
        }
    }

    async fn order(&mut self) {
        if !self.chance.random_ratio(1, 10) {
            return;
        }
        let kind = self.chance.random_range(0..8);
        let id = format!("m{}", self.chance.random_range(1..=3));
        let order =
            |cluster: &mut Cluster| match (cluster.status, cluster.members.get_mut(&id), kind) {
                (ClusterStatus::Stopped, ..) => desire(
                    cluster,
                    DesiredInstanceState::Running,
                    ClusterStatus::Starting,
                    InstanceStatus::Starting,
                ),
                (ClusterStatus::Available, _, 0) => desire(
                    cluster,
                    DesiredInstanceState::Stopped,
                    ClusterStatus::Stopping,
                    InstanceStatus::Stopping,
                ),
                (ClusterStatus::Available, None, _) => cluster
                    .members
                    .extend(new_cluster(3).members.remove_entry(&id)),
                (ClusterStatus::Available, Some(member), 1) => {
                    (member.desired, member.status) =
                        (MemberDeletionIntent::Deleted, InstanceStatus::Deleting)
                }
                (ClusterStatus::Available, Some(member), 2 | 3) => {
                    member.order = Some(QueuedMemberOperation::Reboot)
                }
                (ClusterStatus::Available, ..) => {
                    cluster.order = Some(QueuedClusterOperation::Failover {
                        to: Some(id.clone()),
                    });
                    cluster.status = ClusterStatus::FailingOver;
                }
                _ => {}
            };
        self.region.change(order).await;
    }

    /// Whether the simulated cluster has recovered: exactly the desired engines run, and a running cluster has accepted a write
    /// since `rows_before`.
    async fn is_right(&self, rows_before: u64) -> bool {
        let cluster = self.region.cluster().await.record;
        let runs = cluster.desired == DesiredInstanceState::Running;
        let is_as_wanted = |agent: &SimulatedAgent| {
            (agent.engine != ObservedEngineState::Down) == (runs && agent.is_placed_in(&cluster))
        };
        let is_visible = match cluster.status {
            ClusterStatus::Stopped => true,
            ClusterStatus::Available => cluster.members.values().all(|member| {
                cluster.runs(member)
                    && member.pause.is_none()
                    && member.status == InstanceStatus::Available
                    && self.storage.rows > rows_before
            }),
            _ => false,
        };
        is_visible && self.agents.iter().all(is_as_wanted)
    }
}
