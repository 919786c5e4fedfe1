//! Decides which replicas are in sync in a cache with `Durability`. A shard's primary waits for their acknowledgements.

use std::collections::BTreeSet;

use quorate_engines::redis::ConnectedReplica;

use crate::model::{MemberLifecycleState, MemberNumber, Shard};

/// A replica that has acknowledged nothing for this many seconds is no longer waited for.
const SILENT_S_MAX: u64 = 3;

/// The shard's running replicas that are connected to the primary, and have acknowledged its writes recently.
#[must_use]
pub fn responsive(shard: &Shard, followers: &[ConnectedReplica]) -> BTreeSet<MemberNumber> {
    let heard = followers.iter().filter(|f| f.silent_s < SILENT_S_MAX);
    let members = heard.filter_map(|follower| shard.member_at(follower.address));
    let runs = |number: &MemberNumber| shard.members[number].state == MemberLifecycleState::Running;
    members.filter(runs).collect()
}

/// The event message if a change of the in-sync replicas gains or loses the shard's protection against a zone failure.
#[must_use]
pub fn protection_event(shard: &str, was_protected: bool, is_protected: bool) -> Option<String> {
    match (was_protected, is_protected) {
        (false, true) => Some(format!(
            "Writes to node group {shard} are stored in two zones"
        )),
        (true, false) => Some(format!(
            "Writes to node group {shard} are stored in one zone only, until a replica has caught up"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture;
    use crate::model::ShardNumber;

    #[test]
    fn a_replica_that_is_silent_or_no_member_is_not_waited_for() {
        let cache = fixture::cache(3);
        let follower = |member, silent_s| ConnectedReplica {
            address: fixture::at(member),
            silent_s,
        };
        let followers = [follower(2, 2), follower(3, 3), follower(9, 0)];
        let waited = responsive(&cache.topology.shards[&ShardNumber(1)], &followers);
        assert_eq!(waited, BTreeSet::from([MemberNumber(2)]));
    }
}
