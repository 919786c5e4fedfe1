//! Replays the log files into each segment's state.
//!
//! A corrupt frame with an intact header affects one segment. Without a readable header, any segment may be affected. A damaged
//! segment's later records are dropped. A later state entry still counts, as it replaces the previous state.

use std::collections::{BTreeMap, HashMap};

use bytes::{Buf, Bytes};

use crate::protocol::SegmentId;

use super::codec::{
    FILE_VERSION, LogFileHeader, LogFrame, SegmentLogFrameKind, get_create, get_damage,
    get_discard, get_place,
};
use super::error::SegmentStoreError;
use super::log_entry::SegmentDataLoss;
use super::log_file_parser::{LogBatchOrHole, frames, walk};
use super::log_files::LogFiles;
use super::segment_index::{RecordIndexEntry, SegmentRecordIndex};

/// For each segment number, the position in the store's log from which startup replays that segment's entries.
pub(super) type SegmentReplayOffsets = HashMap<u32, u64>;

#[derive(Default)]
pub(super) struct LogReplayResult {
    pub(super) segments: BTreeMap<u32, SegmentReplayState>,
    pub(super) restarts: SegmentReplayOffsets,
    pub(super) next_number: u32,
    /// Whether log replay found any corruption.
    pub(super) damaged: bool,
    /// The position of the log's last unreadable range.
    hole: Option<u64>,
}

/// One segment's state during log replay.
#[derive(Default)]
pub(super) struct SegmentReplayState {
    /// The segment's id and page size; none until log replay has read a frame that contains them.
    pub(super) identity: Option<(SegmentId, u32)>,
    pub(super) index: SegmentRecordIndex,
    /// The corruption that the current log replay found in this segment's frames.
    pub(super) found: Option<SegmentDataLoss>,
}

impl SegmentReplayState {
    pub(super) fn note(&mut self, discards_lost: bool, state_lost: bool) {
        let intact_to = self.index.last();
        let found = self.found.get_or_insert(SegmentDataLoss {
            intact_to,
            discards_lost: false,
            state_lost: false,
        });
        found.discards_lost |= discards_lost;
        found.state_lost |= state_lost;
    }

    /// The segment's total damage: that found in this replay, merged with that recorded in the log earlier.
    pub(super) fn damage(&self) -> Option<SegmentDataLoss> {
        let reported = self.index.damage.map(|(damage, _)| damage);
        match (reported, self.found) {
            (Some(reported), Some(found)) => Some(SegmentDataLoss {
                intact_to: reported.intact_to.min(found.intact_to),
                discards_lost: reported.discards_lost || found.discards_lost,
                state_lost: reported.state_lost || found.state_lost,
            }),
            (reported, found) => reported.or(found),
        }
    }
}

/// Replays all log files up to the position `end`. Skips each segment's frames before its position in `restarts`.
pub(super) fn replay(
    files: &LogFiles,
    end: u64,
    restarts: &SegmentReplayOffsets,
) -> Result<LogReplayResult, SegmentStoreError> {
    let mut replayed = LogReplayResult::default();
    let starts = files.starts();
    for (i, start) in starts.iter().enumerate() {
        let contents = files.contents(*start)?;
        match header_of(&contents, *start)? {
            Some(header) => {
                replayed.next_number = replayed.next_number.max(header.next_number);
            }
            None => replayed.hole(*start, restarts),
        }
        let end = starts.get(i + 1).copied().unwrap_or(end);
        for part in walk(&contents, *start, Some(end)) {
            match part {
                LogBatchOrHole::Hole { position } => replayed.hole(position, restarts),
                LogBatchOrHole::Batch { position, body } => {
                    replayed.batch(position, body, restarts)
                }
            }
        }
    }
    Ok(replayed)
}

/// The header of a file; none when it is damaged.
pub(super) fn header_of(
    contents: &Bytes,
    start: u64,
) -> Result<Option<LogFileHeader>, SegmentStoreError> {
    match LogFileHeader::decode(contents) {
        Some(header) if !(1..=FILE_VERSION).contains(&header.version) => {
            Err(SegmentStoreError::Version {
                what: "a log file",
                version: header.version,
            })
        }
        header => Ok(header.filter(|header| header.start == start)),
    }
}

impl LogReplayResult {
    fn hole(&mut self, position: u64, restarts: &SegmentReplayOffsets) {
        self.damaged = true;
        self.hole = Some(position);
        for (number, building) in &mut self.segments {
            if restarts.get(number).is_none_or(|from| *from <= position) {
                building.note(true, true);
            }
        }
    }

    fn batch(&mut self, position: u64, body: Bytes, restarts: &SegmentReplayOffsets) {
        for (at, frame) in frames(position, body) {
            let Some(frame) = frame else {
                self.hole(at, restarts);
                return;
            };
            self.next_number = self.next_number.max(frame.number.saturating_add(1));
            let from = restarts.get(&frame.number).copied().unwrap_or(0);
            if at >= from {
                self.frame(at, frame, from);
            }
        }
    }

    fn frame(&mut self, at: u64, frame: LogFrame, from: u64) {
        let hole = self.hole.is_some_and(|hole| hole >= from);
        let building = self.segments.entry(frame.number).or_insert_with(|| {
            let mut building = SegmentReplayState::default();
            if hole {
                // This segment's earlier frames may have been in an unreadable part of the log, so mark it as damaged.
                building.note(true, true);
            }
            building
        });
        let understood = match frame.payload {
            Some(payload) => building.take(at, frame.kind, frame.len, payload),
            None => None,
        };
        match understood {
            Some(FrameReplayOutcome::Restart(from)) => {
                self.restarts.insert(frame.number, from);
            }
            Some(FrameReplayOutcome::Dropped) => {
                self.segments.remove(&frame.number);
            }
            Some(FrameReplayOutcome::Kept) => {}
            None => {
                self.damaged = true;
                building.note(
                    frame.kind != SegmentLogFrameKind::Record,
                    frame.kind != SegmentLogFrameKind::Record,
                );
            }
        }
    }
}

enum FrameReplayOutcome {
    Kept,
    Dropped,
    Restart(u64),
}

impl SegmentReplayState {
    /// Replays one log frame into the segment's state. None if its payload cannot be parsed.
    fn take(
        &mut self,
        at: u64,
        kind: SegmentLogFrameKind,
        len: usize,
        mut payload: Bytes,
    ) -> Option<FrameReplayOutcome> {
        let index = &mut self.index;
        match kind {
            SegmentLogFrameKind::Create => {
                self.identity = Some(get_create(payload)?);
                index.create_at = at;
            }
            SegmentLogFrameKind::State => {
                // Copy the bytes: a slice would keep the whole file's buffer in memory.
                index.state = Some(Bytes::copy_from_slice(&payload));
                index.state_at = at;
                index.damage = None;
                if let Some(found) = &mut self.found {
                    found.state_lost = false;
                }
            }
            SegmentLogFrameKind::Record => {
                let (header, page) = get_place(&mut payload)?;
                if self.found.is_none() {
                    index.insert(RecordIndexEntry {
                        header,
                        page,
                        position: at,
                        len: u32::try_from(len).ok()?,
                        record: None,
                    });
                }
            }
            SegmentLogFrameKind::Discard => {
                let (above, below_epoch) = get_discard(payload)?;
                index.discard(above, below_epoch);
            }
            SegmentLogFrameKind::Damage => index.damage = Some((get_damage(payload)?, at)),
            SegmentLogFrameKind::Drop => return Some(FrameReplayOutcome::Dropped),
            SegmentLogFrameKind::Restart => {
                return Some(FrameReplayOutcome::Restart(payload.try_get_u64_le().ok()?));
            }
        }
        Some(FrameReplayOutcome::Kept)
    }
}
