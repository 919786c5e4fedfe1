//! Decides when to take base backups, which times are restorable, and which backups have expired.
//!
//! A point in time can be restored when the chain of log that it lies in has a base backup before it. Retention counts back from
//! the last restorable time, so a database that was switched off keeps what it had until something newer can be restored.

use std::collections::BTreeSet;

use quorate_base::{UnixMillis, daily_window_began};

use crate::archived_log_ranges::{ArchivedLogRun, LogChain, open_chain};

/// Backoff after a failed base backup.
pub const BASE_PAUSE_MS: u64 = 600_000;
/// If the newest base backup is older than this, the backup window was missed, and a backup is taken outside it.
pub const BASE_AGE_MAX_MS: u64 = 25 * 3_600_000;
const DAY_MS: u64 = 24 * 3_600_000;

/// A base backup in the archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BaseBackup<P> {
    /// The base backup's identifier.
    pub id: String,
    /// The position in the database's log after which replay starts, when this base backup is restored.
    pub place: P,
    /// The earliest time that can be restored from this base backup.
    pub at: UnixMillis,
}

/// Whether a base backup is due. `newest` is the start time of the latest one, and whether it failed.
#[must_use]
pub fn is_base_due<P: Copy + Default + Ord>(
    chains: &[LogChain<P>],
    bases: &[BaseBackup<P>],
    newest: Option<(UnixMillis, bool)>,
    window: &str,
    now: UnixMillis,
) -> bool {
    let Some(chain) = open_chain(chains) else {
        return false;
    };
    if let Some((began, true)) = newest
        && now.millis_since(began) < BASE_PAUSE_MS
    {
        return false;
    }
    // A base backup counts for this chain of archived log even if it lies beyond the chain's current end.
    let has_base = bases.iter().any(|base| base.place >= chain.after());
    let Some((began, is_failed)) = newest.filter(|_| has_base) else {
        return true;
    };
    let in_window =
        daily_window_began(window, now).is_some_and(|window| began < window || is_failed);
    in_window || now.millis_since(began) > BASE_AGE_MAX_MS
}

/// A time range in which PITR can reach every point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestorableRange {
    /// The earliest restorable time.
    pub earliest: UnixMillis,
    /// The latest restorable time.
    pub latest: UnixMillis,
}

/// The restorable time ranges, oldest first.
#[must_use]
pub fn restorable<P: Copy + Default + Ord>(
    chains: &[LogChain<P>],
    bases: &[BaseBackup<P>],
    retention_days: u32,
    now: UnixMillis,
) -> Vec<RestorableRange> {
    let horizon = horizon(retention_days, retention_start(chains, bases, now));
    let stretch = |chain: &LogChain<P>| {
        let first = of_chain(chain, bases).map(|base| base.at).min()?;
        let earliest = first.max(horizon);
        (earliest <= chain.until).then_some(RestorableRange {
            earliest,
            latest: chain.until,
        })
    };
    chains.iter().filter_map(stretch).collect()
}

/// The time from which retention counts back: the latest restorable time, or else that of the newest base backup.
#[must_use]
pub fn retention_start<P: Copy + Default + Ord>(
    chains: &[LogChain<P>],
    bases: &[BaseBackup<P>],
    now: UnixMillis,
) -> UnixMillis {
    let has_base = |chain: &&LogChain<P>| of_chain(chain, bases).any(|base| base.at <= chain.until);
    let last = chains
        .iter()
        .filter(has_base)
        .map(|chain| chain.until)
        .max();
    let newest_base = || bases.iter().map(|base| base.at).max();
    last.or_else(newest_base).unwrap_or(now).min(now)
}

fn horizon(retention_days: u32, now: UnixMillis) -> UnixMillis {
    UnixMillis(now.0.saturating_sub(u64::from(retention_days) * DAY_MS))
}

/// The base backups onto which a contiguous range of archived log (chain) can be replayed.
fn of_chain<'a, P: Copy + Default + Ord>(
    chain: &'a LogChain<P>,
    bases: &'a [BaseBackup<P>],
) -> impl Iterator<Item = &'a BaseBackup<P>> {
    let from = chain.after();
    let to = chain.end();
    bases
        .iter()
        .filter(move |base| from <= base.place && base.place <= to)
}

/// The base backup and log that a point-in-time restore needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestorePlan<P> {
    /// The base backup's identifier.
    pub base: String,
    /// The log to replay. It may start before the base backup.
    pub runs: Vec<ArchivedLogRun<P>>,
    /// The number of protection groups that the restored Aurora volume needs. See [`LogChain::groups`].
    pub groups: u32,
}

/// Why a point in time cannot be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnrestorableReason {
    /// No base backup with archived log exists yet.
    Nothing,
    /// The restore's target time is before this earliest restorable time.
    TooEarly(UnixMillis),
    /// The restore's target time is after this latest restorable time.
    TooLate(UnixMillis),
    /// The restore's target time falls between these two times, for which no log is archived.
    Gap(UnixMillis, UnixMillis),
}

/// Chooses the base backup and log for a point-in-time restore.
///
/// # Errors
/// When that point in time cannot be restored.
pub fn decide_restore<P: Copy + Default + Ord>(
    chains: &[LogChain<P>],
    bases: &[BaseBackup<P>],
    retention_days: u32,
    to: UnixMillis,
    now: UnixMillis,
) -> Result<RestorePlan<P>, UnrestorableReason> {
    let stretches = restorable(chains, bases, retention_days, now);
    let (Some(first), Some(last)) = (stretches.first(), stretches.last()) else {
        return Err(UnrestorableReason::Nothing);
    };
    if to < first.earliest {
        return Err(UnrestorableReason::TooEarly(first.earliest));
    }
    if to > last.latest {
        return Err(UnrestorableReason::TooLate(last.latest));
    }
    let plan = |chain: &LogChain<P>| {
        let before = of_chain(chain, bases).filter(|base| base.at <= to && to <= chain.until);
        let base = before.max_by_key(|base| (base.at, base.place))?;
        let needed = chain.runs.iter().filter(|run| run.end > base.place);
        Some(RestorePlan {
            base: base.id.clone(),
            runs: needed.cloned().collect(),
            groups: chain.groups,
        })
    };
    chains.iter().rev().find_map(plan).ok_or_else(|| {
        let before = stretches.iter().rfind(|stretch| stretch.latest < to);
        let after = stretches.iter().find(|stretch| stretch.earliest > to);
        UnrestorableReason::Gap(
            before.unwrap_or(first).latest,
            after.unwrap_or(last).earliest,
        )
    })
}

/// Backups that are past retention.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpiredBackups<P> {
    /// The identifiers of the base backups that are past their retention period.
    pub bases: Vec<String>,
    /// The archive folders of expired log files.
    pub folders: BTreeSet<String>,
    /// The archived log chains that remain.
    pub chains: Vec<LogChain<P>>,
}

impl<P> Default for ExpiredBackups<P> {
    fn default() -> ExpiredBackups<P> {
        ExpiredBackups {
            bases: Vec::new(),
            folders: BTreeSet::new(),
            chains: Vec::new(),
        }
    }
}

/// Finds the expired backups, if any. The last base backup before the retention window stays, with its log.
///
/// `start` is [`retention_start`] while the database exists. The backups of a deleted one age by the clock.
#[must_use]
pub fn decide_expiry<P: Copy + Default + Ord>(
    chains: &[LogChain<P>],
    bases: &[BaseBackup<P>],
    retention_days: u32,
    start: UnixMillis,
) -> Option<ExpiredBackups<P>> {
    let horizon = horizon(retention_days, start);
    let mut expired = ExpiredBackups::default();
    let mut kept: BTreeSet<&str> = bases
        .iter()
        .filter(|base| base.at > horizon)
        .map(|base| base.id.as_str())
        .collect();
    for chain in chains {
        if chain.until > horizon {
            let before = of_chain(chain, bases).filter(|base| base.at <= horizon);
            let newest = before.max_by_key(|base| (base.at, base.place));
            kept.extend(newest.map(|base| base.id.as_str()));
        }
    }
    for chain in chains {
        let own_bases = || of_chain(chain, bases).filter(|base| kept.contains(base.id.as_str()));
        let lowest = own_bases().map(|base| base.place).min();
        // A base backup with no later writes needs no archived log to be restored. Keep the last folder of archived log files
        // anyway: its log chain is the only record of the latest restorable time.
        let is_restorable = own_bases().any(|base| base.at <= chain.until);
        let is_open = chain.ended.is_none();
        let last = chain.runs.len().saturating_sub(1);
        let (stays, goes): (Vec<_>, Vec<_>) =
            chain.runs.iter().enumerate().partition(|(index, run)| {
                let is_last = (is_open || is_restorable) && *index == last;
                is_last || lowest.map_or(is_open, |lowest| run.end > lowest)
            });
        expired
            .folders
            .extend(goes.iter().map(|(_, run)| run.folder.clone()));
        if !stays.is_empty() {
            expired.chains.push(LogChain {
                runs: stays.into_iter().map(|(_, run)| run.clone()).collect(),
                ..chain.clone()
            });
        }
    }
    let goes = bases.iter().filter(|base| !kept.contains(base.id.as_str()));
    expired.bases = goes.map(|base| base.id.clone()).collect();
    (!expired.bases.is_empty() || !expired.folders.is_empty()).then_some(expired)
}

#[cfg(test)]
mod tests;
