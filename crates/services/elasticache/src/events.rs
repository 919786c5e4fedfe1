//! Writing events.

use quorate_base::UnixMillis;
use quorate_control::{Txn, event_id};

use crate::model::{
    Cache, CacheKind, Event, EventSource, MemberNumber, Settings, ShardNumber, Snapshot,
};

/// Adds an event about a cache to a transaction.
pub fn tell(txn: Txn, at: UnixMillis, id: &str, cache: &Cache, message: &str) -> Txn {
    tell_of(txn, at, id, (cache.kind, &cache.settings), message)
}

/// The name under which the API shows a member: a cache cluster, or a node of one.
pub(crate) fn member_name(
    id: &str,
    cache: &Cache,
    shard: ShardNumber,
    member: MemberNumber,
) -> String {
    match cache.kind {
        CacheKind::ReplicationGroup if cache.settings.cluster_mode => {
            format!("{id}-{:04}-{:03}", shard.0, member.0)
        }
        CacheKind::ReplicationGroup => format!("{id}-{:03}", member.0),
        CacheKind::LoneNode => id.to_owned(),
        CacheKind::Memcached => format!("{id} node {:04}", member.0),
    }
}

/// AWS's event message for a failover.
pub(crate) fn failover(
    id: &str,
    cache: &Cache,
    shard: ShardNumber,
    old: MemberNumber,
    new: MemberNumber,
) -> String {
    let name = |member: MemberNumber| member_name(id, cache, shard, member);
    format!(
        "Failover from master node {} to replica node {} completed",
        name(old),
        name(new)
    )
}

/// Adds an event about a snapshot to a transaction: AWS reports it as the cache's event.
pub(crate) fn tell_of_snapshot(
    txn: Txn,
    at: UnixMillis,
    snapshot: &Snapshot,
    message: &str,
) -> Txn {
    tell_of(
        txn,
        at,
        &snapshot.cache,
        (snapshot.kind, &snapshot.settings),
        message,
    )
}

fn tell_of(
    txn: Txn,
    at: UnixMillis,
    id: &str,
    (kind, settings): (CacheKind, &Settings),
    message: &str,
) -> Txn {
    let source = match kind {
        _ if settings.is_serverless() => EventSource::ServerlessCache,
        CacheKind::ReplicationGroup => EventSource::ReplicationGroup,
        CacheKind::LoneNode | CacheKind::Memcached => EventSource::CacheCluster,
    };
    let event = Event {
        at,
        source,
        source_id: id.to_owned(),
        message: message.to_owned(),
    };
    txn.put(&event_id(at), &event)
}
