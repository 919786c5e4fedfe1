//! Decides whether a cache member's data is complete: whether it has every write that it ever acknowledged.

use std::net::SocketAddr;

use quorate_engines::redis::{RedisClusterNode, RedisServerInfo};

use crate::model::{MemberLifecycleState, ShardMember};

/// Whether a cache node's disk may lack writes that the node acknowledged. `ended_in_order` says whether its engine last shut down
/// cleanly.
#[must_use]
pub fn may_lack(record: &ShardMember, ended_in_order: bool) -> bool {
    record.state == MemberLifecycleState::Running && !ended_in_order
}

/// Whether an engine that is about to start has all acknowledged writes. A replica that has never run as one has nothing: it must
/// sync from its primary first.
#[must_use]
pub fn starts_whole(record: &ShardMember, ended_in_order: bool, is_replica: bool) -> bool {
    let begins = record.state != MemberLifecycleState::Running && is_replica;
    !begins && !may_lack(record, ended_in_order)
}

/// Whether a server's data counts as complete from here on, even if it lost writes before. That holds for a replica that has synced
/// from its primary, and for a primary that replicas sync from. In the latter case no node with the lost writes was promoted.
#[must_use]
pub fn becomes_whole(info: &RedisServerInfo, is_primary: bool) -> bool {
    match &info.replica {
        Some(replica) => replica.linked && !replica.copying,
        None => is_primary,
    }
}

/// Whether Sentinels may promote a server: a replica only once it has synced from a primary. Data from disk, or on a replaced
/// primary, may be very stale. `could` and `led` say whether it was promotable, and whether it was primary, at the last poll.
#[must_use]
pub fn may_be_promoted(could: bool, led: bool, info: &RedisServerInfo) -> bool {
    match &info.replica {
        Some(replica) => (replica.linked && !replica.copying) || (could && !led),
        None => true,
    }
}

/// Whether a server without cluster mode has the writes of the shard's current primary: it is that primary, or has synced from it.
/// `primary` is the primary's address, if that is another server.
#[must_use]
pub fn has_its_epoch(
    info: &RedisServerInfo,
    is_primary: bool,
    primary: Option<SocketAddr>,
) -> bool {
    match &info.replica {
        None => is_primary,
        Some(replica) => {
            let follows = replica.primary.is_some() && replica.primary == primary;
            follows && replica.linked && !replica.copying
        }
    }
}

/// The Redis Cluster configuration epoch whose writes a server has: its own as a primary, or its primary's once it has synced.
/// Offsets of different epochs are not comparable: a deposed primary may have further, diverged writes.
///
/// The agent notices a completed sync only at its next poll. If a new primary dies before that, its successor may lack its first
/// writes.
#[must_use]
pub fn copied_epoch(info: &RedisServerInfo, nodes: &[RedisClusterNode]) -> Option<u64> {
    let own = nodes.iter().find(|node| node.myself)?;
    let is_same = match (&info.replica, &own.follows) {
        (None, None) => true,
        (Some(replica), Some(follows)) if replica.linked && !replica.copying => {
            let primary = nodes.iter().find(|node| node.id == *follows)?;
            primary.address == replica.primary
        }
        _ => false,
    };
    is_same.then_some(own.config_epoch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_has_everything_once_it_has_copied_or_is_the_one_to_copy() {
        let whole =
            |text: &str, is_primary| becomes_whole(&RedisServerInfo::parse(text), is_primary);
        let linked = "role:slave\nmaster_link_status:up\nmaster_sync_in_progress:0\n";
        assert!(whole(linked, false));
        assert!(!whole(
            "role:slave\nmaster_link_status:up\nmaster_sync_in_progress:1\n",
            false
        ));
        assert!(!whole("role:slave\nmaster_link_status:down\n", true));
        assert!(whole("role:master\n", true));
        assert!(
            !whole("role:master\n", false),
            "it leads against the record"
        );
    }

    #[test]
    fn a_replica_that_begins_has_nothing_and_one_that_ended_in_order_has_everything() {
        let cache = crate::decide::fixture::cache(2);
        let (_, shard) = cache.topology.shards.first_key_value().expect("a shard");
        let (_, member) = shard.replicas().next().expect("a replica");
        let mut member = member.clone();
        assert!(starts_whole(&member, true, true));
        assert!(!starts_whole(&member, false, true));
        member.state = MemberLifecycleState::Placed;
        assert!(!starts_whole(&member, true, true));
        assert!(starts_whole(&member, false, false), "the first primary");
    }

    #[test]
    fn a_replica_may_be_promoted_once_it_has_copied_a_primary_and_until_it_has_led() {
        let lost = "role:slave\nmaster_link_status:down\nmaster_sync_in_progress:0\n";
        let copying = "role:slave\nmaster_link_status:up\nmaster_sync_in_progress:1\n";
        let linked = "role:slave\nmaster_link_status:up\nmaster_sync_in_progress:0\n";
        let may = |could, led, text| may_be_promoted(could, led, &RedisServerInfo::parse(text));
        assert!(may(false, false, linked));
        assert!(may(true, false, lost), "its primary is gone");
        assert!(!may(false, false, lost), "it has only started");
        assert!(!may(false, false, copying));
        assert!(!may(true, true, lost), "it was replaced");
        assert!(may(false, false, "role:master\n"));
    }
}
