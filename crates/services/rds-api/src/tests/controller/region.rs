//! The region of a walk: the real API and controller, and a model agent for each member.

use std::collections::BTreeMap;

use quorate_base::NodeId;
use quorate_control::{StoredRecord, Txn};
use quorate_rds::controller::{plan_instance, plan_orphans};
use quorate_rds::model::{Instance, Snapshot, SnapshotStatus};

use super::model_agent::{ModelAgent, ModelAgentInputs, SimulatedAgentFailureFlags};
use super::poll_alive;
use crate::tests::fixture::ApiFixture as Api;

/// No change needs as many rounds.
const ROUNDS_MAX: usize = 200;

pub(super) struct TestRegion {
    api: Api,
    /// By resource id and node.
    agents: BTreeMap<(String, NodeId), ModelAgent>,
    /// How far the controller's clock is ahead.
    skipped_ms: u64,
    pub(super) obstacles: SimulatedAgentFailureFlags,
    /// A line for all that has happened.
    pub(super) story: Vec<String>,
}

impl TestRegion {
    pub(super) async fn new() -> TestRegion {
        TestRegion {
            api: Api::new().await,
            agents: BTreeMap::new(),
            skipped_ms: 0,
            obstacles: SimulatedAgentFailureFlags::default(),
            story: Vec::new(),
        }
    }

    pub(super) fn instances(&self) -> Vec<StoredRecord<Instance>> {
        self.api.catalog.view().list().unwrap()
    }

    pub(super) fn open_snapshots(&self) -> Vec<StoredRecord<Snapshot>> {
        let mut all: Vec<StoredRecord<Snapshot>> = self.api.catalog.view().list().unwrap();
        all.retain(|it| it.record.status == SnapshotStatus::Creating);
        all
    }

    /// How many members have begun with an empty database.
    pub(super) fn empty_starts(&self) -> usize {
        let agents = self.agents.values();
        agents.filter(|agent| agent.has_made_empty_data).count()
    }

    /// Whether the API accepts this call.
    pub(super) async fn call(&mut self, call: &str) -> bool {
        let (code, answer) = self.api.call_in("us-east-1", call).await;
        assert!(code < 500, "{call}: {answer:?}");
        let outcome = answer.text("Error/Message").unwrap_or("accepted");
        self.story.push(format!("{call}: {outcome}"));
        code == 200
    }

    pub(super) fn crash(&mut self, choice: usize) {
        let count = self.agents.len().max(1);
        if let Some(((_, node), agent)) = self.agents.iter_mut().nth(choice % count) {
            agent.crash();
            self.story.push(format!("an engine on {node} crashes"));
        }
    }

    /// Gives the controller and each agent one turn. Returns whether anything has changed.
    pub(super) async fn round(&mut self) -> bool {
        let before = (self.api.catalog.view().revision(), self.agents.clone());
        for id in self.instances().into_iter().map(|it| it.id) {
            self.control(&id).await;
        }
        for plan in plan_orphans(&poll_alive(&self.api)) {
            self.api.catalog.commit(plan.txn).await.unwrap();
        }
        for stored in self.instances() {
            for node in stored.record.topology.members.keys() {
                self.pass(&stored.id, node).await;
            }
        }
        before != (self.api.catalog.view().revision(), self.agents.clone())
    }

    pub(super) async fn settle(&mut self) -> Result<(), String> {
        // An automated snapshot is named by its minute, so a second one waits for the next.
        self.skipped_ms += 60_000;
        for _ in 0..ROUNDS_MAX {
            if !self.round().await {
                return Ok(());
            }
        }
        Err(String::from("it never comes to rest"))
    }

    async fn control(&mut self, id: &str) {
        let mut world = poll_alive(&self.api);
        world.now.0 += self.skipped_ms;
        let stored = world.instances.get(id);
        if let Some(plan) = stored.and_then(|stored| plan_instance(&world, stored)) {
            self.api.catalog.commit(plan.txn).await.unwrap();
            self.story.push(format!("  {}", plan.what));
        }
    }

    async fn pass(&mut self, id: &str, node: &NodeId) {
        let view = self.api.catalog.view();
        let stored: StoredRecord<Instance> = view.read(id).unwrap().unwrap();
        let mut record = stored.record.clone();
        let source = record.source.as_ref();
        let source = source.and_then(|id| view.read::<Instance>(id).unwrap());
        let key = |node: &NodeId| (stored.record.resource_id.clone(), node.clone());
        let streams = |(node, _)| {
            let agent = self.agents.get(&key(node));
            agent.is_some_and(|agent| agent.streams_from(&record, node))
        };
        let mut snapshots = self.open_snapshots().into_iter();
        let snapshot = snapshots.find(|it| it.record.instance_resource_id == record.resource_id);
        let around = ModelAgentInputs {
            node,
            source: source.as_ref().map(|source| &source.record),
            does_standby_stream: record.topology.standby().is_some_and(streams),
            has_open_snapshot: snapshot.is_some(),
            obstacles: self.obstacles,
        };
        let agent = self.agents.entry(key(node)).or_default();
        let txn = match agent.pass(&mut record, &around).zip(snapshot) {
            Some((status, open)) => {
                let ended = Snapshot {
                    status,
                    ..open.record.clone()
                };
                Txn::new().replace(&open, &ended)
            }
            None if record != stored.record => Txn::new().replace(&stored, &record),
            None => return,
        };
        self.api.catalog.commit(txn).await.unwrap();
    }
}
