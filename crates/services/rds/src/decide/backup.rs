//! Decides when an instance's automated snapshots are taken, and when they expire together with their archived log.

use quorate_backup::{
    BASE_AGE_MAX_MS, BaseBackup, ExpiredBackups, RestorableRange, UnrestorableReason,
    decide_expiry, decide_restore, is_base_due, open_chain, restorable, retention_start,
};
use quorate_base::{UnixMillis, daily_window_began};
use quorate_control::StoredRecord;

use crate::model::SnapshotStatus;
use crate::model::{
    ArchivedLogOffset, DesiredInstanceState, Instance, InstanceContinuousBackup,
    InstanceRestoreSource, InstanceStatus, LogToReplay, Snapshot,
};

const DAY_MS: u64 = 24 * 3_600_000;

/// The next step for a DB instance's automated backups: taking or deleting snapshots, or deleting archived log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AutomatedBackupStep<'s> {
    /// Take another automated snapshot.
    Take,
    /// Delete the automated snapshot with this identifier.
    Remove(&'s str),
    /// Delete these automated snapshots, whose retention has ended, and the archived log that only they need.
    Expire(ExpiredBackups<ArchivedLogOffset>),
}

/// The automated snapshots that can serve as base backups for PITR.
#[must_use]
pub fn bases_of(automated: &[(&str, &Snapshot)]) -> Vec<BaseBackup<ArchivedLogOffset>> {
    let base = |(id, snapshot): &(&str, &Snapshot)| {
        let object = snapshot.object.as_ref()?;
        let is_complete = snapshot.status == SnapshotStatus::Available;
        is_complete.then_some(BaseBackup {
            id: (*id).to_owned(),
            place: object.log_from?,
            at: object.complete_at?,
        })
    };
    automated.iter().filter_map(base).collect()
}

/// The automated snapshots of the instance with this resource id, by their identifiers.
#[must_use]
pub fn automated_of<'s>(
    snapshots: impl IntoIterator<Item = &'s StoredRecord<Snapshot>>,
    resource_id: &str,
) -> Vec<(&'s str, &'s Snapshot)> {
    let snapshots = snapshots.into_iter().map(|s| (s.id.as_str(), &s.record));
    let is_own = |s: &Snapshot| s.automated && s.instance_resource_id == resource_id;
    snapshots.filter(|(_, snapshot)| is_own(snapshot)).collect()
}

/// The PITR windows of an instance that retains backups for `days`, oldest first.
#[must_use]
pub fn restorable_to(
    log: &InstanceContinuousBackup,
    automated: &[(&str, &Snapshot)],
    days: u32,
    now: UnixMillis,
) -> Vec<RestorableRange> {
    restorable(&log.chains, &bases_of(automated), days, now)
}

/// Chooses the base snapshot and archived log for a point-in-time restore of the DB instance with this resource id. Without a
/// target time `to`, it restores to the latest restorable time.
///
/// # Errors
/// When that point in time cannot be restored.
pub fn choose_restore(
    resource_id: &str,
    log: &InstanceContinuousBackup,
    automated: &[(&str, &Snapshot)],
    days: u32,
    to: Option<UnixMillis>,
    now: UnixMillis,
) -> Result<InstanceRestoreSource, UnrestorableReason> {
    let latest = restorable_to(log, automated, days, now)
        .last()
        .map(|s| s.latest);
    let restore_time = to.or(latest).ok_or(UnrestorableReason::Nothing)?;
    let plan = decide_restore(&log.chains, &bases_of(automated), days, restore_time, now)?;
    let base = automated.iter().find(|(id, _)| *id == plan.base);
    let object = base.and_then(|(_, snapshot)| snapshot.object.clone());
    Ok(InstanceRestoreSource {
        snapshot: plan.base,
        object: object.ok_or(UnrestorableReason::Nothing)?,
        log: Some(LogToReplay {
            of: resource_id.to_owned(),
            to,
            runs: plan.runs,
        }),
    })
}

/// Decides the next step of an instance's automated backups. `automated` are its snapshots, by identifier; `log` describes its
/// archived log.
#[must_use]
pub fn decide_backup<'s>(
    instance: &Instance,
    automated: &[(&'s str, &Snapshot)],
    log: &InstanceContinuousBackup,
    now: UnixMillis,
) -> Option<AutomatedBackupStep<'s>> {
    let days = instance.settings.backup_retention_days;
    let bases = bases_of(automated);
    if let Some(expired) = expired(log, &bases, days, now) {
        return Some(AutomatedBackupStep::Expire(expired));
    }
    let whole = |s: &Snapshot| s.status == SnapshotStatus::Available;
    let available = automated.iter().filter(|(_, snapshot)| whole(snapshot));
    let newest_available = available.map(|(_, snapshot)| snapshot.created_at).max();
    let is_old = |(id, snapshot): &(&str, &Snapshot)| {
        let is_newest = newest_available == Some(snapshot.created_at);
        let is_over = now.millis_since(snapshot.created_at) > u64::from(days) * DAY_MS;
        let is_base = bases.iter().any(|base| base.id == *id);
        match snapshot.status {
            // The last complete snapshot outlives its retention until a newer one is complete.
            SnapshotStatus::Available => days == 0 || (is_over && !is_newest && !is_base),
            SnapshotStatus::Failed => newest_available > Some(snapshot.created_at),
            SnapshotStatus::Creating | SnapshotStatus::Deleting => false,
        }
    };
    if let Some((id, _)) = automated.iter().find(|snapshot| is_old(snapshot)) {
        return Some(AutomatedBackupStep::Remove(id));
    }
    let is_free = instance.status == InstanceStatus::Available
        && instance.desired == DesiredInstanceState::Running;
    if days == 0 || !is_free {
        return None;
    }
    let is_taken = |(_, snapshot): &(&str, &Snapshot)| snapshot.status == SnapshotStatus::Creating;
    if automated.iter().any(is_taken) {
        return None;
    }
    let began = automated.iter();
    let began = began.map(|(_, s)| (s.created_at, s.status == SnapshotStatus::Failed));
    let window = &instance.settings.backup_window;
    // Take a new snapshot after a failed trial restore, or after log that a standby could not apply. Later restores must not depend
    // on the suspect snapshot or log.
    let failed = log.trial.as_ref().filter(|trial| trial.failure.is_some());
    let suspect_since = log.suspect.as_ref().map(|suspect| suspect.since);
    let doubted = failed.map(|trial| trial.began).max(suspect_since);
    if doubted.is_some_and(|doubted| began.clone().all(|(at, _)| at < doubted)) {
        return Some(AutomatedBackupStep::Take);
    }
    let is_due = if open_chain(&log.chains).is_some() {
        is_base_due(&log.chains, &bases, began.max(), window, now)
    } else {
        let newest = began.fold(instance.created_at, |newest, (at, _)| newest.max(at));
        let in_window = daily_window_began(window, now).is_some_and(|window| newest < window);
        in_window || now.millis_since(newest) > BASE_AGE_MAX_MS
    };
    is_due.then_some(AutomatedBackupStep::Take)
}

/// The backups whose retention has ended. Their age counts from the latest restorable time, so an instance whose archiving has
/// stalled keeps them.
fn expired(
    log: &InstanceContinuousBackup,
    bases: &[BaseBackup<ArchivedLogOffset>],
    days: u32,
    now: UnixMillis,
) -> Option<ExpiredBackups<ArchivedLogOffset>> {
    if log.chains.is_empty() {
        return None;
    }
    if days > 0 {
        // Expire nothing unless the log is being archived (a chain is open). A new chain continues the previous chain's offsets,
        // and they would restart if that were deleted. A snapshot from before the gap would then be mistaken for a base of the
        // later log.
        open_chain(&log.chains)?;
        let start = retention_start(&log.chains, bases, now);
        return decide_expiry(&log.chains, bases, days, start);
    }
    let runs = log.chains.iter().flat_map(|chain| &chain.runs);
    Some(ExpiredBackups {
        bases: bases.iter().map(|base| base.id.clone()).collect(),
        folders: runs.map(|run| run.folder.clone()).collect(),
        chains: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use quorate_backup::{ArchivedLogRun, LogChain};

    use super::*;
    use crate::model::{InstanceSettings, SnapshotObject};
    use crate::test_region::available_instance;

    /// The tests' current time: 03:15 UTC on an arbitrary day.
    const NOW: UnixMillis = UnixMillis(20_000 * DAY_MS + 15 * 60_000 + 3 * 3_600_000);

    fn ago(hours: u64) -> UnixMillis {
        UnixMillis(NOW.0 - hours * 3_600_000)
    }

    fn instance(days: u32, created_at: UnixMillis) -> Instance {
        let mut instance = available_instance();
        instance.created_at = created_at;
        instance.settings.backup_retention_days = days;
        instance.settings.backup_window = String::from("03:00-03:30");
        instance
    }

    fn decide(instance: &Instance, of: &[(u64, SnapshotStatus)]) -> Option<String> {
        let snapshots: Vec<(String, Snapshot)> = of
            .iter()
            .map(|(hours, status)| {
                let snapshot = Snapshot {
                    status: *status,
                    ..Snapshot::of("one", instance, String::from("s"), ago(*hours))
                };
                (hours.to_string(), snapshot)
            })
            .collect();
        let borrowed: Vec<_> = snapshots.iter().map(|(id, s)| (id.as_str(), s)).collect();
        let none = InstanceContinuousBackup::default();
        decide_backup(instance, &borrowed, &none, NOW).map(|step| match step {
            AutomatedBackupStep::Take => String::from("take"),
            AutomatedBackupStep::Remove(id) => id.to_owned(),
            AutomatedBackupStep::Expire(expired) => format!("{expired:?}"),
        })
    }

    #[test]
    fn one_is_taken_in_each_window_and_when_a_window_was_missed() {
        use SnapshotStatus::{Available, Creating, Failed};
        let old = instance(7, ago(100));
        assert_eq!(decide(&old, &[]).as_deref(), Some("take"));
        assert_eq!(decide(&old, &[(24, Available)]).as_deref(), Some("take"));
        assert_eq!(decide(&old, &[(0, Creating), (24, Available)]), None);
        assert_eq!(
            decide(&old, &[(0, Failed)]),
            None,
            "the next window tries again"
        );
        assert_eq!(decide(&instance(7, ago(0)), &[]), None, "it is new");
        let mut outside = instance(7, ago(100));
        outside.settings.backup_window = String::from("09:00-09:30");
        assert_eq!(decide(&outside, &[(24, Available)]), None);
        assert_eq!(
            decide(&outside, &[(26, Available)]).as_deref(),
            Some("take")
        );
    }

    #[test]
    fn old_ones_go_but_the_last_that_is_whole() {
        use SnapshotStatus::{Available, Failed};
        let two_days = instance(2, ago(1_000));
        let of = [(1, Available), (30, Available), (50, Available)];
        assert_eq!(decide(&two_days, &of).as_deref(), Some("50"));
        assert_eq!(decide(&two_days, &[(0, Failed), (90, Available)]), None);
        assert_eq!(
            decide(&two_days, &[(1, Available), (20, Failed)]).as_deref(),
            Some("20")
        );
        let none = instance(0, ago(1_000));
        assert_eq!(decide(&none, &[(1, Available)]).as_deref(), Some("1"));
        assert_eq!(decide(&none, &[]), None);
    }

    /// Builds an archived log of this many hours in two folders, with a base snapshot at the start of each.
    fn with_log(
        instance: &Instance,
        hours: u64,
    ) -> (InstanceContinuousBackup, Vec<(String, Snapshot)>) {
        let run = |folder: &str, after, end| ArchivedLogRun {
            folder: folder.to_owned(),
            after: ArchivedLogOffset(after),
            end: ArchivedLogOffset(end),
            files: 1,
        };
        let log = InstanceContinuousBackup {
            chains: vec![LogChain {
                since: ago(hours),
                until: NOW,
                groups: 1,
                runs: vec![run("a", 0, 10), run("b", 10, 20)],
                ended: None,
            }],
            ..InstanceContinuousBackup::default()
        };
        let base = |id: &str, place, at| {
            let object = SnapshotObject {
                name: id.to_owned(),
                size_bytes: 1,
                data_bytes: 1,
                log_from: Some(ArchivedLogOffset(place)),
                complete_at: Some(at),
            };
            let snapshot = Snapshot {
                status: SnapshotStatus::Available,
                object: Some(object),
                ..Snapshot::of("one", instance, id.to_owned(), at)
            };
            (id.to_owned(), snapshot)
        };
        let bases = vec![
            base("first", 0, ago(hours)),
            base("second", 10, ago(hours / 2)),
        ];
        (log, bases)
    }

    #[test]
    fn a_chain_that_has_ended_stays_until_the_next_one_begins() {
        let instance = instance(1, ago(0));
        let (mut log, bases) = with_log(&instance, 2);
        // No log was archived after the only base snapshot.
        log.chains[0].runs.truncate(1);
        log.chains[0].ended = Some(String::from("a gap"));
        let (id, second) = &bases[1];
        assert_eq!(decide_backup(&instance, &[(id, second)], &log, NOW), None);
    }

    #[test]
    fn a_log_without_a_base_gets_one_and_what_is_too_old_goes_with_its_log() {
        let instance = instance(1, ago(0));
        let (log, bases) = with_log(&instance, 60);
        let borrowed: Vec<_> = bases.iter().map(|(id, s)| (id.as_str(), s)).collect();
        let due = decide_backup(&instance, &[], &log, NOW);
        assert_eq!(due, Some(AutomatedBackupStep::Take), "a new instance, too");
        let Some(AutomatedBackupStep::Expire(expired)) =
            decide_backup(&instance, &borrowed, &log, NOW)
        else {
            panic!("the first base is older than a day, and so is the second");
        };
        assert_eq!(expired.bases, ["first"]);
        assert_eq!(expired.folders.into_iter().collect::<Vec<_>>(), ["a"]);

        let off = Instance {
            settings: InstanceSettings {
                backup_retention_days: 0,
                ..instance.settings.clone()
            },
            ..instance
        };
        let Some(AutomatedBackupStep::Expire(expired)) = decide_backup(&off, &borrowed, &log, NOW)
        else {
            panic!("backups are off");
        };
        assert_eq!(
            (
                expired.bases.len(),
                expired.folders.len(),
                expired.chains.len()
            ),
            (2, 2, 0)
        );
    }
}
