//! The records of a write-ahead log that lies in a folder: as much of them as tells where a restore ends, and what it needs.
//!
//! The layouts are those of `xlog_internal.h`, `xlogrecord.h`, `xact.h` and `pg_control.h`, which are alike in versions 15 to 18.
//! Checksums are left to the server that replays the log.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use quorate_base::UnixMillis;
use quorate_engines::WalPosition;

use crate::mvcc_snapshot::MvccSnapshot;
use crate::wal_segment_ranges::TimelineHistory;

const PAGE_BYTES: u64 = 8_192;
const LONG_HEADER_BYTES: u64 = 40;
const RECORD_HEADER_BYTES: usize = 24;
/// The number of leading bytes of a WAL record that are parsed.
const HEAD_BYTES: usize = 64;
/// Flags of a WAL page header: the page continues a record, and the header is the long one of a segment's first page.
const CONTINUES: u64 = 1;
const LONG_HEADER: u64 = 2;
/// The ids of WAL resource managers, and of their record types.
const XLOG: u8 = 0;
const SWITCH: u8 = 0x40;
const BACKUP_END: u8 = 0x50;
const PARAMETER_CHANGE: u8 = 0x60;
const XACT: u8 = 1;
const COMMIT: u8 = 0x00;
const PREPARE: u8 = 0x10;
const ABORT: u8 = 0x20;
const COMMIT_PREPARED: u8 = 0x30;
const ABORT_PREPARED: u8 = 0x40;
/// The settings in a WAL record of the type `xl_parameter_change`, in the order of its fields.
const LIMITS: [&str; 5] = [
    "max_connections",
    "max_worker_processes",
    "max_wal_senders",
    "max_prepared_transactions",
    "max_locks_per_transaction",
];
/// PostgreSQL counts microseconds from the year 2000.
const YEAR_2000_MS: u64 = 946_684_800_000;

/// The WAL positions at which a base backup begins.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BackupStartPositions {
    /// The position of the first WAL record that the base backup needs.
    pub(crate) start: WalPosition,
    /// For a base backup taken from a standby: the LSN from which its data is consistent. Zero for one taken from a primary, whose
    /// WAL marks that point with an end-of-backup record.
    pub(crate) consistent_at: WalPosition,
}

/// The result of scanning the WAL up to a restore's target time.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct RestoreTargetWalScan {
    /// The last record to replay. None unless a transaction ends after the target time.
    ///
    /// A server that is given the target time itself replays up to just before the first later commit. By then a `DROP DATABASE`
    /// has removed its files.
    pub(crate) last: Option<WalPosition>,
    /// The highest values of limits such as `max_connections` that the source ran with. Replay stops on a server with lower ones.
    pub(crate) limits: BTreeMap<String, u64>,
}

/// The WAL position that corresponds to an MVCC snapshot.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct MvccSnapshotWalPosition {
    /// The last commit that the snapshot sees.
    pub(crate) at: Option<WalPosition>,
    /// Whether some commit before `at` in the WAL is, or may be, invisible to the MVCC snapshot. Commits become visible only
    /// approximately in WAL order.
    pub(crate) has_others: bool,
}

/// A reader of the WAL segment files in a folder.
pub(crate) struct WalReader<'a> {
    folder: &'a Path,
    ancestry: TimelineHistory,
    segment_bytes: u64,
    /// The WAL segment that was read last, with its number.
    segment: Option<(u64, Vec<u8>)>,
}

/// The leading bytes of one WAL record.
struct WalRecordPrefix {
    at: WalPosition,
    head: Vec<u8>,
}

impl<'a> WalReader<'a> {
    pub(crate) fn new(
        folder: &'a Path,
        ancestry: TimelineHistory,
        segment_bytes: u64,
    ) -> WalReader<'a> {
        WalReader {
            folder,
            ancestry,
            segment_bytes,
            segment: None,
        }
    }

    /// Scans the WAL from a base backup's start to the first transaction that ends after the time `to`, or else to the WAL's end.
    /// Blocks.
    pub(crate) fn survey(
        &mut self,
        backup: BackupStartPositions,
        to: Option<UnixMillis>,
    ) -> io::Result<RestoreTargetWalScan> {
        let to_us = to.map(|to| to.0.saturating_sub(YEAR_2000_MS).saturating_mul(1_000));
        let mut survey = RestoreTargetWalScan::default();
        let mut needed = None;
        let mut at = backup.start.0;
        while let Some(record) = self.record(&mut at)? {
            let data = |at, bytes| number(record.data()?, at, bytes);
            let ended_us = match record.kind() {
                (XACT, COMMIT | ABORT | COMMIT_PREPARED | ABORT_PREPARED) => data(0, 8),
                (XACT, PREPARE) => data(16, 8),
                _ => None,
            };
            if ended_us.zip(to_us).is_some_and(|(ended, to)| ended > to) {
                survey.last = needed;
                break;
            }
            let ends_backup = record.kind() == (XLOG, BACKUP_END);
            if ended_us.is_some() || ends_backup || record.at < backup.consistent_at {
                needed = Some(record.at);
            }
            if record.kind() == (XLOG, SWITCH) {
                at = at.next_multiple_of(self.segment_bytes);
            } else if record.kind() == (XLOG, PARAMETER_CHANGE) {
                for (field, name) in LIMITS.into_iter().enumerate() {
                    let highest = survey.limits.entry(name.to_owned()).or_default();
                    *highest = data(field * 4, 4).unwrap_or(0).max(*highest);
                }
            }
        }
        Ok(survey)
    }

    /// Scans the WAL from a base backup's start on, to find the last commit that the MVCC snapshot `seen` includes. Blocks.
    pub(crate) fn last_visible_commit(
        &mut self,
        backup: BackupStartPositions,
        seen: &MvccSnapshot,
    ) -> io::Result<MvccSnapshotWalPosition> {
        /// Commits this close in time may become visible out of WAL order. The real delay until visibility is far shorter.
        const NEAR_US: u64 = 10_000_000;
        let mut last = MvccSnapshotWalPosition::default();
        let mut last_us = 0;
        let mut has_unseen = false;
        // Track commits of prepared transactions by time: their transaction id lies beyond the bytes that are parsed.
        let mut prepared_us = Vec::new();
        let mut at = backup.start.0;
        while let Some(record) = self.record(&mut at)? {
            let ended_us = || {
                record
                    .data()
                    .and_then(|data| number(data, 0, 8))
                    .unwrap_or(0)
            };
            match record.kind() {
                (XLOG, SWITCH) => at = at.next_multiple_of(self.segment_bytes),
                (XACT, COMMIT_PREPARED) => prepared_us.push(ended_us()),
                (XACT, COMMIT) if seen.has(record.transaction()) => {
                    (last.at, last.has_others, last_us) = (Some(record.at), has_unseen, ended_us());
                }
                (XACT, COMMIT) => has_unseen = true,
                _ => {}
            }
        }
        last.has_others |= prepared_us.iter().any(|us| us.abs_diff(last_us) < NEAR_US);
        Ok(last)
    }

    /// Whether the WAL ends at `end`: no complete record starts there, and no later segment up to `last_segment` was begun. Blocks.
    pub(crate) fn ends_at(&mut self, end: WalPosition, last_segment: u64) -> io::Result<bool> {
        for later in end.0.div_ceil(self.segment_bytes)..=last_segment {
            if self.page(later * self.segment_bytes)?.is_some() {
                return Ok(false);
            }
        }
        let mut at = end.0.next_multiple_of(8);
        Ok(self.record(&mut at)?.is_none())
    }

    /// The end of the WAL's last complete record; none if there is no record at `checkpoint`. Blocks.
    pub(crate) fn end(&mut self, checkpoint: WalPosition) -> io::Result<Option<WalPosition>> {
        let mut at = self.record_near_end(checkpoint)?;
        let mut previous = None;
        let mut end = None;
        while let Some(record) = self.record(&mut at)? {
            // A standby reuses old WAL files, so stale records may follow its last one. Stop at a record that does not point back
            // to the previous one.
            if previous.is_some() && number(&record.head, 8, 8) != previous {
                break;
            }
            previous = Some(record.at.0);
            if record.kind() == (XLOG, SWITCH) {
                at = at.next_multiple_of(self.segment_bytes);
            }
            // If the WAL ends at a page boundary, PostgreSQL reports the position after the next page's header as its end. Do the
            // same.
            end = Some(WalPosition(
                at + if at.is_multiple_of(PAGE_BYTES) {
                    LONG_HEADER_BYTES
                } else {
                    0
                },
            ));
        }
        Ok(end)
    }

    /// Finds the start of a complete WAL record in one of the last segment files, so that finding the WAL's end need not parse
    /// gigabytes.
    fn record_near_end(&mut self, checkpoint: WalPosition) -> io::Result<u64> {
        let mut whole = checkpoint.0;
        let mut begun = checkpoint.0;
        let mut start = checkpoint.0.next_multiple_of(self.segment_bytes);
        while let Some(page) = self.page(start)? {
            let continued = number(page, 16, 4).unwrap_or(PAGE_BYTES);
            let first = (LONG_HEADER_BYTES + continued).next_multiple_of(8);
            if first < PAGE_BYTES {
                whole = std::mem::replace(&mut begun, start + first);
            }
            start += self.segment_bytes;
        }
        Ok(whole)
    }

    /// Reads the WAL record at `at`, and advances `at` to the next one. None where the WAL ends.
    fn record(&mut self, at: &mut u64) -> io::Result<Option<WalRecordPrefix>> {
        let mut record = WalRecordPrefix {
            at: WalPosition(0),
            head: Vec::with_capacity(HEAD_BYTES),
        };
        // The record's remaining bytes; none until its length has been read.
        let mut left: Option<usize> = None;
        while left != Some(0) {
            let start = *at - *at % PAGE_BYTES;
            let Some(page) = self.page(start)? else {
                return Ok(None);
            };
            if *at == start {
                let flags = number(page, 2, 2).unwrap_or(0);
                *at += if flags & LONG_HEADER == 0 {
                    24
                } else {
                    LONG_HEADER_BYTES
                };
                if flags & CONTINUES == 0 {
                    // This WAL page does not continue the record: a crash cut the record short, and the restarted server wrote a
                    // new one here.
                    left = None;
                }
            }
            let rest = &page[usize::try_from(*at - start).map_err(io::Error::other)?..];
            let bytes = match left {
                Some(bytes) => bytes,
                None => {
                    let whole = number(rest, 0, 4).and_then(|bytes| usize::try_from(bytes).ok());
                    let Some(whole) = whole.filter(|bytes| *bytes >= RECORD_HEADER_BYTES) else {
                        return Ok(None);
                    };
                    record.at = WalPosition(*at);
                    record.head.clear();
                    whole
                }
            };
            let here = bytes.min(rest.len());
            let kept = here.min(HEAD_BYTES - record.head.len());
            record.head.extend_from_slice(&rest[..kept]);
            *at += here as u64;
            left = Some(bytes - here);
        }
        *at = at.next_multiple_of(8);
        Ok(Some(record))
    }

    /// The WAL page that begins at a position; none if it was never written.
    fn page(&mut self, start: u64) -> io::Result<Option<&[u8]>> {
        let wanted = start / self.segment_bytes;
        if self
            .segment
            .as_ref()
            .is_none_or(|(read, _)| *read != wanted)
        {
            let name = self.ancestry.segment_file(wanted, self.segment_bytes);
            self.segment = match fs::read(self.folder.join(name)) {
                Err(e) if e.kind() == io::ErrorKind::NotFound => None,
                read => Some((wanted, read?)),
            };
        }
        let from = usize::try_from(start % self.segment_bytes).map_err(io::Error::other)?;
        let bytes = self.segment.as_ref().map(|(_, bytes)| bytes);
        let page = bytes.and_then(|bytes| bytes.get(from..from + PAGE_BYTES as usize));
        Ok(page.filter(|page| number(page, 8, 8) == Some(start)))
    }
}

impl WalRecordPrefix {
    /// The WAL record's resource manager and record type.
    fn kind(&self) -> (u8, u8) {
        let info = self.head[16];
        let manager = self.head[17];
        (manager, info & if manager == XACT { 0x70 } else { 0xF0 })
    }

    fn transaction(&self) -> u32 {
        u32::from_ne_bytes([4, 5, 6, 7].map(|at| self.head[at]))
    }

    /// The start of the main data of a WAL record without block references.
    fn data(&self) -> Option<&[u8]> {
        let mut rest = &self.head[RECORD_HEADER_BYTES..];
        loop {
            // PostgreSQL's `XLR_BLOCK_ID_…` tags: 255 is short main data, 254 long main data, 253 a replication origin, and 252 the
            // top-level transaction id.
            match rest.first()? {
                255 => return rest.get(2..),
                254 => return rest.get(5..),
                253 => rest = rest.get(3..)?,
                252 => rest = rest.get(5..)?,
                _ => return None,
            }
        }
    }
}

/// Reads an integer of up to eight bytes in native byte order. The WAL comes from this machine, or from one with the same byte
/// order.
pub(crate) fn number(bytes: &[u8], at: usize, length: usize) -> Option<u64> {
    let bytes = bytes.get(at..at + length)?;
    Some(match length {
        2 => u16::from_ne_bytes(bytes.try_into().ok()?).into(),
        4 => u32::from_ne_bytes(bytes.try_into().ok()?).into(),
        _ => u64::from_ne_bytes(bytes.try_into().ok()?),
    })
}

#[cfg(test)]
mod tests;
