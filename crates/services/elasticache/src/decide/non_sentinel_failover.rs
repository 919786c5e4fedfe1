//! Which replica of a group without cluster mode is to lead.
//!
//! The Sentinels decide that for a silent primary. This module handles three other cases: a certain death, a lossless switchover,
//! and a primary that vanished before the Sentinels had discovered its replicas.
//!
//! Invariants
//! - No successor is named while the primary answers or loads, or while Sentinels may elect: only before they begin, or after
//!   they had their time. A Sentinel that knows a replica and has not promoted it by then never does: it refuses a replica that
//!   was long without its primary.
//! - Without automatic failover no successor is named unless a user asked for another primary.
//! - The replica with the highest offset is named, and only once all running replicas have lost the primary: then no write that a
//!   replica confirmed comes later.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::ZoneName;

use super::promotion_safety::witnesses;
use crate::decide::member::ELECTION_WAIT_MS;
use crate::model::{
    Cache, CacheApiResourceKind, MemberLifecycleState, MemberNumber, MemberReport,
    ReportedEngineState, SentinelCacheView, Shard,
};

/// For this long after a primary's confirmed crash, the controller may promote a replica without an election. Sentinels and Redis
/// Cluster begin to elect only later.
pub const AT_ONCE_MS: u64 = 2_000;
/// A Sentinel `quorum` that can never be reached, so that the Sentinel votes in elections but starts none.
pub const ONLY_VOTES: u16 = u16::MAX;
/// How long the other Sentinels wait before starting an election, so that the preferred one can start it alone.
const HEAD_START_MS: u64 = 2_000;
/// How long replicas must be without a primary that was lost during a switchover, before one is promoted.
const HAND_OVER_LOST_MS: u64 = 3_000;
/// How long the controller waits before it promotes a replica itself, while no Sentinel knows a replica. That happens after a whole
/// region starts, when the primary's host may come up late. It also applies if a Sentinel knows a replica but elects none.
pub const FORGOTTEN_LOST_MS: u64 = 60_000;

/// How long the controller waits before it promotes a replica with complete data, if the primary crashed and may lack acknowledged
/// writes. The primary's host must be up. The wait ends before the primary would restart as primary (`ELECTION_WAIT_MS`).
const WHOLE_LOST_MS: u64 = 20_000;
const _: () = assert!(WHOLE_LOST_MS + 5_000 < ELECTION_WAIT_MS);

/// The reports of a shard's members on live nodes.
pub type ShardMemberReports = BTreeMap<MemberNumber, MemberReport>;

/// Whether Sentinels should monitor this shard of a cache, and it has a running replica that they could promote.
#[must_use]
pub fn is_watched(cache: &Cache, shard: &Shard) -> bool {
    cache.kind == CacheApiResourceKind::ReplicationGroup
        && cache.settings.automatic_failover
        && !cache.settings.cluster_mode
        && shard
            .replicas()
            .any(|(_, member)| member.state == MemberLifecycleState::Running)
}

/// The address of the primary that Sentinels should monitor; none before its server has started, and during a planned switchover.
#[must_use]
pub fn primary_to_watch(cache: &Cache, shard: &Shard) -> Option<SocketAddr> {
    let primary = shard.primary_member()?;
    let runs = primary.state == MemberLifecycleState::Running;
    let wanted = runs && is_watched(cache, shard) && shard.coordinated.is_none();
    primary.address.filter(|_| wanted)
}

/// A Sentinel's quorum setting: two of the three zones. A Sentinel that knows no promotable replica only votes: if elected, it
/// would do nothing, and block the others for seconds.
#[must_use]
pub fn quorum(seen: SentinelCacheView) -> u16 {
    if seen.replicas > 0 { 2 } else { ONLY_VOTES }
}

/// Whether a zone's Sentinel may start to replace a silent primary, which it has considered down for `down_ms`.
///
/// The two remaining Sentinels would otherwise start together. Each would vote for itself, and they would try again only after 4
/// s.
#[must_use]
pub fn may_start_election(shard: &Shard, zone: &ZoneName, down_ms: u64) -> bool {
    let first = witnesses(shard)
        .first()
        .and_then(|number| shard.members[number].zone());
    down_ms >= HEAD_START_MS || first.is_none_or(|first| first == *zone)
}

/// Whether a Sentinel must be given the current primary's address. If it was pointed at a dead one, it never discovered any
/// replica, and cannot notice the new primary.
#[must_use]
pub fn needs_primary_address(seen: SentinelCacheView, at: SocketAddr, primary: SocketAddr) -> bool {
    seen.down && seen.replicas == 0 && at != primary
}

/// The shard's running replica with the highest replication offset, among those whose report satisfies `fits`.
#[must_use]
pub fn furthest(
    shard: &Shard,
    reports: &ShardMemberReports,
    fits: impl Fn(&MemberReport) -> bool,
) -> Option<MemberNumber> {
    let running = shard
        .replicas()
        .filter(|(_, member)| member.state == MemberLifecycleState::Running);
    let able = running.filter_map(|(number, _)| {
        let report = reports.get(&number)?;
        let able = report.engine == ReportedEngineState::Following && fits(report);
        able.then_some((report.offset, Reverse(number)))
    });
    able.max().map(|(_, number)| number.0)
}

/// Chooses the new primary of a lossless switchover: a replica whose link is up.
#[must_use]
pub fn decide_replacement_primary(
    shard: &Shard,
    reports: &ShardMemberReports,
) -> Option<MemberNumber> {
    furthest(shard, reports, |report| {
        report.link.is_some_and(|link| link.up && !link.copying)
    })
}

/// Whether a shard's primary is down, or its host no longer reports on it. A primary that came back as a replica with incomplete
/// data counts as gone too.
#[must_use]
pub fn is_primary_gone(shard: &Shard, reports: &ShardMemberReports) -> bool {
    let leads_nobody = |report: &MemberReport| match report.engine {
        ReportedEngineState::Down => true,
        ReportedEngineState::Following => !report.is_whole,
        _ => false,
    };
    let report = shard.primary.map(|primary| reports.get(&primary));
    report.is_some_and(|report| report.is_none_or(leads_nobody))
}

/// Chooses the replica to promote when the primary is gone and no Sentinel can elect one. `away_ms` is how long the primary's host
/// has been down. `seen` has the reports of the Sentinels on live hosts.
#[must_use]
pub fn decide_successor(
    cache: &Cache,
    shard: &Shard,
    reports: &ShardMemberReports,
    away_ms: u64,
    seen: &[SentinelCacheView],
) -> Option<MemberNumber> {
    let handing_over = shard.coordinated.as_ref().map(|coordinated| coordinated.to);
    let wanted = handing_over.is_some() || is_watched(cache, shard);
    if !is_primary_gone(shard, reports) || !wanted {
        return None;
    }
    let may_elect = seen.iter().any(|watched| watched.replicas > 0);
    let leads = |to: &MemberNumber| {
        let report = reports.get(to);
        report.is_some_and(|report| report.engine == ReportedEngineState::Leading)
    };
    if let Some(to) = handing_over.filter(leads).filter(|_| !may_elect) {
        return Some(to);
    }
    if let Some(successor) =
        successor_of_dead_primary(shard, reports).filter(|_| handing_over.is_none())
    {
        return Some(successor);
    }
    // Also wait from the time that the primary's host went down. Replicas may have lost the primary long before the Sentinels could
    // first hold an election.
    let is_host_there = shard.primary.is_some_and(|to| reports.contains_key(&to));
    if may_elect && !is_host_there && away_ms < FORGOTTEN_LOST_MS {
        return None;
    }
    let (lost_ms_min, fits) = promotion_delay(shard, reports);
    let has_lost =
        |report: &MemberReport| report.primary_lost && report.primary_lost_ms >= lost_ms_min;
    // Offsets of different epochs are not comparable: a replaced primary may have further, diverged writes.
    let whole = reports.values().filter(|report| report.is_whole);
    let newest = whole.map(|report| report.has_epoch).max().unwrap_or(0);
    let is_current = |report: &MemberReport| report.has_epoch == 0 || report.has_epoch >= newest;
    let mut replicas = shard
        .replicas()
        .filter_map(|(number, _)| reports.get(&number));
    let all = replicas.all(|report| report.engine == ReportedEngineState::Down || has_lost(report));
    let able = |report: &MemberReport| has_lost(report) && fits(report) && is_current(report);
    furthest(shard, reports, able).filter(|_| all)
}

/// Whether a replica has just seen its primary die.
#[must_use]
pub fn saw_death(report: &MemberReport) -> bool {
    report.primary_lost && report.primary_dead && report.primary_lost_ms < AT_ONCE_MS
}

/// The most advanced replica of a primary that has just died, once no replica can receive more from it.
fn successor_of_dead_primary(shard: &Shard, reports: &ShardMemberReports) -> Option<MemberNumber> {
    let mut replicas = shard
        .replicas()
        .filter_map(|(number, _)| reports.get(&number));
    let all =
        replicas.all(|report| report.engine == ReportedEngineState::Down || report.primary_lost);
    // A replica that has not synced from this primary since it started has an offset from another replication stream, which is not
    // comparable.
    let has_copied = |report: &MemberReport| report.is_whole && report.has_epoch == shard.epoch.0;
    let successor = furthest(shard, reports, |report| {
        report.primary_lost && has_copied(report)
    })?;
    (all && saw_death(reports.get(&successor)?)).then_some(successor)
}

/// How long replicas must be without their primary before one is promoted, and a predicate for those that are eligible.
fn promotion_delay(
    shard: &Shard,
    reports: &ShardMemberReports,
) -> (u64, fn(&MemberReport) -> bool) {
    if shard.coordinated.is_some() {
        return (HAND_OVER_LOST_MS, |_| true);
    }
    let is_host_there = shard.primary.is_some_and(|to| reports.contains_key(&to));
    if is_host_there && furthest(shard, reports, |report| report.is_whole).is_some() {
        return (WHOLE_LOST_MS, |report| report.is_whole);
    }
    (FORGOTTEN_LOST_MS, |_| true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture;
    use crate::model::{PlannedSwitchover, ReplicationLink, ShardNumber};
    use quorate_base::{Epoch, UnixMillis};

    const SHARD: ShardNumber = ShardNumber(1);

    fn report(engine: ReportedEngineState, offset: u64, lost_ms: Option<u64>) -> MemberReport {
        MemberReport {
            engine,
            epoch: Epoch(1),
            started: 0,
            link: (engine == ReportedEngineState::Following).then_some(ReplicationLink {
                up: lost_ms.is_none(),
                copying: false,
                lag_bytes: None,
            }),
            offset,
            memory_bytes: 0,
            primary_lost: lost_ms.is_some(),
            primary_lost_ms: lost_ms.unwrap_or(0),
            primary_dead: false,
            uncovered: false,
            is_whole: true,
            has_epoch: 0,
            measured_for: None,
            detail: None,
        }
    }

    fn hand_over_to(member: u16) -> PlannedSwitchover {
        PlannedSwitchover {
            to: MemberNumber(member),
            released: std::collections::BTreeSet::new(),
            since: UnixMillis(0),
            is_test: false,
        }
    }

    fn decide(
        hands_over: bool,
        of: &[(u16, MemberReport)],
        seen: &[SentinelCacheView],
    ) -> Option<u16> {
        let mut cache = fixture::cache(3);
        let shard = cache.topology.shards.get_mut(&SHARD).unwrap();
        shard.coordinated = hands_over.then(|| hand_over_to(2));
        let reports = of.iter().map(|(n, r)| (MemberNumber(*n), r.clone()));
        let shard = &cache.topology.shards[&SHARD];
        decide_successor(&cache, shard, &reports.collect(), 59_999, seen).map(|to| to.0)
    }

    #[test]
    fn one_sentinel_starts_an_election_and_the_other_steps_in_later() {
        let cache = fixture::cache(3);
        let shard = cache.topology.shards.values().next().unwrap();
        let starters = |down_ms| {
            shard
                .replicas()
                .filter(|(_, replica)| may_start_election(shard, &replica.zone().unwrap(), down_ms))
                .count()
        };
        assert_eq!([0, HEAD_START_MS].map(starters), [1, 2]);
    }

    #[test]
    fn a_primary_that_dies_while_it_hands_over_is_followed_by_the_furthest() {
        let lost = |offset, ms| report(ReportedEngineState::Following, offset, Some(ms));
        let linked = |offset| report(ReportedEngineState::Following, offset, None);
        let table = [
            (vec![(2, lost(5, 3_000)), (3, lost(9, 3_000))], Some(3)),
            (vec![(2, lost(5, 2_999)), (3, lost(9, 3_000))], None),
            (vec![(2, lost(5, 3_000)), (3, linked(9))], None),
            (vec![(2, lost(5, 3_000))], Some(2)),
            // The case in which the lost primary had already completed a switchover to node 2.
            (
                vec![
                    (2, report(ReportedEngineState::Leading, 5, None)),
                    (3, lost(9, 1)),
                ],
                Some(2),
            ),
            (
                vec![
                    (1, report(ReportedEngineState::Leading, 9, None)),
                    (2, lost(5, 9_000)),
                ],
                None,
            ),
            (
                vec![
                    (1, report(ReportedEngineState::Starting, 9, None)),
                    (2, lost(5, 9_000)),
                ],
                None,
            ),
            (
                vec![
                    (1, report(ReportedEngineState::Down, 0, None)),
                    (2, lost(5, 9_000)),
                ],
                Some(2),
            ),
        ];
        for (reports, wanted) in table {
            assert_eq!(decide(true, &reports, &[]), wanted, "{reports:?}");
        }
    }

    #[test]
    fn without_automatic_failover_a_lost_primary_is_followed_on_request_alone() {
        let mut cache = fixture::cache(3);
        cache.settings.automatic_failover = false;
        let lost = |offset| report(ReportedEngineState::Following, offset, Some(60_000));
        let reports =
            ShardMemberReports::from([(MemberNumber(2), lost(5)), (MemberNumber(3), lost(9))]);
        let shard = cache.topology.shards[&SHARD].clone();
        assert_eq!(decide_successor(&cache, &shard, &reports, 0, &[]), None);
        let coordinated = Some(hand_over_to(2));
        let shard = Shard {
            coordinated,
            ..shard
        };
        let successor = decide_successor(&cache, &shard, &reports, 0, &[]);
        assert_eq!(successor, Some(MemberNumber(3)), "the furthest");
    }

    /// No Sentinel can hold an election, and the crashed primary is about to restart with possibly incomplete data.
    #[test]
    fn a_replica_that_lacks_nothing_leads_before_a_crashed_primary_does() {
        let down = || (1, report(ReportedEngineState::Down, 0, None));
        let lost = |number, offset, ms, is_whole| {
            let report = report(ReportedEngineState::Following, offset, Some(ms));
            (number, MemberReport { is_whole, ..report })
        };
        let table = [
            (vec![down(), lost(2, 5, 20_000, true)], Some(2)),
            (vec![down(), lost(2, 5, 19_999, true)], None),
            (vec![down(), lost(2, 5, 20_000, false)], None),
            (vec![lost(2, 5, 20_000, true)], None),
            (
                vec![down(), lost(2, 5, 20_000, true), lost(3, 9, 20_000, false)],
                Some(2),
            ),
        ];
        for (reports, wanted) in table {
            assert_eq!(decide(false, &reports, &[]), wanted, "{reports:?}");
        }
    }

    #[test]
    fn sentinels_that_know_a_replica_decide_and_those_that_know_none_are_waited_for() {
        let lost = |ms| [(2, report(ReportedEngineState::Following, 5, Some(ms)))];
        let knows = |replicas| SentinelCacheView {
            others: 2,
            replicas,
            down: true,
        };
        assert_eq!(decide(false, &lost(60_000), &[knows(0), knows(1)]), None);
        assert_eq!(decide(false, &lost(59_999), &[knows(0)]), None);
        assert_eq!(decide(false, &lost(60_000), &[knows(0)]), Some(2));
    }

    #[test]
    fn a_replaced_primary_that_has_not_copied_its_successor_does_not_lead_again() {
        let lost = |offset, has_epoch| MemberReport {
            has_epoch,
            ..report(ReportedEngineState::Following, offset, Some(20_000))
        };
        let down = || (1, report(ReportedEngineState::Down, 0, None));
        let table = [
            ([(2, lost(9, 3)), (3, lost(5, 4))], Some(3)),
            ([(2, lost(9, 4)), (3, lost(5, 4))], Some(2)),
        ];
        for ([one, other], wanted) in table {
            assert_eq!(decide(false, &[down(), one, other], &[]), wanted);
        }
    }

    #[test]
    fn sentinels_that_know_a_replica_and_elect_nobody_have_a_minute() {
        let cache = fixture::cache(2);
        let shard = &cache.topology.shards[&SHARD];
        let knows = SentinelCacheView {
            others: 2,
            replicas: 1,
            down: true,
        };
        let decide = |lost_ms, away_ms| {
            let replica = report(ReportedEngineState::Following, 5, Some(lost_ms));
            let reports = ShardMemberReports::from([(MemberNumber(2), replica)]);
            decide_successor(&cache, shard, &reports, away_ms, &[knows]).is_some()
        };
        assert!(decide(60_000, 60_000));
        assert!(!decide(600_000, 59_999) && !decide(59_999, 60_000));
    }
}
