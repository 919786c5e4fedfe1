//! Status transitions of caches, and their events.

use crate::decide::endpoints::{ObservedMemberStates, ObservedServerState};
use crate::model::{
    Cache, CacheApiResourceKind, CacheRunIntent, CacheStatus, MemberLifecycleState, MemberNumber,
    SentinelCacheView, Shard, ShardMember, ShardNumber, TransitEncryption,
};

/// At least two Sentinels must agree that a primary is down, and elect another.
const SENTINELS_MIN: usize = 2;

/// A status transition and its event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CacheStatusTransition {
    /// The cache's new status.
    pub to: CacheStatus,
    /// The event's message; none where AWS has no event.
    pub message: Option<&'static str>,
}

/// The cache nodes that do not have their assigned role, or do not run with the current settings. Those on a host that is down are
/// left out: they return with the host, or are moved.
#[must_use]
pub fn unsettled(cache: &Cache, sights: &ObservedMemberStates) -> Vec<(ShardNumber, MemberNumber)> {
    let mut found = Vec::new();
    for (number, shard) in &cache.topology.shards {
        for (member_number, member) in &shard.members {
            let at = (*number, *member_number);
            let sight = sights
                .get(&at)
                .copied()
                .unwrap_or(ObservedServerState::Down);
            let away = sight == ObservedServerState::Away && member.node.is_some();
            if !away && !is_settled(cache, shard, *member_number, member, sight) {
                found.push(at);
            }
        }
    }
    found
}

fn is_settled(
    cache: &Cache,
    shard: &Shard,
    number: MemberNumber,
    member: &ShardMember,
    sight: ObservedServerState,
) -> bool {
    let leads = cache.kind == CacheApiResourceKind::Memcached || shard.primary == Some(number);
    let role = match sight {
        ObservedServerState::Leads => leads,
        ObservedServerState::Follows { linked } => !leads && linked,
        ObservedServerState::Away | ObservedServerState::Down => false,
    };
    let transit = cache.settings.transit();
    let listens = match member.parameters.front {
        Some(takes) => takes == transit,
        None => transit != TransitEncryption::Preferred,
    };
    let generation = cache.settings.serverless.as_ref().map(|it| it.generation);
    member.state == MemberLifecycleState::Running
        && member.started == member.restarts
        && role
        && listens
        && member.parameters.generation == generation
}

/// Whether the Sentinels could promote a replica if the primary were lost. At least two Sentinels must each know another Sentinel
/// and all running replicas. `seen` has the reports of the Sentinels on live hosts.
#[must_use]
pub fn can_fail_over(cache: &Cache, seen: &[SentinelCacheView]) -> bool {
    let shards = cache.topology.shards.values();
    let members = shards.flat_map(Shard::replicas);
    let running = members.filter(|(_, member)| member.state == MemberLifecycleState::Running);
    let replicas = running.count();
    let knows = |w: &&SentinelCacheView| w.others > 0 && usize::from(w.replicas) >= replicas;
    let watched = cache.kind == CacheApiResourceKind::ReplicationGroup
        && cache.settings.automatic_failover
        && !cache.settings.cluster_mode
        && replicas > 0;
    !watched || seen.iter().filter(knows).count() >= SENTINELS_MIN
}

/// Whether a durable shard has a replica that follows its primary, and is not in sync yet.
fn awaits_protection(cache: &Cache, sights: &ObservedMemberStates) -> bool {
    let mut shards = cache.topology.shards.iter();
    let awaits = |(number, shard): (&ShardNumber, &Shard)| {
        let follows = |member| {
            sights.get(&(*number, member)) == Some(&ObservedServerState::Follows { linked: true })
        };
        let mut replicas = shard.replicas();
        replicas.any(|(member, _)| follows(member) && !shard.in_sync.replicas.contains(&member))
    };
    cache.settings.durable().is_some() && shards.any(awaits)
}

/// Decides the cache's next status, if it changes. `seen` has the reports of the Sentinels on live nodes.
#[must_use]
pub fn decide_status(
    cache: &Cache,
    sights: &ObservedMemberStates,
    seen: &[SentinelCacheView],
) -> Option<CacheStatusTransition> {
    // A snapshot changes no member, so it does not wait for one that was unwell before.
    if cache.status == CacheStatus::Snapshotting && cache.orders.is_empty() {
        return Some(CacheStatusTransition {
            to: CacheStatus::Available,
            message: None,
        });
    }
    let shards = || cache.topology.shards.values();
    let handed_over = shards().any(|shard| shard.coordinated.is_some() || shard.takeover.is_some());
    let resharding = shards().any(|shard| {
        shard.slots_wanted.is_some() || (cache.settings.cluster_mode && shard.slots.is_empty())
    });
    let busy = handed_over
        || resharding
        || !cache.orders.is_empty()
        || !unsettled(cache, sights).is_empty()
        || !can_fail_over(cache, seen)
        || awaits_protection(cache, sights);
    // A cache's creation completes only once all of its nodes have run, whatever happens to their hosts later.
    let unmade = shards().any(|shard| {
        let mut members = shard.members.values();
        members.any(|member| member.state == MemberLifecycleState::Placed)
    });
    if busy || cache.desired != CacheRunIntent::Running {
        return None;
    }
    let message = match cache.status {
        CacheStatus::Creating if unmade => return None,
        CacheStatus::Creating => match cache.kind {
            _ if cache.settings.is_serverless() => Some("Serverless cache created"),
            CacheApiResourceKind::ReplicationGroup => Some("Replication group created"),
            CacheApiResourceKind::LoneNode | CacheApiResourceKind::Memcached => {
                Some("Cache cluster created")
            }
        },
        CacheStatus::Modifying if cache.pending.apply_now && !cache.pending.is_empty() => {
            return None;
        }
        CacheStatus::Modifying | CacheStatus::Snapshotting => None,
        CacheStatus::Rebooting => Some("Cache node restarted"),
        CacheStatus::Available
        | CacheStatus::Deleting
        | CacheStatus::CreateFailed
        | CacheStatus::RestoreFailed => {
            return None;
        }
    };
    Some(CacheStatusTransition {
        to: CacheStatus::Available,
        message,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture;

    const SHARD: ShardNumber = ShardNumber(1);
    const FIRST: MemberNumber = MemberNumber(1);

    fn sights(cache: &Cache) -> ObservedMemberStates {
        let shard = &cache.topology.shards[&SHARD];
        let sight = |member| {
            if shard.primary == Some(member) {
                ObservedServerState::Leads
            } else {
                ObservedServerState::Follows { linked: true }
            }
        };
        let members = shard.members.keys();
        members
            .map(|member| ((SHARD, *member), sight(*member)))
            .collect()
    }

    fn guards() -> [SentinelCacheView; 2] {
        [SentinelCacheView {
            others: 2,
            replicas: 2,
            down: false,
        }; 2]
    }

    #[test]
    fn a_group_is_available_once_all_its_members_are_what_they_should_be() {
        let mut cache = fixture::cache(3);
        cache.status = CacheStatus::Creating;
        let well = sights(&cache);
        assert_eq!(
            decide_status(&cache, &well, &guards()).map(|m| m.to),
            Some(CacheStatus::Available)
        );

        for (sight, why) in [
            (ObservedServerState::Down, "an engine does not answer"),
            (
                ObservedServerState::Away,
                "a node went away before its engine ran",
            ),
            (
                ObservedServerState::Follows { linked: false },
                "a replica has no link",
            ),
            (ObservedServerState::Leads, "a replica leads"),
        ] {
            let mut bad = well.clone();
            bad.insert((SHARD, MemberNumber(2)), sight);
            let mut cache = cache.clone();
            if sight == ObservedServerState::Away {
                let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
                shard.members.get_mut(&MemberNumber(2)).unwrap().state =
                    MemberLifecycleState::Placed;
            }
            assert_eq!(decide_status(&cache, &bad, &guards()), None, "{why}");
        }
    }

    #[test]
    fn a_group_is_not_available_before_its_sentinels_could_fail_it_over() {
        let mut cache = fixture::cache(3);
        cache.status = CacheStatus::Creating;
        cache.settings.automatic_failover = true;
        let well = sights(&cache);
        let knows = |others, replicas| SentinelCacheView {
            others,
            replicas,
            down: false,
        };
        for unready in [
            vec![],
            vec![knows(2, 2)],
            vec![knows(2, 2), knows(2, 1)],
            vec![knows(2, 2), knows(0, 2)],
        ] {
            assert_eq!(decide_status(&cache, &well, &unready), None, "{unready:?}");
        }
        let ready = [knows(1, 2), knows(1, 2)];
        assert!(decide_status(&cache, &well, &ready).is_some());
    }

    #[test]
    fn a_node_that_is_away_does_not_keep_a_group_from_being_available() {
        let mut cache = fixture::cache(3);
        cache.status = CacheStatus::Modifying;
        let mut sights = sights(&cache);
        sights.insert((SHARD, MemberNumber(3)), ObservedServerState::Away);
        assert!(decide_status(&cache, &sights, &guards()).is_some());
        assert!(unsettled(&cache, &sights).is_empty());
    }

    #[test]
    fn a_restart_and_an_order_that_are_not_carried_out_are_waited_for() {
        let mut cache = fixture::cache(2);
        cache.status = CacheStatus::Rebooting;
        let sights = sights(&cache);
        let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
        shard.members.get_mut(&FIRST).unwrap().restarts += 1;
        assert_eq!(decide_status(&cache, &sights, &guards()), None);
        assert_eq!(unsettled(&cache, &sights), [(SHARD, FIRST)]);
        let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
        shard.members.get_mut(&FIRST).unwrap().started += 1;
        assert!(decide_status(&cache, &sights, &guards()).is_some());
        cache
            .orders
            .push(crate::model::QueuedCacheOperation::TestFailover(SHARD));
        assert_eq!(decide_status(&cache, &sights, &guards()), None);
    }

    #[test]
    fn a_cluster_is_available_once_no_slot_is_to_move() {
        let mut cache = fixture::cache(2);
        cache.status = CacheStatus::Modifying;
        cache.settings.cluster_mode = true;
        let sights = sights(&cache);
        assert_eq!(decide_status(&cache, &sights, &[]), None, "no slots yet");
        let all = vec![crate::model::SlotRange {
            first: 0,
            last: 16_383,
        }];
        let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
        (shard.slots, shard.slots_wanted) = (all.clone(), Some(all));
        assert_eq!(decide_status(&cache, &sights, &[]), None);
        cache.topology.shards.get_mut(&SHARD).unwrap().slots_wanted = None;
        assert!(decide_status(&cache, &sights, &[]).is_some());
    }

    #[test]
    fn a_snapshot_ends_although_a_replica_does_not_start() {
        let mut cache = fixture::cache(2);
        let mut sights = sights(&cache);
        sights.insert((SHARD, MemberNumber(2)), ObservedServerState::Down);
        cache.status = CacheStatus::Snapshotting;
        let next = decide_status(&cache, &sights, &guards());
        assert_eq!(next.map(|it| it.to), Some(CacheStatus::Available));
    }

    #[test]
    fn a_deleted_cache_keeps_its_status() {
        let mut cache = fixture::cache(2);
        let sights = sights(&cache);
        cache.status = CacheStatus::Modifying;
        cache.desired = CacheRunIntent::Deleted {
            final_snapshot: None,
        };
        assert_eq!(decide_status(&cache, &sights, &guards()), None);
    }
}
