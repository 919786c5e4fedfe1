//! Adds ElastiCache events to catalog transactions.

use quorate_base::UnixMillis;
use quorate_control::{Txn, event_id};

use crate::model::{
    Cache, CacheApiResourceKind, CacheEventSourceType, CacheRunIntent, CacheSettings, CacheStatus,
    Event, MemberLifecycleState, MemberNumber, ShardNumber, Snapshot,
};

/// Adds an event about a cache to a transaction.
pub fn add_event(txn: Txn, at: UnixMillis, id: &str, cache: &Cache, message: &str) -> Txn {
    add_event_of(txn, at, id, (cache.kind, &cache.settings), message)
}

/// The name under which the API shows a cache's member: a cache cluster's id, or a Memcached cluster's id with a node number.
pub(crate) fn member_name(
    id: &str,
    cache: &Cache,
    shard: ShardNumber,
    member: MemberNumber,
) -> String {
    match cache.kind {
        CacheApiResourceKind::ReplicationGroup if cache.settings.cluster_mode => {
            format!("{id}-{:04}-{:03}", shard.0, member.0)
        }
        CacheApiResourceKind::ReplicationGroup => format!("{id}-{:03}", member.0),
        CacheApiResourceKind::LoneNode => id.to_owned(),
        CacheApiResourceKind::Memcached => format!("{id} node {:04}", member.0),
    }
}

/// AWS's event message for a shard's completed failover from the member `old` to `new`.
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

/// The event messages for members that have joined, been replaced or left between two versions of a cache's record.
/// A creation or a deletion has one event for the whole cache, and users do not see a serverless cache's members.
pub(crate) fn membership_changes(id: &str, before: &Cache, after: &Cache) -> Vec<String> {
    if after.status == CacheStatus::Creating
        || after.desired != CacheRunIntent::Running
        || after.settings.is_serverless()
    {
        return Vec::new();
    }
    let mut messages = Vec::new();
    for (shard, old) in &before.topology.shards {
        let new = after.topology.shards.get(shard);
        for (number, member) in &old.members {
            let next = new.and_then(|it| it.members.get(number));
            let what = match (member.state, next.map(|it| it.state)) {
                (MemberLifecycleState::Placed, Some(MemberLifecycleState::Running))
                    if member.incarnation == 0 =>
                {
                    "Added cache node"
                }
                (MemberLifecycleState::Placed, Some(MemberLifecycleState::Running)) => {
                    "Finished recovery for cache node"
                }
                (_, None) => "Removed cache node",
                _ => continue,
            };
            let name = member_name(id, before, *shard, *number);
            messages.push(format!("{what} {name}"));
        }
    }
    messages
}

/// Adds an event about a snapshot to a transaction: AWS reports it as the cache's event.
pub(crate) fn add_snapshot_event(
    txn: Txn,
    at: UnixMillis,
    snapshot: &Snapshot,
    message: &str,
) -> Txn {
    add_event_of(
        txn,
        at,
        &snapshot.cache,
        (snapshot.kind, &snapshot.settings),
        message,
    )
}

fn add_event_of(
    txn: Txn,
    at: UnixMillis,
    id: &str,
    (kind, settings): (CacheApiResourceKind, &CacheSettings),
    message: &str,
) -> Txn {
    let source = match kind {
        _ if settings.is_serverless() => CacheEventSourceType::ServerlessCache,
        CacheApiResourceKind::ReplicationGroup => CacheEventSourceType::ReplicationGroup,
        CacheApiResourceKind::LoneNode | CacheApiResourceKind::Memcached => {
            CacheEventSourceType::CacheCluster
        }
    };
    let event = Event {
        at,
        source,
        source_id: id.to_owned(),
        message: message.to_owned(),
    };
    txn.put(&event_id(at), &event)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture;

    #[test]
    fn a_member_is_reported_once_it_runs_as_added_or_as_replaced() {
        let running = fixture::cache(2);
        let placed = |incarnation: u32| {
            let mut cache = running.clone();
            let shard = cache.topology.shards.get_mut(&ShardNumber(1)).unwrap();
            let member = shard.members.get_mut(&MemberNumber(2)).unwrap();
            member.state = MemberLifecycleState::Placed;
            member.incarnation = incarnation;
            cache
        };
        assert_eq!(
            membership_changes("carts", &placed(0), &running),
            ["Added cache node carts-002"]
        );
        assert_eq!(
            membership_changes("carts", &placed(1), &running),
            ["Finished recovery for cache node carts-002"]
        );
        assert!(membership_changes("carts", &running, &running).is_empty());
        let creating = Cache {
            status: CacheStatus::Creating,
            ..running.clone()
        };
        assert!(membership_changes("carts", &placed(0), &creating).is_empty());
    }
}
