//! Random interleavings of faults, requests, decisions and agents. Checks invariants at each step, and recovery at the end.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use quorate_base::{Epoch, NodeId, UnixMillis};
use quorate_rds::clusters::fixture::address;
use quorate_rds::clusters::model::{
    Cluster, ClusterStatus, MemberDeletionIntent, QueuedClusterOperation,
};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{DesiredInstanceState, InstanceStatus};

use super::region::{TestRegion, desire, new_cluster, node};

const NODES: [&str; 4] = ["a-1", "a-2", "b-1", "c-1"];
const MEMBERS: [&str; 3] = ["m1", "m2", "m3"];
/// The most rounds of controller and agent steps that a random test run may need to settle.
const ENDINGS_MAX: usize = 16;

#[derive(Debug, Clone)]
enum RandomWalkAction {
    Decide,
    Agent(usize),
    Lose(usize),
    Return(usize),
    GiveUp,
    Failover(usize),
    Stop,
    Start,
    Delete(usize),
    Add(usize),
}

fn act() -> impl Strategy<Value = RandomWalkAction> {
    prop_oneof![
        8 => Just(RandomWalkAction::Decide),
        8 => (0..MEMBERS.len()).prop_map(RandomWalkAction::Agent),
        2 => (0..NODES.len()).prop_map(RandomWalkAction::Lose),
        2 => (0..NODES.len()).prop_map(RandomWalkAction::Return),
        2 => Just(RandomWalkAction::GiveUp),
        1 => (0..MEMBERS.len()).prop_map(RandomWalkAction::Failover),
        1 => Just(RandomWalkAction::Stop),
        2 => Just(RandomWalkAction::Start),
        1 => (0..MEMBERS.len()).prop_map(RandomWalkAction::Delete),
        1 => (0..MEMBERS.len()).prop_map(RandomWalkAction::Add),
    ]
}

/// The state of one randomized test of the Aurora controller: a simulated region, and its history so far.
struct RandomWalkState {
    region: TestRegion,
    /// The member and node that mounted the volume at each epoch.
    mounted: BTreeMap<Epoch, (String, NodeId)>,
    epoch: Epoch,
}

impl RandomWalkState {
    async fn act(&mut self, act: &RandomWalkAction) {
        let cluster = self.region.cluster().await.record;
        match act {
            RandomWalkAction::Decide => {
                self.region.step().await;
            }
            RandomWalkAction::Agent(n) => self.agent(MEMBERS[*n]).await,
            RandomWalkAction::Lose(n) => {
                self.region.lose(NODES[*n], 0);
                // A lost node's lease expires, which stops its engine. A writer never remounts the volume at the same epoch, so it
                // reports that it has given up that epoch.
                let lost = node(NODES[*n]);
                let writer = cluster.writer_member().and_then(|m| m.node.as_ref());
                if writer == Some(&lost) {
                    self.give_up(&cluster);
                }
            }
            RandomWalkAction::Return(n) => {
                self.region.away.remove(&node(NODES[*n]));
            }
            RandomWalkAction::GiveUp => self.give_up(&cluster),
            RandomWalkAction::Failover(n) if cluster.status == ClusterStatus::Available => {
                let to = Some(MEMBERS[*n].to_owned());
                let order = Some(QueuedClusterOperation::Failover { to });
                self.region
                    .change(|cluster| {
                        cluster.order = order;
                        cluster.status = ClusterStatus::FailingOver;
                    })
                    .await;
            }
            RandomWalkAction::Stop if cluster.status == ClusterStatus::Available => {
                self.order(
                    DesiredInstanceState::Stopped,
                    ClusterStatus::Stopping,
                    InstanceStatus::Stopping,
                )
                .await;
            }
            RandomWalkAction::Start if cluster.status == ClusterStatus::Stopped => {
                self.order(
                    DesiredInstanceState::Running,
                    ClusterStatus::Starting,
                    InstanceStatus::Starting,
                )
                .await;
            }
            RandomWalkAction::Delete(n) if cluster.desired == DesiredInstanceState::Running => {
                let delete = |cluster: &mut Cluster| {
                    if let Some(member) = cluster.members.get_mut(MEMBERS[*n]) {
                        member.desired = MemberDeletionIntent::Deleted;
                        member.status = InstanceStatus::Deleting;
                    }
                };
                self.region.change(delete).await;
            }
            RandomWalkAction::Add(n) if cluster.desired == DesiredInstanceState::Running => {
                let id = MEMBERS[*n];
                let added = new_cluster(3).members.remove(id).unwrap();
                let add = |cluster: &mut Cluster| {
                    cluster.members.entry(id.to_owned()).or_insert(added);
                };
                self.region.change(add).await;
            }
            _ => {}
        }
        self.check().await;
    }

    fn give_up(&mut self, cluster: &Cluster) {
        if let Some(writer) = &cluster.writer
            && self.mounted.contains_key(&cluster.epoch)
        {
            self.region.gave_up.insert(writer.clone(), cluster.epoch);
        }
    }

    async fn order(
        &self,
        desired: DesiredInstanceState,
        status: ClusterStatus,
        of_members: InstanceStatus,
    ) {
        let change = |cluster: &mut Cluster| desire(cluster, desired, status, of_members);
        self.region.change(change).await;
    }

    async fn agent(&mut self, id: &str) {
        let stored = self.region.cluster().await;
        let Some(member) = stored.record.members.get(id) else {
            return;
        };
        let Some(record) = self.region.agent_acts(&stored.record, id, member) else {
            return;
        };
        if record.is_serving() && !stored.record.is_serving() {
            let place = (id.to_owned(), member.node.clone().unwrap());
            let before = self.mounted.insert(record.epoch, place);
            assert_eq!(before, None, "a second mount at epoch {}", record.epoch);
        }
        let txn = record_changes::change(&stored, &record);
        self.region.catalog.commit(txn).await.unwrap();
    }

    async fn check(&mut self) {
        let cluster = self.region.cluster().await.record;
        assert!(cluster.epoch >= self.epoch, "the epoch fell");
        self.epoch = cluster.epoch;
        let endpoint = self.region.endpoint("rds-cluster:c").unwrap();
        assert_eq!(endpoint.epoch, cluster.epoch);
        if let Some(target) = endpoint.targets.first() {
            let writer = cluster.writer.as_ref().expect("somebody serves");
            assert_eq!(*target, address(writer[1..].parse().unwrap()));
            assert!(cluster.is_serving());
        }
        let expected: BTreeSet<String> = record_changes::endpoints("c", &cluster)
            .into_keys()
            .collect();
        let members = MEMBERS.map(record_changes::member_endpoint_id);
        for id in members.iter().filter(|id| !expected.contains(*id)) {
            assert_eq!(self.region.endpoint(id), None, "left behind");
        }
    }

    /// Ends a randomized test: brings all nodes back, and checks that every DB instance that should run eventually does.
    async fn end(mut self) {
        self.region.away.clear();
        for _ in 0..ENDINGS_MAX {
            self.region.decide().await;
            for member in MEMBERS {
                self.agent(member).await;
            }
            let waits = |cluster: &mut Cluster| {
                if let Some(failover) = &mut cluster.failover {
                    failover.started_at = UnixMillis(0);
                }
            };
            self.region.change(waits).await;
        }
        self.check().await;
        let cluster = self.region.cluster().await.record;
        match cluster.desired {
            DesiredInstanceState::Stopped => assert_eq!(cluster.status, ClusterStatus::Stopped),
            _ => assert_eq!(cluster.status, ClusterStatus::Available),
        }
        let members = || cluster.members.values();
        assert!(members().all(|m| m.desired == MemberDeletionIntent::Running));
        if cluster.desired == DesiredInstanceState::Running && !cluster.members.is_empty() {
            assert!(cluster.is_serving() && members().all(|m| cluster.runs(m)));
            assert!(members().all(|m| m.status == InstanceStatus::Available));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn each_epoch_has_one_mount_and_every_walk_ends_well(
        acts in proptest::collection::vec(act(), 0..80),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let mut walk = RandomWalkState {
                region: TestRegion::running(3).await,
                mounted: BTreeMap::from([(Epoch::FIRST, ("m1".into(), node("a-1")))]),
                epoch: Epoch::FIRST,
            };
            for act in &acts {
                walk.act(act).await;
            }
            walk.end().await;
        });
    }
}
