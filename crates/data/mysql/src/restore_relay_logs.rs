//! Selects from an archived binlog the transactions that a restored copy lacks, and writes them as relay logs for its applier.
//!
//! Invariants
//! - A transaction is written whole or not at all, once, and in the order of the log.
//! - Nothing is missing between the copy and what is written: each file must begin where the transactions so far end.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

use quorate_base::UnixMillis;

use crate::binlog::{
    BinlogEventKind, BinlogReader, BinlogTransactionHeader, MAGIC, previous, start_of_stream,
};
use crate::event_scheduler_tracking::ScheduledEventStatuses;
use crate::gtid_domains::is_domain;
use crate::gtid_set::GtidSet;

/// The archived binlog of one primary. After a promotion, the archive continues with the new primary's binlog.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchivedPrimaryBinlog {
    /// The binlog's files, in order.
    pub files: Vec<ArchivedBinlogFile>,
    /// Whether this primary's binlog was archived after the restore's target time. If so, the archived log between the previous
    /// primary's binlog and this one was not fetched.
    pub is_later: bool,
    /// When the end of this binlog was archived, if known.
    pub archived_at: Option<UnixMillis>,
}

/// One file of an archived log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedBinlogFile {
    /// The path of the binlog file.
    pub path: PathBuf,
    /// Bytes archived before the restore's target time. They are replayed whatever their timestamps, because sessions may set
    /// their own.
    pub early_bytes: u64,
}

/// The point at which a restore stops replaying the binlog.
#[derive(Debug, Clone)]
pub(crate) enum ReplayTarget {
    /// The replay stops at this point in time; without one, at the binlog's end.
    PointInTime(Option<UnixMillis>),
    /// The replay stops before the first transaction that is not in this GTID set.
    Seen(GtidSet),
}

/// The relay logs that roll a restored backup forward to a point in time.
#[derive(Debug)]
pub(crate) struct RestoreRelayLogs {
    folder: PathBuf,
    /// The prefix of the relay log files' names.
    stem: &'static str,
    /// The transaction timestamps, in microseconds, that count as after the restore's target time. They are set for each primary's
    /// binlog.
    late_us: Range<u64>,
    /// The transactions to replay, if the restore ends at a GTID set and not at a time.
    seen: Option<GtidSet>,
    /// The names of the relay log files, in order.
    pub(crate) files: Vec<String>,
    /// The GTIDs that the restored copy will have once these relay logs are applied.
    pub(crate) reached: GtidSet,
    /// The number of transactions that end in `ROLLBACK` after non-transactional changes. MariaDB's applier does not always count
    /// these.
    pub(crate) rollbacks: u64,
    pub(crate) events: ScheduledEventStatuses,
}

/// Why copying transactions from an archived binlog file into a relay log stopped.
#[derive(Debug, PartialEq, Eq)]
enum RelayCopyStopReason {
    ForNextFile,
    ForNextLeg,
    AtTargetTime,
}

impl RestoreRelayLogs {
    /// Converts archived binlogs (`legs`) into relay logs in `folder`, for a restored backup that already has the transactions
    /// `has`. Removes each archived binlog file once it is consumed. Blocks.
    pub(crate) fn write(
        (folder, stem): (&Path, &'static str),
        legs: &[ArchivedPrimaryBinlog],
        has: GtidSet,
        until: ReplayTarget,
    ) -> io::Result<RestoreRelayLogs> {
        let (to, seen) = match until {
            ReplayTarget::PointInTime(to) => (to, None),
            ReplayTarget::Seen(seen) => (None, Some(seen)),
        };
        let mut relay = RestoreRelayLogs {
            folder: folder.to_owned(),
            stem,
            late_us: 0..0,
            seen,
            files: Vec::new(),
            reached: has,
            rollbacks: 0,
            events: ScheduledEventStatuses::default(),
        };
        let previous_of =
            |file: Option<&ArchivedBinlogFile>| file.map(|file| previous(&file.path)).transpose();
        for (at, leg) in legs.iter().enumerate() {
            // Each leg is one primary's binlog. If that primary crashed, the leg may end with transactions that must not be
            // replayed. Its successor never got them, or it rolled them back at its next start.
            relay.late_us = late_us(to, leg.archived_at);
            let of_leg = previous_of(leg.files.first().filter(|_| leg.is_later))?;
            if of_leg.is_some_and(|before| !relay.reached.covers(&before)) {
                break;
            }
            let of_next_leg = previous_of(legs.get(at + 1).and_then(|next| next.files.first()))?;
            for (at, file) in leg.files.iter().enumerate() {
                let of_next_file = previous_of(leg.files.get(at + 1))?;
                let added = relay.add(file, of_next_file.as_ref(), of_next_leg.as_ref());
                let name = file.path.file_name().unwrap_or_default().display();
                let left = added.map_err(|e| io::Error::new(e.kind(), format!("{name}: {e}")))?;
                fs::remove_file(&file.path)?;
                match left {
                    RelayCopyStopReason::ForNextFile => {}
                    RelayCopyStopReason::ForNextLeg => break,
                    RelayCopyStopReason::AtTargetTime => return Ok(relay),
                }
            }
        }
        Ok(relay)
    }

    /// Copies the transactions that a restore needs from one archived binlog file into a relay log. `of_next_file` and
    /// `of_next_leg` bound them: the GTIDs executed before the next file, and before the next primary's binlog.
    fn add(
        &mut self,
        file: &ArchivedBinlogFile,
        of_next_file: Option<&GtidSet>,
        of_next_leg: Option<&GtidSet>,
    ) -> io::Result<RelayCopyStopReason> {
        let mut log = BinlogReader::open(&file.path)?;
        let name = format!("{}.{:06}", self.stem, self.files.len() + 1);
        let path = self.folder.join(&name);
        let mut out = BufWriter::with_capacity(1 << 20, File::create(&path)?);
        out.write_all(&MAGIC)?;
        let mut is_wanted = false;
        let mut has_any = false;
        let left = loop {
            match log.next_event()? {
                None => break RelayCopyStopReason::ForNextFile,
                Some(BinlogEventKind::Previous(before)) if !self.reached.covers(&before) => {
                    return Err(io::Error::other("transactions before it are missing"));
                }
                Some(BinlogEventKind::Format { .. } | BinlogEventKind::Previous(_)) => {
                    log.copy_event(&mut out)?
                }
                Some(BinlogEventKind::Begin(begun)) => {
                    let lacks = |set: &GtidSet| !set.contains(&begun.server, begun.number);
                    is_wanted = !self.reached.contains(&begun.server, begun.number);
                    let is_late =
                        log.position() >= file.early_bytes && self.late_us.contains(&begun.time_us);
                    if of_next_leg.is_some_and(lacks) {
                        break RelayCopyStopReason::ForNextLeg;
                    } else if of_next_file.is_some_and(lacks) {
                        break RelayCopyStopReason::ForNextFile;
                    } else if is_wanted && (is_late || self.seen.as_ref().is_some_and(lacks)) {
                        break RelayCopyStopReason::AtTargetTime;
                    } else if is_wanted {
                        if !has_any && !is_domain(&begun.server) {
                            // Begin the relay log with a rotate event. Without one, MySQL 8.4 takes the last relay log for torn and
                            // removes it, if it begins with a non-InnoDB change.
                            out.write_all(&start_of_stream(self.files.len() + 1))?;
                        }
                        self.count(&begun);
                        has_any = true;
                        log.copy_event(&mut out)?;
                    }
                }
                Some(BinlogEventKind::Change) if is_wanted => {
                    if let Some(statement) = log.statement()? {
                        self.rollbacks += u64::from(statement.text == b"ROLLBACK");
                        self.events.note(&statement);
                    }
                    log.copy_event(&mut out)?;
                }
                Some(BinlogEventKind::Change | BinlogEventKind::Note) => {}
            }
        };
        out.flush()?;
        if has_any {
            self.files.push(name);
        } else {
            fs::remove_file(path)?;
        }
        Ok(left)
    }

    fn count(&mut self, begun: &BinlogTransactionHeader) {
        // A MariaDB GTID position implies all lower sequence numbers.
        let first = if is_domain(&begun.server) {
            1
        } else {
            begun.number
        };
        self.reached.add(&begun.server, (first, begun.number));
    }
}

/// The binlog timestamps, in microseconds, that count as after the restore's target time. The range ends shortly after the binlog
/// was archived, since only a client's `SET timestamp` can give a later one. MariaDB logs whole seconds, so a target inside a
/// second restores all of that second.
fn late_us(to: Option<UnixMillis>, archived_at: Option<UnixMillis>) -> Range<u64> {
    const ARCHIVING_MAX_MS: u64 = 60_000;
    let us = |ms: Option<u64>| ms.map_or(u64::MAX, |ms| ms.saturating_mul(1_000));
    us(to.map(|to| to.0))..us(archived_at.map(|at| at.0.saturating_add(ARCHIVING_MAX_MS)))
}

#[cfg(test)]
mod tests;
