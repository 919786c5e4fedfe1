//! The writer's buffer of one protection group's log records that some copy may still lack.
//!
//! Invariant: the records are in LSN order. One is dropped once every copy in the membership has it, or once the buffer is full and
//! a write quorum has it. A copy that lags further behind fetches records from its peers.

use std::collections::VecDeque;

use crate::protocol::{Lsn, RedoRecord};

/// Maximum bytes of log records that the writer buffers for lagging copies.
const RETAINED_BYTES_MAX: usize = 32 << 20;
/// The memory overhead of a record, besides its payload.
const RECORD_OVERHEAD_BYTES: usize = 64;

#[derive(Default)]
pub(super) struct GroupResendBuffer {
    records: VecDeque<RedoRecord>,
    bytes: usize,
}

fn cost(record: &RedoRecord) -> usize {
    record.change.payload_bytes() + RECORD_OVERHEAD_BYTES
}

impl GroupResendBuffer {
    pub(super) fn push(&mut self, record: RedoRecord) {
        self.bytes += cost(&record);
        self.records.push_back(record);
    }

    /// Bytes of the buffered log records.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The LSN of the last buffered log record.
    pub(super) fn last(&self) -> Lsn {
        self.records
            .back()
            .map_or(Lsn(0), |record| record.header.lsn)
    }

    /// The buffered records after the LSN `sent`, in order, up to about `bytes_max` bytes.
    pub(super) fn after(&self, sent: Lsn, bytes_max: usize) -> Vec<RedoRecord> {
        let from = self.records.partition_point(|r| r.header.lsn <= sent);
        let mut bytes = 0;
        let mut taken = Vec::new();
        for record in self.records.range(from..) {
            bytes += cost(record);
            if bytes > bytes_max && !taken.is_empty() {
                break;
            }
            taken.push(record.clone());
        }
        taken
    }

    /// Drops buffered records that every copy has. Above the size limit, also drops those that a write quorum has.
    pub(super) fn trim(&mut self, all_have: Lsn, quorum_has: Lsn) {
        while let Some(first) = self.records.front() {
            let lsn = first.header.lsn;
            let is_over = self.bytes > RETAINED_BYTES_MAX && lsn <= quorum_has;
            if lsn > all_have && !is_over {
                return;
            }
            self.bytes -= cost(first);
            self.records.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::protocol::{PageChange, PageId, RedoRecordHeader, VolumeEpoch};

    fn record(lsn: u64, bytes: usize) -> RedoRecord {
        RedoRecord {
            header: RedoRecordHeader {
                lsn: Lsn(lsn),
                previous: Lsn(lsn - 1),
                epoch: VolumeEpoch(1),
                consistency_point: true,
            },
            page: PageId(0),
            change: PageChange::Image(Bytes::from(vec![1; bytes])),
        }
    }

    #[test]
    fn records_stay_for_a_copy_that_lags_until_there_is_no_space() {
        let mut log = GroupResendBuffer::default();
        for lsn in 1..=40 {
            log.push(record(lsn, 1 << 20));
        }
        log.trim(Lsn(2), Lsn(40));
        let first = log.after(Lsn(0), 1)[0].header.lsn;
        assert!(first > Lsn(3) && first < Lsn(20), "{first}");
        assert!(log.bytes() <= RETAINED_BYTES_MAX);
        log.push(record(41, 1));
        log.trim(Lsn(2), Lsn(5));
        assert_eq!(log.last(), Lsn(41));
        assert_eq!(log.after(Lsn(38), usize::MAX).len(), 3);
    }
}
