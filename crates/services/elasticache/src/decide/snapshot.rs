//! How a snapshot is taken, and what a cache that begins with one reads.
//!
//! Invariants
//! - One member at a time takes the snapshot of a shard, under an object's name of that attempt alone.
//! - The attempts and the waiting have bounds: each snapshot ends, in `available` or in `failed` with a reason.

use quorate_base::UnixMillis;

use crate::decide::endpoints::{ObservedMemberStates, ObservedServerState};
use crate::model::{
    Cache, CacheRunIntent, MemberNumber, Shard, ShardNumber, ShardSnapshotAttempt, Snapshot,
};

/// The most attempts at one shard's snapshot.
pub const ATTEMPTS_MAX: u32 = 4;
/// The backoff after a failed snapshot attempt, multiplied by the number of attempts made.
pub const RETRY_AFTER_MS: u64 = 1_000;
/// How long a snapshot waits for a cache node that is able to take it.
pub const MEMBER_WAIT_MS: u64 = 600_000;
/// A user who deletes a cache this soon after it has lost data has probably not seen that. Its retired copies would go with it.
const LOSS_UNNOTICED_MS: u64 = 60_000;

/// The next step of a snapshot in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SnapshotStep {
    /// Cache nodes are taking the snapshot, or none is ready to yet.
    Wait,
    /// Record this shard's snapshot attempt: either a cache node is assigned to it, or the assigned node is gone.
    Note(ShardNumber, ShardSnapshotAttempt),
    /// The data of all shards has been uploaded, so the snapshot is complete.
    Complete,
    /// The snapshot cannot be taken, for this reason.
    Fail(String),
}

/// Decides the next step of a snapshot in progress; `requested` is the cache node that the user's request names.
#[must_use]
pub fn decide_snapshot_step(
    cache: &Cache,
    snapshot: &Snapshot,
    requested: Option<(ShardNumber, MemberNumber)>,
    sights: &ObservedMemberStates,
    now: UnixMillis,
) -> SnapshotStep {
    // Wait for resharding to end: a migrating key could be in both shards' snapshots, or in neither.
    let moves = cache.topology.shards.values().any(|shard| {
        let wanted = shard.slots_wanted.as_ref();
        wanted.is_some_and(|wanted| *wanted != shard.slots)
    });
    let is_fresh = |at| snapshot.created_at.millis_since(at) < LOSS_UNNOTICED_MS;
    if cache.desired != CacheRunIntent::Running
        && cache
            .topology
            .shards
            .values()
            .any(|shard| shard.lost_at.is_some_and(is_fresh))
    {
        return SnapshotStep::Fail(String::from(
            "a shard has just lost data, which a retired copy may have: see `quorate copies`",
        ));
    }
    let mut complete = true;
    for (number, shard) in &cache.topology.shards {
        if snapshot.shards.iter().any(|(taken, ..)| taken == number) {
            continue;
        }
        complete = false;
        let sight = |member| sights.get(&(*number, member)).copied();
        let taker = snapshot.takers.get(number);
        if let Some(taker) = taker
            && let Some(member) = taker.member
        {
            if !shard.members.contains_key(&member)
                || sight(member) == Some(ObservedServerState::Away)
            {
                let failure = format!("member {:03} does not answer", member.0);
                return SnapshotStep::Note(*number, taker.failed(failure, now));
            }
            continue;
        }
        let requested = requested.filter(|(shard, _)| shard == number);
        let member = pick_member(shard, requested.map(|(_, member)| member), taker, sight);
        let member = member.filter(|_| !moves);
        match decide_attempt(snapshot, taker, member, now) {
            Ok(None) => {}
            Ok(Some(taker)) => return SnapshotStep::Note(*number, taker),
            Err(why) => return SnapshotStep::Fail(why),
        }
    }
    if complete {
        SnapshotStep::Complete
    } else {
        SnapshotStep::Wait
    }
}

/// Plans the next attempt for a shard that no member is snapshotting, after the backoff; or says why there is none.
fn decide_attempt(
    snapshot: &Snapshot,
    taker: Option<&ShardSnapshotAttempt>,
    member: Option<MemberNumber>,
    now: UnixMillis,
) -> Result<Option<ShardSnapshotAttempt>, String> {
    let attempts = taker.map_or(0, |taker| taker.attempt);
    let failure = taker.and_then(|taker| taker.failure.clone());
    if attempts >= ATTEMPTS_MAX {
        return Err(failure.unwrap_or_default());
    }
    let since = taker.map_or(snapshot.created_at, |taker| taker.since);
    let waited_ms = now.millis_since(since);
    match member {
        _ if waited_ms < RETRY_AFTER_MS * u64::from(attempts) => Ok(None),
        None if waited_ms > MEMBER_WAIT_MS => Err(failure.unwrap_or_else(|| {
            String::from("no member became available for the snapshot in time")
        })),
        None => Ok(None),
        Some(member) => Ok(Some(ShardSnapshotAttempt {
            member: Some(member),
            attempt: attempts + 1,
            since: now,
            failure,
        })),
    }
}

/// Picks the member to snapshot: the requested one once it serves; else a fully synced replica, a different one per attempt; else
/// the primary. AWS advises replicas, as a save costs memory and time.
fn pick_member(
    shard: &Shard,
    requested: Option<MemberNumber>,
    taker: Option<&ShardSnapshotAttempt>,
    sight: impl Fn(MemberNumber) -> Option<ObservedServerState>,
) -> Option<MemberNumber> {
    let linked = |member| sight(member) == Some(ObservedServerState::Follows { linked: true });
    let leads = |member| sight(member) == Some(ObservedServerState::Leads);
    if let Some(requested) = requested {
        return Some(requested).filter(|member| linked(*member) || leads(*member));
    }
    let replicas = shard.replicas().map(|(number, _)| number);
    let replicas: Vec<MemberNumber> = replicas.filter(|number| linked(*number)).collect();
    let attempts = taker.map_or(0, |taker| taker.attempt as usize);
    match replicas.get(attempts % replicas.len().max(1)) {
        Some(replica) => Some(*replica),
        None => shard.writer().filter(|primary| leads(*primary)),
    }
}

impl ShardSnapshotAttempt {
    /// Marks this attempt to snapshot a shard as failed, and unassigns its cache node.
    #[must_use]
    pub fn failed(&self, failure: String, now: UnixMillis) -> ShardSnapshotAttempt {
        ShardSnapshotAttempt {
            member: None,
            attempt: self.attempt,
            since: now,
            failure: Some(failure),
        }
    }
}

/// The snapshot object that a new cache's shard is restored from, and its size in bytes. None for a shard that gets its slots by
/// resharding.
///
/// # Errors
/// If the snapshot has no object that fits this shard.
pub fn decide_source<'a>(
    cache: &Cache,
    number: ShardNumber,
    snapshot: &'a Snapshot,
) -> Result<Option<(&'a str, u64)>, String> {
    let shards = &cache.topology.shards;
    let taken = snapshot.shards.len();
    if taken == 0 || shards.len() < taken {
        return Err(format!(
            "the cache has {} shards, but the snapshot has {taken}",
            shards.len()
        ));
    }
    let mut pairs = shards.iter().zip(&snapshot.shards);
    let Some(((_, shard), (_, slots, object, bytes))) = pairs.find(|((own, _), _)| **own == number)
    else {
        return Ok(None);
    };
    if taken > 1 && shard.slots != *slots {
        return Err(format!(
            "the slots of shard {:04} differ from the snapshot's",
            number.0
        ));
    }
    Ok(Some((object, *bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture;

    const SHARD: ShardNumber = ShardNumber(1);
    const NOW: UnixMillis = UnixMillis(10_000_000);

    fn sights(cache: &Cache, but: &[(u16, ObservedServerState)]) -> ObservedMemberStates {
        let members = cache.topology.shards[&SHARD].members.keys();
        members
            .map(|member| {
                let changed = but.iter().find(|(number, _)| *number == member.0);
                let sight = match member.0 {
                    1 => ObservedServerState::Leads,
                    _ => ObservedServerState::Follows { linked: true },
                };
                ((SHARD, *member), changed.map_or(sight, |(_, sight)| *sight))
            })
            .collect()
    }

    fn taker(member: Option<u16>, attempt: u32) -> ShardSnapshotAttempt {
        ShardSnapshotAttempt {
            member: member.map(MemberNumber),
            attempt,
            since: NOW,
            failure: Some(String::from("full")),
        }
    }

    fn decide(
        members: u16,
        taker: Option<ShardSnapshotAttempt>,
        requested: Option<u16>,
        but: &[(u16, ObservedServerState)],
        now: UnixMillis,
    ) -> SnapshotStep {
        let cache = fixture::cache(members);
        let mut snapshot = fixture::snapshot(&cache);
        snapshot.created_at = NOW;
        snapshot.takers = taker.map(|taker| (SHARD, taker)).into_iter().collect();
        let requested = requested.map(|member| (SHARD, MemberNumber(member)));
        decide_snapshot_step(&cache, &snapshot, requested, &sights(&cache, but), now)
    }

    fn chosen(taking: &SnapshotStep) -> Option<(u16, u32)> {
        match taking {
            SnapshotStep::Note(SHARD, taker) => Some((taker.member?.0, taker.attempt)),
            _ => None,
        }
    }

    #[test]
    fn a_replica_that_is_linked_takes_it_and_the_primary_where_there_is_none() {
        let unlinked = ObservedServerState::Follows { linked: false };
        for (members, requested, but, wanted) in [
            (3, None, vec![], Some((2, 1))),
            (3, None, vec![(2, unlinked)], Some((3, 1))),
            (
                3,
                None,
                vec![
                    (2, ObservedServerState::Down),
                    (3, ObservedServerState::Away),
                ],
                Some((1, 1)),
            ),
            (1, None, vec![], Some((1, 1))),
            (1, None, vec![(1, ObservedServerState::Down)], None),
            (3, Some(3), vec![], Some((3, 1))),
            (3, Some(1), vec![], Some((1, 1))),
            (3, Some(3), vec![(3, unlinked)], None),
        ] {
            let taking = decide(members, None, requested, &but, NOW);
            assert_eq!(chosen(&taking), wanted, "{members} {requested:?} {but:?}");
        }
    }

    #[test]
    fn whoever_takes_it_is_let_alone_until_its_node_is_gone() {
        let at =
            |but: &[(u16, ObservedServerState)]| decide(3, Some(taker(Some(2), 1)), None, but, NOW);
        assert_eq!(at(&[]), SnapshotStep::Wait);
        assert_eq!(at(&[(2, ObservedServerState::Down)]), SnapshotStep::Wait);
        let SnapshotStep::Note(SHARD, gone) = at(&[(2, ObservedServerState::Away)]) else {
            panic!("it is waited for")
        };
        assert_eq!((gone.member, gone.attempt), (None, 1));
        assert!(gone.failure.unwrap().contains("002"));
        let removed = decide(1, Some(taker(Some(2), 1)), None, &[], NOW);
        assert!(matches!(removed, SnapshotStep::Note(..)), "{removed:?}");
    }

    #[test]
    fn attempts_pause_go_to_others_and_end_with_the_reason() {
        let soon = decide(3, Some(taker(None, 1)), None, &[], NOW);
        assert_eq!(soon, SnapshotStep::Wait);
        let later = UnixMillis(NOW.0 + RETRY_AFTER_MS * 3);
        let second = decide(3, Some(taker(None, 1)), None, &[], later);
        assert_eq!(chosen(&second), Some((3, 2)));
        let third = decide(3, Some(taker(None, 2)), None, &[], later);
        assert_eq!(chosen(&third), Some((2, 3)));
        let last = decide(3, Some(taker(None, ATTEMPTS_MAX)), None, &[], later);
        assert_eq!(last, SnapshotStep::Fail(String::from("full")));
    }

    #[test]
    fn a_member_is_not_waited_for_for_ever() {
        let away = [(1, ObservedServerState::Away)];
        assert_eq!(decide(1, None, None, &away, NOW), SnapshotStep::Wait);
        let late = UnixMillis(NOW.0 + MEMBER_WAIT_MS + 1);
        let failed = decide(1, None, None, &away, late);
        assert!(matches!(failed, SnapshotStep::Fail(_)), "{failed:?}");
    }

    #[test]
    fn slots_that_move_are_waited_for() {
        let mut cache = fixture::cache(3);
        let snapshot = fixture::snapshot(&cache);
        let sights = sights(&cache, &[]);
        let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
        shard.slots_wanted = Some(vec![crate::model::SlotRange { first: 0, last: 9 }]);
        let moves = decide_snapshot_step(&cache, &snapshot, None, &sights, UnixMillis(0));
        assert_eq!(moves, SnapshotStep::Wait);
        let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
        shard.slots = shard.slots_wanted.clone().unwrap();
        let moved = decide_snapshot_step(&cache, &snapshot, None, &sights, UnixMillis(0));
        assert_eq!(chosen(&moved), Some((2, 1)));
    }

    #[test]
    fn it_is_complete_with_all_shards_and_fits_a_cache_with_as_many() {
        let cache = fixture::cache(1);
        let mut snapshot = fixture::snapshot(&cache);
        let object = snapshot.object("s", SHARD, 1);
        snapshot.shards.push((SHARD, Vec::new(), object.clone(), 9));
        let taking = decide_snapshot_step(&cache, &snapshot, None, &sights(&cache, &[]), NOW);
        assert_eq!(taking, SnapshotStep::Complete);
        let source = decide_source(&cache, SHARD, &snapshot);
        assert_eq!(source, Ok(Some((object.as_str(), 9))));
        snapshot.shards.clear();
        assert!(decide_source(&cache, SHARD, &snapshot).is_err());
    }
}
