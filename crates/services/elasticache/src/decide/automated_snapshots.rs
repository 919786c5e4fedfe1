//! Decides when a cache's automated snapshots are taken, and when they expire.

use quorate_base::{UnixMillis, daily_window_began};

use crate::model::{
    Cache, CacheRunIntent, CacheStatus, MemberNumber, QueuedCacheOperation, ShardNumber, Snapshot,
    SnapshotStatus, SnapshotTrigger,
};

const DAY_MS: u64 = 24 * 3_600_000;

/// The name of the automated snapshot that is due, if any. One is taken in each daily snapshot window. `newest` is when the cache's
/// last automated snapshot began, whether or not it succeeded.
#[must_use]
pub fn decide_daily(
    id: &str,
    cache: &Cache,
    newest: Option<UnixMillis>,
    now: UnixMillis,
) -> Option<String> {
    let free = cache.status == CacheStatus::Available
        && cache.desired == CacheRunIntent::Running
        && cache.orders.is_empty()
        && cache.restore_from.is_none();
    if !free || !cache.has_snapshots() || cache.settings.snapshot_retention_days == 0 {
        return None;
    }
    let began = daily_window_began(&cache.settings.snapshot_window, now)?;
    if newest.is_some_and(|newest| newest >= began) {
        return None;
    }
    let minute: String = now.to_iso8601().chars().take(16).collect();
    // Name the automated snapshot as AWS does, as in `automatic.shop-2026-11-24-03-15`.
    Some(format!(
        "automatic.{id}-{}",
        minute.replace(['T', ':'], "-")
    ))
}

/// The background action that is due for a stored snapshot, such as copying or removing it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotMaintenanceAction {
    /// The snapshot needs no action.
    Keep,
    /// The snapshot is a copy whose data must still be copied from its source.
    Copy,
    /// The snapshot's data must be exported to a user's bucket.
    Export,
    /// The snapshot's data must be deleted from the archive, and then its catalog record.
    Remove,
    /// The snapshot has expired, because it is past its retention or its cache is gone. It must be marked for deletion.
    Expire,
    /// The snapshot has failed, because its cache or the request to take it is gone.
    Abandon,
}

/// Whether a snapshot is the newest automated one of its cache that can be restored.
#[must_use]
pub fn is_last_backup<'a>(
    snapshot: &Snapshot,
    mut all: impl Iterator<Item = &'a Snapshot>,
) -> bool {
    let is_backup = |s: &Snapshot| {
        s.source == SnapshotTrigger::Automated
            && s.status == SnapshotStatus::Available
            && s.resource_id == snapshot.resource_id
    };
    is_backup(snapshot)
        && !all.any(|other| is_backup(other) && other.created_at > snapshot.created_at)
}

/// Decides the background action that is due for a snapshot. `own` is its cache, if that exists.
///
/// `is_needed` is true if a copy or a restore reads the snapshot, or if it is an existing cache's last backup. Such a backup
/// outlives its retention until a newer one exists.
///
/// Automated snapshots are deleted with their cache, as in AWS ("Deleting a backup" in the user guide). Without a retention period
/// none are taken, and existing ones stay.
#[must_use]
pub fn decide_upkeep(
    name: &str,
    snapshot: &Snapshot,
    own: Option<&Cache>,
    is_needed: bool,
    now: UnixMillis,
) -> SnapshotMaintenanceAction {
    match snapshot.status {
        SnapshotStatus::Copying => SnapshotMaintenanceAction::Copy,
        SnapshotStatus::Available if snapshot.export_to.is_some() => {
            SnapshotMaintenanceAction::Export
        }
        SnapshotStatus::Deleting => SnapshotMaintenanceAction::Remove,
        SnapshotStatus::Creating if own.is_some_and(|cache| is_taken_of(cache, name)) => {
            SnapshotMaintenanceAction::Keep
        }
        SnapshotStatus::Creating => SnapshotMaintenanceAction::Abandon,
        _ if snapshot.source == SnapshotTrigger::Manual || is_needed => {
            SnapshotMaintenanceAction::Keep
        }
        SnapshotStatus::Restoring => SnapshotMaintenanceAction::Keep,
        SnapshotStatus::Available | SnapshotStatus::Failed => {
            let days = own.map(|cache| u64::from(cache.settings.snapshot_retention_days));
            let age_ms = now.millis_since(snapshot.created_at);
            match days {
                None => SnapshotMaintenanceAction::Expire,
                Some(days) if days > 0 && age_ms > days * DAY_MS => {
                    SnapshotMaintenanceAction::Expire
                }
                Some(_) => SnapshotMaintenanceAction::Keep,
            }
        }
    }
}

/// Whether the cache has a pending request for a snapshot of this name.
fn is_taken_of(cache: &Cache, name: &str) -> bool {
    let ordered = |order: &QueuedCacheOperation| matches!(order, QueuedCacheOperation::Snapshot { name: n, .. } if n == name);
    let last =
        matches!(&cache.desired, CacheRunIntent::Deleted { final_snapshot: Some(n) } if n == name);
    last || cache.orders.iter().any(ordered)
}

/// The cache node that `SnapshottingClusterId` selects for taking snapshots. None if the replication group has no such node, or is
/// in cluster mode.
#[must_use]
pub fn chosen_for_snapshots(id: &str, cache: &Cache) -> Option<(ShardNumber, MemberNumber)> {
    let named = cache.settings.snapshotting_cluster.as_ref()?;
    let (shard, its) = cache.topology.shards.iter().next()?;
    let mut members = its.members.iter();
    let (number, _) = members.find(|(number, member)| {
        named.eq_ignore_ascii_case(&member.cluster_id_in(id, None, **number))
    })?;
    (!cache.settings.cluster_mode).then_some((*shard, *number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::fixture;
    use crate::model::CacheApiResourceKind;

    fn at(text: &str) -> UnixMillis {
        UnixMillis::from_iso8601(text).unwrap()
    }

    fn daily(window: &str, newest: Option<&str>, now: &str) -> Option<String> {
        let mut cache = fixture::cache(2);
        cache.settings.snapshot_retention_days = 3;
        cache.settings.snapshot_window = window.to_owned();
        decide_daily("shop", &cache, newest.map(at), at(now))
    }

    #[test]
    fn one_is_taken_in_each_window() {
        let window = "04:00-05:00";
        for (newest, now, due) in [
            (None, "2026-11-24T03:59:59Z", false),
            (None, "2026-11-24T04:00:00Z", true),
            (None, "2026-11-24T04:59:59Z", true),
            (None, "2026-11-24T05:00:00Z", false),
            (Some("2026-11-24T04:00:00Z"), "2026-11-24T04:30:00Z", false),
            (Some("2026-11-23T04:59:00Z"), "2026-11-24T04:00:00Z", true),
        ] {
            assert_eq!(
                daily(window, newest, now).is_some(),
                due,
                "{newest:?} {now}"
            );
        }
        assert_eq!(
            daily(window, None, "2026-11-24T04:07:30Z").as_deref(),
            Some("automatic.shop-2026-11-24-04-07")
        );
    }

    #[test]
    fn a_window_may_span_midnight() {
        let window = "23:30-00:30";
        assert!(daily(window, None, "2026-11-24T00:10:00Z").is_some());
        let before = Some("2026-11-23T23:40:00Z");
        assert_eq!(daily(window, before, "2026-11-24T00:10:00Z"), None);
        assert!(daily(window, before, "2026-11-24T23:35:00Z").is_some());
        assert_eq!(daily(window, None, "2026-11-24T00:30:00Z"), None);
        assert_eq!(daily("always", None, "2026-11-24T00:30:00Z"), None);
    }

    #[test]
    fn none_is_taken_of_a_cache_that_is_busy_or_keeps_none() {
        let now = at("2026-11-24T04:30:00Z");
        let changes: [fn(&mut Cache); 5] = [
            |c| c.settings.snapshot_retention_days = 0,
            |c| c.status = CacheStatus::Modifying,
            |c| {
                c.desired = CacheRunIntent::Deleted {
                    final_snapshot: None,
                }
            },
            |c| c.kind = CacheApiResourceKind::Memcached,
            |c| c.restore_from = Some(String::from("s")),
        ];
        for (number, change) in changes.into_iter().enumerate() {
            let mut cache = fixture::cache(2);
            cache.settings.snapshot_retention_days = 3;
            assert!(decide_daily("shop", &cache, None, now).is_some());
            change(&mut cache);
            assert_eq!(decide_daily("shop", &cache, None, now), None, "{number}");
        }
    }

    #[test]
    fn old_automated_ones_go_and_so_do_those_of_caches_that_are_gone() {
        let mut cache = fixture::cache(2);
        cache.settings.snapshot_retention_days = 2;
        let mut snapshot = fixture::snapshot(&cache);
        snapshot.status = SnapshotStatus::Available;
        snapshot.source = SnapshotTrigger::Automated;
        let upkeep = |snapshot: &Snapshot, own, in_use, days| {
            decide_upkeep("s", snapshot, own, in_use, UnixMillis(days * DAY_MS))
        };
        assert_eq!(
            upkeep(&snapshot, Some(&cache), false, 2),
            SnapshotMaintenanceAction::Keep
        );
        assert_eq!(
            upkeep(&snapshot, Some(&cache), false, 3),
            SnapshotMaintenanceAction::Expire
        );
        assert_eq!(
            upkeep(&snapshot, Some(&cache), true, 3),
            SnapshotMaintenanceAction::Keep
        );
        assert_eq!(
            upkeep(&snapshot, None, false, 0),
            SnapshotMaintenanceAction::Expire
        );
        snapshot.source = SnapshotTrigger::Manual;
        assert_eq!(
            upkeep(&snapshot, None, false, 99),
            SnapshotMaintenanceAction::Keep
        );
    }

    #[test]
    fn the_last_backup_is_the_newest_automated_one_that_is_whole() {
        let of = |day, status| Snapshot {
            status,
            source: SnapshotTrigger::Automated,
            created_at: UnixMillis(day * DAY_MS),
            ..fixture::snapshot(&fixture::cache(2))
        };
        let all = [
            of(1, SnapshotStatus::Available),
            of(2, SnapshotStatus::Available),
            of(3, SnapshotStatus::Failed),
        ];
        let last = all.each_ref().map(|one| is_last_backup(one, all.iter()));
        assert_eq!(last, [false, true, false]);
    }

    #[test]
    fn one_that_nobody_is_to_take_has_failed() {
        let mut cache = fixture::cache(2);
        let snapshot = fixture::snapshot(&cache);
        let upkeep =
            |cache: Option<&Cache>| decide_upkeep("s", &snapshot, cache, false, UnixMillis(0));
        assert_eq!(upkeep(Some(&cache)), SnapshotMaintenanceAction::Abandon);
        assert_eq!(upkeep(None), SnapshotMaintenanceAction::Abandon);
        let name = String::from("s");
        let member = None;
        cache
            .orders
            .push(QueuedCacheOperation::Snapshot { name, member });
        assert_eq!(upkeep(Some(&cache)), SnapshotMaintenanceAction::Keep);
        cache.orders.clear();
        let final_snapshot = Some(String::from("s"));
        cache.desired = CacheRunIntent::Deleted { final_snapshot };
        assert_eq!(upkeep(Some(&cache)), SnapshotMaintenanceAction::Keep);
    }
}
