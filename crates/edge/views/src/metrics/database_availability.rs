//! Metrics of each DB instance, cluster and cache as a whole: whether it accepts writes, and how many of its copies are ready.

use quorate_control::{CatalogError, StoredRecord, View};
use quorate_elasticache::model::{Cache, CacheApiResourceKind};
use quorate_rds::model::KmsKeyLock;
use quorate_rds::model::{Instance, cluster_named};
use quorate_volume::protocol::WRITE_QUORUM;

use crate::status::{
    ClusterStatus, ClusterVolumeStatus, MemberStatusRow, PAUSED, RegionStatus, SegmentHealthState,
};

/// The API statuses in which a DB instance, cluster or cache is not expected to run.
const AT_REST: [&str; 9] = [
    KmsKeyLock::RECOVERABLE,
    KmsKeyLock::FINAL,
    "creating",
    "create-failed",
    "restore-failed",
    "stopping",
    "stopped",
    "starting",
    "deleting",
];

/// A DB instance, cluster or cache with the status of its members, for the metrics page.
pub struct ResourceMemberHealth {
    /// The resource's kind: `db-instance`, `db-cluster` or `cache`.
    pub kind: &'static str,
    /// The identifier of the DB instance, cluster or cache.
    pub id: String,
    /// The status of the DB instance, cluster or cache, as its AWS API reports it.
    pub status: String,
    /// The status of each of the resource's copies: primaries, standbys and replicas.
    pub members: Vec<MemberStatusRow>,
    /// Whether the catalog has a writer in service; none for a resource that has no writer by design.
    is_serving: Option<bool>,
    volume: Option<ClusterVolumeStatus>,
}

impl ResourceMemberHealth {
    /// Lists a region's DB instances, clusters and caches.
    pub fn all(
        region: &RegionStatus,
        view: &View,
    ) -> Result<Vec<ResourceMemberHealth>, CatalogError> {
        let instances = view.list::<Instance>()?;
        let caches = view.list::<Cache>()?;
        let alone = instances.iter().filter(|i| cluster_named(&i.id).is_none());
        Ok(alone
            .map(|instance| of_instance(region, instance))
            .chain(region.clusters.iter().map(|c| of_cluster(region, c)))
            .chain(caches.iter().map(|cache| of_cache(region, cache)))
            .collect())
    }

    pub(super) fn is_at_rest(&self) -> bool {
        is_at_rest(&self.status) || self.writers().any(|writer| writer.state == PAUSED)
    }

    /// The resource's primaries: one, or one for each shard of a cache.
    pub fn writers(&self) -> impl Iterator<Item = &MemberStatusRow> {
        let members = self.members.iter();
        members.filter(|member| matches!(member.role, "primary" | "writer"))
    }

    /// Whether the resource accepts writes, according to the catalog and the nodes. No test write is made.
    pub fn takes_writes(&self) -> Option<bool> {
        let leads =
            |m: &MemberStatusRow| matches!(m.engine.as_deref(), Some("leading" | "writing"));
        let mut groups = self.volume.iter().flat_map(|volume| &volume.groups);
        let has_quorum = groups.all(|group| {
            let there = group
                .segments
                .iter()
                .filter(|s| s.health != SegmentHealthState::Away);
            there.count() >= WRITE_QUORUM
        });
        let has_writers = self.writers().next().is_some() && self.writers().all(leads);
        Some(self.is_serving? && has_writers && has_quorum && self.status != "storage-full")
    }

    /// The number of the resource's copies: its members, plus the segments of its volume.
    pub fn copies(&self) -> usize {
        let segments = self.volume.as_ref().map_or(0, |v| v.segments().count());
        self.members.len() + segments
    }

    /// The number of the resource's copies that are ready: its ready members, plus the healthy segments of its volume.
    pub fn copies_ready(&self) -> usize {
        let segments = self
            .volume
            .as_ref()
            .map_or(0, |v| v.count(SegmentHealthState::Sound));
        self.members.iter().filter(|m| is_ready(m)).count() + segments
    }
}

pub(super) fn is_at_rest(status: &str) -> bool {
    AT_REST.contains(&status)
}

/// Whether a member could take over at once; none for a writer, and for a read replica of RDS, which never takes over.
pub(super) fn is_in_sync(member: &MemberStatusRow) -> Option<bool> {
    let takes_over = matches!(member.role, "standby" | "reader")
        || (member.role, member.kind) == ("replica", "cache-node");
    (takes_over && member.state != PAUSED).then(|| member.in_sync && runs(member))
}

fn runs(member: &MemberStatusRow) -> bool {
    let engine = member.engine.as_deref();
    matches!(
        engine,
        Some("leading" | "following" | "writing" | "reading")
    )
}

fn is_ready(member: &MemberStatusRow) -> bool {
    member.state == PAUSED || is_in_sync(member).unwrap_or_else(|| runs(member))
}

fn rows(region: &RegionStatus, is_own: impl Fn(&MemberStatusRow) -> bool) -> Vec<MemberStatusRow> {
    let own = region.resources.iter().filter(|row| is_own(row));
    own.cloned().collect()
}

fn of_instance(
    region: &RegionStatus,
    StoredRecord { id, record, .. }: &StoredRecord<Instance>,
) -> ResourceMemberHealth {
    let is_serving = record.topology.is_serving();
    ResourceMemberHealth {
        kind: "db-instance",
        id: id.clone(),
        status: record.status.to_string(),
        members: rows(region, |row| row.kind == "db-instance" && row.id == *id),
        is_serving: record.source.is_none().then_some(is_serving),
        volume: None,
    }
}

fn of_cluster(region: &RegionStatus, cluster: &ClusterStatus) -> ResourceMemberHealth {
    let ids = || cluster.writer.iter().chain(&cluster.readers);
    let is_own = |row: &MemberStatusRow| row.kind != "cache-node" && ids().any(|id| *id == row.id);
    let volume = region.volumes.iter().find(|v| v.cluster == cluster.id);
    ResourceMemberHealth {
        kind: "db-cluster",
        id: cluster.id.clone(),
        status: cluster.status.clone(),
        members: rows(region, is_own),
        is_serving: ids().next().map(|_| cluster.serving),
        volume: volume.cloned(),
    }
}

fn of_cache(
    region: &RegionStatus,
    StoredRecord { id, record, .. }: &StoredRecord<Cache>,
) -> ResourceMemberHealth {
    // Match members by endpoint, since an id prefix could also match another cache's members.
    let is_own = |row: &MemberStatusRow| {
        let shards = record.topology.shards.values();
        let mut endpoints = shards.flat_map(|s| s.members.values()).map(|m| &m.endpoint);
        let at = (row.endpoint_host, row.endpoint_port);
        row.kind == "cache-node" && endpoints.any(|e| (e.host, e.port) == at)
    };
    ResourceMemberHealth {
        kind: "cache",
        id: id.clone(),
        status: record.status.of_group().to_owned(),
        members: rows(region, is_own),
        is_serving: (record.kind != CacheApiResourceKind::Memcached).then_some(true),
        volume: None,
    }
}
