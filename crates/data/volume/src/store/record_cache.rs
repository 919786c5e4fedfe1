//! Which records are in memory: the ones appended last, up to a bound.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError, Weak};

use crate::protocol::Lsn;

use super::segment_index::OpenSegmentState;

/// Bytes that a record takes in memory besides its payload, about.
const RECORD_OVERHEAD_BYTES: u64 = 200;

struct CachedRecord {
    segment: Weak<OpenSegmentState>,
    lsn: Lsn,
    position: u64,
    bytes: u64,
}

#[derive(Default)]
struct RecordEvictionQueue {
    held: VecDeque<CachedRecord>,
    bytes: u64,
}

pub(super) struct RecordCache {
    bytes_max: u64,
    line: Mutex<RecordEvictionQueue>,
}

impl RecordCache {
    pub(super) fn new(bytes_max: u64) -> RecordCache {
        RecordCache {
            bytes_max,
            line: Mutex::default(),
        }
    }

    /// Registers a log record in the memory cache, for size accounting and later eviction.
    pub(super) fn hold(
        &self,
        segment: Weak<OpenSegmentState>,
        lsn: Lsn,
        position: u64,
        payload: usize,
    ) {
        let bytes = payload as u64 + RECORD_OVERHEAD_BYTES;
        let mut line = self.line.lock().unwrap_or_else(PoisonError::into_inner);
        line.bytes += bytes;
        line.held.push_back(CachedRecord {
            segment,
            lsn,
            position,
            bytes,
        });
    }

    /// Evicts the oldest cached records while the cache is over its limit. Only those before the log position `written` may go.
    pub(super) fn shrink(&self, written: u64) {
        loop {
            let mut line = self.line.lock().unwrap_or_else(PoisonError::into_inner);
            if line.bytes <= self.bytes_max {
                return;
            }
            if line
                .held
                .front()
                .is_none_or(|held| held.position >= written)
            {
                return;
            }
            let Some(held) = line.held.pop_front() else {
                return;
            };
            line.bytes -= held.bytes;
            drop(line);
            if let Some(segment) = held.segment.upgrade() {
                segment.index().evict_content(held.lsn, held.position);
            }
        }
    }
}
