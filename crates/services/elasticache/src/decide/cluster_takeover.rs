//! Decides which replica of a Redis Cluster shard becomes primary without an election.
//!
//! Invariants
//! - No replica is designated while the primary answers, or while an election may still succeed. No election begins right after a
//!   confirmed crash.
//! - In a durable cache, only an in-sync replica is designated. It stays designated while it is in sync, because it may have begun
//!   to take over.
//! - The designated replica had a complete copy of the primary's data, and has the highest replication offset among such replicas.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::promotion_safety::{ServerDataIntegrity, may_promote, witnesses};
use crate::decide::non_sentinel_failover::{ShardMemberReports, is_primary_gone, saw_death};
use crate::model::{
    CacheShardLayout, MemberLifecycleState, MemberNumber, MemberReport, ReplicationLink,
    ReportedEngineState, Shard, ShardNumber,
};

/// How long the controller waits for a Redis Cluster failover election. A replica requests votes after about two seconds, and
/// retries only six seconds later. During resharding, its first request may fail on an outdated epoch.
pub const VOTE_WAIT_MS: u64 = 7_000;
/// How long a failover waits for an unresponsive server that may have the last copy of an acknowledged write. It is shorter than a
/// crashed primary's wait before restarting.
const LAST_COPY_WAIT_MS: u64 = 20_000;

/// The reports of each shard's members.
pub type ReportsByShard = BTreeMap<ShardNumber, ShardMemberReports>;

/// The first shard whose designated successor (`takeover`) must change, with the new value. A replica is designated to become
/// primary without a vote if the primary is gone, and an election lacks a quorum or has failed. The designation is withdrawn when
/// the primary returns.
#[must_use]
pub fn decide_takeover(
    topology: &CacheShardLayout,
    reports: &ReportsByShard,
    is_durable: bool,
) -> Option<(ShardNumber, Option<MemberNumber>)> {
    let report = |number: &ShardNumber, member| reports.get(number)?.get(&member);
    let leads = |number: &ShardNumber, shard: &Shard| {
        let primary = shard.primary.and_then(|primary| report(number, primary));
        primary.is_some_and(|report| report.engine == ReportedEngineState::Leading)
    };
    let shards = &topology.shards;
    let voters = || shards.iter().filter(|(_, shard)| !shard.slots.is_empty());
    let voting = voters().filter(|(number, shard)| leads(number, shard));
    let can_vote = voting.count() * 2 > voters().count();
    shards.iter().find_map(|(number, shard)| {
        let in_sync = |member: &MemberNumber| shard.in_sync.replicas.contains(member);
        let named = if is_durable && shard.takeover.as_ref().is_some_and(in_sync) {
            shard.takeover
        } else if leads(number, shard) {
            None
        } else if is_durable {
            // The primary that the catalog names is a candidate too. It has all writes if it had just handed over to another node,
            // which then died.
            let mut able = reports.get(number)?.clone();
            able.retain(|member, _| in_sync(member) || shard.primary == Some(*member));
            successor(shard, &able, 0)
        } else {
            // A replica stays designated as the next primary only while it reports the primary as lost, or already leads. One that
            // is gone or has restarted loses the designation.
            let is_able = |to: &MemberNumber| {
                let report = report(number, *to);
                report.is_some_and(|r| r.primary_lost || r.engine == ReportedEngineState::Leading)
            };
            let votes = can_vote && !shard.slots.is_empty();
            let lost_ms_min = if votes { VOTE_WAIT_MS } else { 0 };
            let successor = || {
                let reports = reports.get(number)?;
                let at_once = successor(shard, reports, 0)
                    .filter(|to| is_primary_gone(shard, reports) && saw_death(&reports[to]));
                let lost_ms_min = if may_promote_now(shard, reports) {
                    lost_ms_min
                } else {
                    LAST_COPY_WAIT_MS
                };
                at_once.or_else(|| successor(shard, reports, lost_ms_min))
            };
            shard.takeover.filter(is_able).or_else(successor)
        };
        (named != shard.takeover).then_some((*number, named))
    })
}

fn may_promote_now(shard: &Shard, reports: &ShardMemberReports) -> bool {
    let state = |number| match reports.get(&number) {
        Some(report) if report.is_whole => ServerDataIntegrity::Intact,
        Some(_) => ServerDataIntegrity::Lost,
        None => ServerDataIntegrity::Silent,
    };
    let is_dead = reports.values().any(|report| report.primary_dead);
    let primary = shard
        .primary
        .filter(|_| !is_dead)
        .map_or(ServerDataIntegrity::Lost, state);
    may_promote(
        primary,
        &witnesses(shard).into_iter().map(state).collect::<Vec<_>>(),
    )
}

/// Chooses the most advanced of the nodes that have complete data and have considered the primary down for long enough. Waits for a
/// node that may be ahead and has not reported the loss. That node notices within two seconds, or still hears the primary.
///
/// The primary named in the catalog may be a candidate: it was replaced, and its successor died before the catalog recorded that.
fn successor(
    shard: &Shard,
    reports: &ShardMemberReports,
    lost_ms_min: u64,
) -> Option<MemberNumber> {
    let runs = |number: &MemberNumber| {
        let member = shard.members.get(number);
        member.is_some_and(|member| member.state == MemberLifecycleState::Running)
    };
    // A report of an earlier epoch is about an earlier primary.
    let has_lost = |report: &MemberReport| report.primary_lost && report.epoch >= shard.epoch;
    let lost = reports.iter().filter(|(number, report)| {
        runs(number) && has_lost(report) && report.primary_lost_ms >= lost_ms_min
    });
    let has = |report: &MemberReport| (report.has_epoch, report.offset);
    let (first, named) = lost.max_by_key(|(number, report)| (has(report), Reverse(**number)))?;
    let may_have_more = |report: &MemberReport| {
        let further = |link: ReplicationLink| link.up || has(report) > has(named);
        report.is_whole && !has_lost(report) && report.link.is_some_and(further)
    };
    (!reports.values().any(may_have_more)).then_some(*first)
}

#[cfg(test)]
mod tests {
    use quorate_base::Epoch;

    use super::*;
    use crate::decide::fixture;

    fn replica(offset: u64, linked: bool, lost: bool, lacks_nothing: bool) -> MemberReport {
        MemberReport {
            engine: ReportedEngineState::Following,
            epoch: Epoch(1),
            started: 0,
            link: Some(ReplicationLink {
                up: linked,
                copying: false,
                lag_bytes: None,
            }),
            offset,
            memory_bytes: 0,
            primary_lost: lost,
            primary_lost_ms: 0,
            primary_dead: false,
            uncovered: false,
            is_whole: lacks_nothing,
            has_epoch: 1,
            measured_for: None,
            detail: None,
        }
    }

    #[test]
    fn the_first_to_notice_is_not_named_while_another_one_may_have_more() {
        let cache = fixture::cache(3);
        let shard = &cache.topology.shards[&ShardNumber(1)];
        let named = |first, second| {
            let reports =
                ShardMemberReports::from([(MemberNumber(2), first), (MemberNumber(3), second)]);
            successor(shard, &reports, 0).map(|to| to.0)
        };
        let noticed = || replica(10, false, true, true);
        assert_eq!(named(noticed(), replica(10, true, false, true)), None);
        assert_eq!(named(noticed(), replica(11, false, false, true)), None);
        assert_eq!(named(noticed(), replica(9, false, false, true)), Some(2));
        assert_eq!(named(noticed(), replica(11, false, true, true)), Some(3));
        let lacking = replica(11, false, false, false);
        assert_eq!(named(noticed(), lacking), Some(2), "it would never say so");
    }

    #[test]
    fn a_silent_primary_is_waited_for_once_a_replica_has_crashed() {
        let topology = fixture::cache(3).topology;
        let named = |primary_lost_ms, is_other_whole| {
            let candidate = MemberReport {
                primary_lost_ms,
                ..replica(10, false, true, true)
            };
            let other = replica(0, false, is_other_whole, is_other_whole);
            let reports =
                ShardMemberReports::from([(MemberNumber(2), candidate), (MemberNumber(3), other)]);
            decide_takeover(
                &topology,
                &ReportsByShard::from([(ShardNumber(1), reports)]),
                false,
            )
            .and_then(|(_, to)| to)
        };
        assert_eq!(named(0, true), Some(MemberNumber(2)));
        assert_eq!(named(VOTE_WAIT_MS, false), None);
        assert_eq!(named(LAST_COPY_WAIT_MS, false), Some(MemberNumber(2)));
    }

    #[test]
    fn the_loss_of_an_earlier_primary_names_nobody() {
        let mut topology = fixture::cache(3).topology;
        let shard = topology.shards.get_mut(&ShardNumber(1)).unwrap();
        let lost = [2, 3].map(|number| (MemberNumber(number), replica(10, false, true, true)));
        let reports = ShardMemberReports::from(lost);
        assert_eq!(successor(shard, &reports, 0), Some(MemberNumber(2)));
        assert!(shard.follow_election(MemberNumber(2), 9, true).is_some());
        assert_eq!(successor(shard, &reports, 0), None);
    }

    #[test]
    fn a_durable_shard_is_taken_over_by_a_replica_in_sync_and_for_good() {
        let mut topology = fixture::cache(3).topology;
        let shard = ShardNumber(1);
        let second = MemberNumber(2);
        let mut reports = ShardMemberReports::from([
            (second, replica(10, false, true, true)),
            (MemberNumber(3), replica(99, false, true, true)),
        ]);
        let decided = |topology: &CacheShardLayout, reports: &ShardMemberReports| {
            decide_takeover(
                topology,
                &ReportsByShard::from([(shard, reports.clone())]),
                true,
            )
        };
        assert_eq!(decided(&topology, &reports), None);
        assert!(
            topology
                .shards
                .get_mut(&shard)
                .unwrap()
                .set_in_sync_replicas(&[second].into())
        );
        assert_eq!(decided(&topology, &reports), Some((shard, Some(second))));

        let named = topology.shards.get_mut(&shard).unwrap();
        named.takeover = Some(second);
        assert!(
            !named.set_in_sync_replicas(&[].into()),
            "the primary may not go on without it"
        );
        let back = MemberReport {
            engine: ReportedEngineState::Leading,
            ..replica(10, false, false, true)
        };
        reports.insert(MemberNumber(1), back);
        assert_eq!(decided(&topology, &reports), None);
    }

    #[test]
    fn a_primary_that_was_replaced_has_less_than_who_followed_its_successor() {
        let cache = fixture::cache(3);
        let shard = &cache.topology.shards[&ShardNumber(1)];
        let old = replica(900, false, true, true);
        let new = MemberReport {
            has_epoch: 2,
            ..replica(100, false, true, true)
        };
        let reports = ShardMemberReports::from([(MemberNumber(1), old), (MemberNumber(3), new)]);
        assert_eq!(successor(shard, &reports, 0), Some(MemberNumber(3)));
    }
}
