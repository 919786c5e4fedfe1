//! The status rows of caches: one for each member, and one for each node's Sentinels.

use quorate_base::NodeId;
use quorate_control::{NodeSessionStatus, StoredRecord};
use quorate_elasticache::model::{
    Cache, CacheApiResourceKind, HostSentinelsReport, MemberNumber, MemberReport,
    NodeSentinelAddresses, ReportedEngineState, Shard, ShardMember, ShardNumber, WATCH_KEY,
};

use super::region::{MemberStatusRow, NodeSentinelStatus, word};

/// The members of a cache.
pub(super) fn members<'a>(
    stored: &StoredRecord<Cache>,
    session: &impl Fn(&NodeId) -> Option<&'a NodeSessionStatus>,
) -> Vec<MemberStatusRow> {
    let mut rows = Vec::new();
    for (shard_number, shard) in &stored.record.topology.shards {
        let reports: Vec<(MemberNumber, &ShardMember, Option<MemberReport>)> = shard
            .members
            .iter()
            .map(|(number, member)| {
                let report = report(&stored.record, *shard_number, *number, member, session);
                (*number, member, report)
            })
            .collect();
        let written = reports
            .iter()
            .find(|(number, ..)| Some(*number) == shard.primary)
            .and_then(|(_, _, report)| Some(report.as_ref()?.offset));
        for (number, member, report) in &reports {
            let place = (*shard_number, *number);
            rows.push(row(stored, shard, place, member, report.as_ref(), written));
        }
    }
    rows
}

fn report<'a>(
    cache: &Cache,
    shard: ShardNumber,
    number: MemberNumber,
    member: &ShardMember,
    session: &impl Fn(&NodeId) -> Option<&'a NodeSessionStatus>,
) -> Option<MemberReport> {
    let session = session(member.node.as_ref()?).filter(|s| s.alive)?;
    let key = MemberReport::key(&cache.resource_id, shard, number);
    serde_json::from_slice(session.observed.get(&key)?).ok()
}

fn row(
    stored: &StoredRecord<Cache>,
    shard: &Shard,
    (shard_number, number): (ShardNumber, MemberNumber),
    member: &ShardMember,
    report: Option<&MemberReport>,
    written: Option<u64>,
) -> MemberStatusRow {
    let cache = &stored.record;
    let leads = shard.primary == Some(number);
    let id = match cache.kind {
        CacheApiResourceKind::LoneNode => stored.id.clone(),
        CacheApiResourceKind::Memcached => format!("{}-{:04}", stored.id, number.0),
        CacheApiResourceKind::ReplicationGroup if cache.settings.cluster_mode => {
            format!("{}-{:04}-{:03}", stored.id, shard_number.0, number.0)
        }
        CacheApiResourceKind::ReplicationGroup => format!("{}-{:03}", stored.id, number.0),
    };
    let follows = report.filter(|report| report.engine == ReportedEngineState::Following);
    let linked = follows.and_then(|report| report.link).is_some_and(|l| l.up);
    // In a cache without `Durability=sync`, replication is asynchronous, and any connected replica may take over.
    let may_take_over =
        cache.settings.durable().is_none() || shard.in_sync.replicas.contains(&number);
    let lag = follows.and_then(|report| Some(written?.saturating_sub(report.offset)));
    MemberStatusRow {
        id,
        resource: stored.id.clone(),
        shard: Some(shard_number.0),
        kind: "cache-node",
        status: match cache.kind {
            CacheApiResourceKind::ReplicationGroup => cache.status.of_group().to_owned(),
            CacheApiResourceKind::LoneNode | CacheApiResourceKind::Memcached => {
                cache.status.of_cluster().to_owned()
            }
        },
        role: match (cache.kind, leads) {
            (CacheApiResourceKind::Memcached, _) => "node",
            (_, true) => "primary",
            (_, false) => "replica",
        },
        zone: member.zone(),
        node: member.node.clone(),
        state: word(&member.state),
        engine: report.map(|r| word(&r.engine)),
        epoch: shard.epoch,
        in_sync: linked && may_take_over,
        lag_bytes: lag,
        lag_ms: None,
        free_storage_bytes: None,
        address: member.address,
        endpoint_port: member.endpoint.port,
        endpoint_host: member.endpoint.host,
        detail: report.and_then(|r| r.detail.clone()),
    }
}

/// Builds the status row of one node's Redis Sentinels, from their record and the node's last report.
pub(super) fn sentinel<'a>(
    stored: &StoredRecord<NodeSentinelAddresses>,
    session: &impl Fn(&NodeId) -> Option<&'a NodeSessionStatus>,
) -> Option<NodeSentinelStatus> {
    let node: NodeId = stored.id.parse().ok()?;
    let observed = session(&node)
        .filter(|session| session.alive)
        .and_then(|session| session.observed.get(WATCH_KEY));
    let report: Option<HostSentinelsReport> =
        observed.and_then(|bytes| serde_json::from_slice(bytes).ok());
    Some(NodeSentinelStatus {
        zone: node.zone(),
        node,
        address: stored.record.plain,
        tls_address: stored.record.tls,
        caches: report.unwrap_or_default().caches,
    })
}
