//! A region of four nodes, two of them in zone a.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::{Epoch, NodeId, UnixMillis};
use quorate_control::{
    Catalog, Endpoint, NodeRoster, NodeSessionStatus, NodeSessions, PlannedCatalogChange,
    StoredRecord, Txn,
};
use quorate_rds::clusters::fixture;
use quorate_rds::clusters::model::{
    AuroraEngineState, AuroraMemberReport, Cluster, ClusterMember, ClusterStatus,
    MemberDeletionIntent, ProtectionGroup, SegmentHealth, SegmentReport, VolumeRecord,
    VolumeReport, VolumeWriterReport,
};
use quorate_rds::clusters::record_changes::{self, MemberAgentAtEpoch};
use quorate_rds::controller::ControllerConfig;
use quorate_rds::decide::storage::StorageAutoscalingTiming;
use quorate_rds::events::RegionAccount;
use quorate_rds::model::{
    DesiredInstanceState, Event, HostEngineList, InstalledEngineVersion, InstanceMemberLifecycle,
    InstanceStatus,
};
use quorate_volume::protocol::{GroupIndex, Lsn, VolumeEpoch};

use crate::controller::backup::{plan_backup, plan_backup_removal};
use crate::controller::cluster::plan_cluster;
use crate::controller::snapshot::plan_snapshot;
use crate::controller::volume::plan_volume;
use crate::controller::{AuroraControllerConfig, AuroraPlanningSnapshot};

pub(super) const REPLACE_AFTER_MS: u64 = 60_000;
/// How long a node has been silent when its session expires.
const SESSION_MS: u64 = 2_000;
const NODES: [&str; 4] = [
    "us-east-1a-1",
    "us-east-1a-2",
    "us-east-1b-1",
    "us-east-1c-1",
];

/// A test region, with the faults that are injected into it.
pub(super) struct TestRegion {
    pub(super) catalog: Catalog,
    /// Nodes without a session, and since when.
    pub(super) away: BTreeMap<NodeId, Duration>,
    /// The nodes that are silent but still have a session, each with the duration; none if the catalog's leader has never heard
    /// from it.
    pub(super) silent: BTreeMap<NodeId, Option<u64>>,
    /// The members whose engine has exited and will not restart at that epoch, each with the epoch.
    pub(super) gave_up: BTreeMap<String, Epoch>,
    /// Whether the test's Aurora members report that they have long had no client.
    pub(super) is_idle: bool,
    /// The fault that every member's agent reports.
    pub(super) detail: Option<String>,
    /// The copy numbers of protection group 0's replacement segments that have not caught up yet.
    pub(super) filling: BTreeSet<u32>,
    /// Whether the test region makes automated backups of its Aurora clusters.
    pub(super) backs_up: bool,
    /// Time between two trial restores; 0: there are none.
    pub(super) trial_every_ms: u64,
    /// The simulated time; none to use the real clock.
    pub(super) now: Option<UnixMillis>,
}

pub(super) fn node(name: &str) -> NodeId {
    format!("us-east-1{name}").parse().unwrap()
}

/// A cluster as the API writes it, with members that are not yet placed on nodes.
pub(super) fn new_cluster(members: u16) -> Cluster {
    let mut cluster = fixture::cluster(members);
    cluster.status = ClusterStatus::Creating;
    cluster.epoch = Epoch::FIRST;
    cluster.writer = None;
    cluster.serving = None;
    cluster.created = false;
    cluster.credentials_applied = None;
    for member in cluster.members.values_mut() {
        member.status = InstanceStatus::Creating;
        member.node = None;
        member.state = InstanceMemberLifecycle::Placed;
        member.address = None;
        member.following = None;
    }
    cluster
}

/// Stops or starts a cluster, as the API does.
pub(super) fn desire(
    cluster: &mut Cluster,
    desired: DesiredInstanceState,
    status: ClusterStatus,
    of_members: InstanceStatus,
) {
    cluster.desired = desired;
    cluster.status = status;
    let members = cluster.members.values_mut();
    for member in members.filter(|m| m.desired == MemberDeletionIntent::Running) {
        member.status = of_members;
    }
}

impl TestRegion {
    pub(super) async fn new(cluster: &Cluster) -> TestRegion {
        let catalog = Catalog::in_memory();
        let host = HostEngineList {
            engines: vec![InstalledEngineVersion {
                engine: "postgres".into(),
                version: "15.18".into(),
            }],
            volumes_refused: None,
            knows_serverless: true,
            knows_migrations: true,
            knows_switchovers: true,
            reads_packs: true,
            prepares_snapshots: true,
            describes_engines: true,
            missing_libraries: std::collections::BTreeMap::new(),
            without_tokens: std::collections::BTreeMap::new(),
            without_aurora_tables: std::collections::BTreeMap::new(),
        };
        let txn = record_changes::insertion(Txn::new(), "c", cluster);
        let txn = NODES.iter().fold(txn, |txn, node| txn.put(node, &host));
        catalog.commit(txn).await.unwrap();
        TestRegion {
            catalog,
            away: BTreeMap::new(),
            silent: BTreeMap::new(),
            gave_up: BTreeMap::new(),
            is_idle: false,
            detail: None,
            filling: BTreeSet::new(),
            backs_up: false,
            trial_every_ms: 0,
            now: None,
        }
    }

    /// A region whose cluster is running.
    pub(super) async fn running(members: u16) -> TestRegion {
        let region = TestRegion::new(&new_cluster(members)).await;
        region.settle().await;
        let cluster = region.cluster().await.record;
        assert_eq!(cluster.status, ClusterStatus::Available);
        assert!(members == 0 || cluster.is_serving());
        region
    }

    pub(super) async fn cluster(&self) -> StoredRecord<Cluster> {
        let clusters: Vec<StoredRecord<Cluster>> = self.catalog.view().list().unwrap();
        clusters.into_iter().next().unwrap()
    }

    pub(super) async fn volume(&self) -> StoredRecord<VolumeRecord> {
        let volume = self.catalog.read("cluster-TEST").await.unwrap();
        volume.unwrap()
    }

    pub(super) async fn change(&self, change: impl FnOnce(&mut Cluster)) {
        let stored = self.cluster().await;
        let mut record = stored.record.clone();
        change(&mut record);
        let txn = record_changes::change(&stored, &record);
        self.catalog.commit(txn).await.unwrap();
    }

    pub(super) fn lose(&mut self, name: &str, ago_ms: u64) {
        self.away.insert(node(name), Duration::from_millis(ago_ms));
    }

    pub(super) fn endpoint(&self, id: &str) -> Option<Endpoint> {
        let stored: Option<StoredRecord<Endpoint>> = self.catalog.view().read(id).unwrap();
        stored.map(|stored| stored.record)
    }

    pub(super) fn events(&self) -> Vec<String> {
        let events: Vec<StoredRecord<Event>> = self.catalog.view().list().unwrap();
        events.into_iter().map(|e| e.record.message).collect()
    }

    fn sessions(&self, cluster: &Cluster, volume: Option<&VolumeRecord>) -> NodeSessions {
        let session = |name: &&str| {
            let node: NodeId = name.parse().unwrap();
            let mut observed = BTreeMap::new();
            for (id, member) in &cluster.members {
                if member.node.as_ref() == Some(&node) {
                    let report = self.report(cluster, id);
                    let key = AuroraMemberReport::key(&member.resource_id);
                    observed.insert(key, serde_json::to_vec(&report).unwrap().into());
                }
            }
            if let Some(volume) = volume {
                let report = self.volume_report(cluster, volume, &node);
                let key = VolumeReport::key(&cluster.resource_id);
                observed.insert(key, serde_json::to_vec(&report).unwrap().into());
            }
            NodeSessionStatus {
                alive: !self.away.contains_key(&node),
                ended_ms: None,
                silent_ms: self.silent_ms(&node),
                node,
                observed,
            }
        };
        NodeSessions {
            leader: node("a-1"),
            term: 1,
            sessions: NODES.iter().map(session).collect(),
        }
    }

    fn silent_ms(&self, node: &NodeId) -> Option<u64> {
        if self.away.contains_key(node) {
            return Some(SESSION_MS);
        }
        self.silent.get(node).copied().unwrap_or(Some(0))
    }

    fn report(&self, cluster: &Cluster, id: &str) -> AuroraMemberReport {
        AuroraMemberReport {
            engine: AuroraEngineState::Reading,
            epoch: self.gave_up.get(id).copied().unwrap_or(cluster.epoch),
            gave_up: self.gave_up.contains_key(id),
            lag_ms: None,
            is_idle: self.is_idle,
            detail: self.detail.clone(),
        }
    }

    fn volume_report(
        &self,
        cluster: &Cluster,
        volume: &VolumeRecord,
        node: &NodeId,
    ) -> VolumeReport {
        let mut report = VolumeReport::default();
        if node.as_str().ends_with("b-1") {
            report.writer = Some(self.writer_report(cluster, volume));
        }
        for (index, group) in (0..).zip(&volume.groups) {
            let here = group.segments().into_iter().filter(|p| p.node == *node);
            report.segments.extend(here.map(|place| SegmentReport {
                log_only: false,
                group: GroupIndex(index),
                copy: place.copy,
                membership: group.epoch,
                scl: Lsn(1),
                bytes: 0,
                health: if self.filling.contains(&place.copy) {
                    SegmentHealth::Filling
                } else {
                    SegmentHealth::Sound
                },
                repair: None,
            }));
        }
        report
    }

    /// A fake report of the writer. It uses the current membership, and every replacement segment has caught up unless it is listed
    /// in `filling`.
    fn writer_report(&self, cluster: &Cluster, volume: &VolumeRecord) -> VolumeWriterReport {
        let is_filled = |group: &ProtectionGroup| {
            let incoming = group.replacement().map(|(incoming, _)| incoming.copy);
            incoming.is_some_and(|copy| !self.filling.contains(&copy))
        };
        let filled = (0..)
            .zip(&volume.groups)
            .filter(|(_, group)| is_filled(group));
        VolumeWriterReport {
            epoch: VolumeEpoch(cluster.epoch.0),
            vcl: Lsn(1),
            vdl: Lsn(1),
            filled: filled
                .map(|(index, group)| (GroupIndex(index), group.epoch))
                .collect(),
            last: Lsn(1),
            payload_bytes: 0,
            sent_bytes: 0,
            at_ms: 0,
        }
    }

    /// Commits the controller's next due change of the cluster or its volume, and returns its description.
    pub(super) async fn step(&self) -> Option<String> {
        let plan = self.plan().await?;
        self.catalog.commit(plan.txn).await.unwrap();
        Some(plan.what)
    }

    pub(super) async fn plan(&self) -> Option<PlannedCatalogChange> {
        let clusters: Vec<StoredRecord<Cluster>> = self.catalog.view().list().unwrap();
        let stored = clusters.into_iter().next()?;
        let volume: Option<StoredRecord<VolumeRecord>> =
            self.catalog.read(&stored.record.resource_id).await.unwrap();
        let sessions = self.sessions(&stored.record, volume.as_ref().map(|v| &v.record));
        let world = self.poll(sessions);
        let mut snapshots = world.snapshots.iter();
        plan_cluster(&world, &stored)
            .or_else(|| snapshots.find_map(|snapshot| plan_snapshot(&world, snapshot)))
            .or_else(|| plan_backup(&world, &stored))
            .or_else(|| volume.as_ref().and_then(|v| plan_volume(&world, v)))
    }

    /// Commits the controller's changes to the backups of deleted clusters, until none is due.
    pub(super) async fn decide_removals(&self) {
        loop {
            let sessions = NodeSessions {
                leader: node("a-1"),
                term: 1,
                sessions: Vec::new(),
            };
            let world = self.poll(sessions);
            let mut backups = world.backups.iter();
            match backups.find_map(|backup| plan_backup_removal(&world, backup)) {
                Some(plan) => drop(self.catalog.commit(plan.txn).await.unwrap()),
                None => return,
            }
        }
    }

    fn poll(&self, sessions: NodeSessions) -> AuroraPlanningSnapshot {
        let view = self.catalog.view();
        let roster = NodeRoster::new(view, sessions, self.away.clone()).unwrap();
        let config = ControllerConfig {
            backup_trial_every_ms: self.trial_every_ms,
            ..config()
        };
        let mut world =
            AuroraPlanningSnapshot::poll(view, roster, &config, &self.aurora()).unwrap();
        world.set_now(self.now.unwrap_or(world.now));
        world
    }

    fn aurora(&self) -> AuroraControllerConfig {
        AuroraControllerConfig {
            replace_after_ms: REPLACE_AFTER_MS,
            backs_up: self.backs_up,
            ..AuroraControllerConfig::default()
        }
    }

    /// Runs the controller until no change is due, without any agent acting.
    pub(super) async fn decide(&self) -> Vec<String> {
        let mut done = Vec::new();
        while let Some(what) = self.step().await {
            done.push(what);
            assert!(done.len() < 40, "never settles: {done:?}");
        }
        done
    }

    /// Runs the controller and the fake agents in turn until no change is due. Returns the descriptions of the controller's
    /// changes.
    pub(super) async fn settle(&self) -> Vec<String> {
        let mut done = self.decide().await;
        while self.agents_act().await {
            done.extend(self.decide().await);
            assert!(done.len() < 80, "never settles: {done:?}");
        }
        done
    }

    /// Lets the first agent with a pending catalog write commit it. False if there was none.
    async fn agents_act(&self) -> bool {
        let clusters: Vec<StoredRecord<Cluster>> = self.catalog.view().list().unwrap();
        let Some(stored) = clusters.into_iter().next() else {
            return false;
        };
        let cluster = &stored.record;
        let next = cluster
            .members
            .iter()
            .find_map(|(id, member)| self.agent_acts(cluster, id, member));
        let Some(record) = next.filter(|record| record != cluster) else {
            return false;
        };
        let txn = record_changes::change(&stored, &record);
        self.catalog.commit(txn).await.unwrap();
        true
    }

    /// The next write of a member's agent, if any.
    pub(super) fn agent_acts(
        &self,
        cluster: &Cluster,
        id: &str,
        member: &ClusterMember,
    ) -> Option<Cluster> {
        let node = member.node.as_ref()?;
        if self.away.contains_key(node) {
            return None;
        }
        let at = MemberAgentAtEpoch {
            member: id,
            node,
            epoch: cluster.epoch,
            now: fixture::NOW,
        };
        if member.desired == MemberDeletionIntent::Deleted {
            return record_changes::member_cleaned_up(cluster, id, node);
        }
        if cluster.desired != DesiredInstanceState::Running {
            return record_changes::member_stopped(cluster, &at);
        }
        if self.gave_up.get(id) == Some(&cluster.epoch) {
            return None;
        }
        let runs = cluster.runs(member) && (!cluster.is_writer(id) || cluster.is_serving());
        if runs {
            let fingerprint = cluster.settings.master_verifier.fingerprint();
            return record_changes::member_rebooted(cluster, &at)
                .or_else(|| record_changes::credentials_taken(cluster, &at, &fingerprint));
        }
        let address = fixture::address(id[1..].parse().unwrap());
        if cluster.is_writer(id) {
            record_changes::writer_serves(cluster, &at, address)
        } else if cluster.is_serving() || cluster.unwritable.is_some() {
            record_changes::reader_runs(cluster, &at, address)
        } else {
            None
        }
    }
}

fn config() -> ControllerConfig {
    ControllerConfig {
        owner: RegionAccount {
            region: "us-east-1".parse().unwrap(),
            account: quorate_base::AccountId::default(),
        },
        standby_replace_after_ms: REPLACE_AFTER_MS,
        backup_trial_every_ms: 0,
        storage_gib_bytes: 1 << 30,
        storage_growth: StorageAutoscalingTiming::default(),
    }
}
