//! The records that a lane has read and not delivered, and how they are cut into batches. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use serde_json::Value;

/// A sink's bounds on one delivery.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchLimits {
    pub(crate) records_max: usize,
    /// Counted by [`listed_bytes`]. A record that exceeds it is a batch of its own.
    pub(crate) bytes_max: usize,
    /// How long to wait for a full batch.
    pub(crate) window: Duration,
}

/// The size of a record in a JSON list, with its comma.
pub(crate) fn listed_bytes(record: &Value) -> usize {
    record.to_string().len() + 1
}

struct BufferedStreamRecord {
    number: String,
    bytes: usize,
    record: Value,
}

pub(crate) struct RecordBacklog {
    limits: BatchLimits,
    entries: VecDeque<BufferedStreamRecord>,
    bytes: usize,
}

impl RecordBacklog {
    pub(crate) fn new(limits: BatchLimits) -> RecordBacklog {
        RecordBacklog {
            limits,
            entries: VecDeque::new(),
            bytes: 0,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn push(&mut self, number: String, record: Value) {
        let bytes = listed_bytes(&record);
        self.bytes += bytes;
        self.entries.push_back(BufferedStreamRecord {
            number,
            bytes,
            record,
        });
    }

    /// The next batch, with its last sequence number. Unless `is_due`, only a full batch is taken.
    pub(crate) fn take(&mut self, is_due: bool) -> Option<(Vec<Value>, String)> {
        let limits = self.limits;
        if !is_due && self.entries.len() < limits.records_max && self.bytes < limits.bytes_max {
            return None;
        }
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut last = None;
        while let Some(entry) = self.entries.pop_front_if(|next| {
            batch.is_empty()
                || (batch.len() < limits.records_max && bytes + next.bytes <= limits.bytes_max)
        }) {
            bytes += entry.bytes;
            batch.push(entry.record);
            last = Some(entry.number);
        }
        self.bytes -= bytes;
        Some((batch, last?))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The last sequence number of each batch. A record of length n takes n + 3 bytes.
    fn cuts(lengths: &[usize], is_due: bool) -> Vec<String> {
        let mut backlog = RecordBacklog::new(BatchLimits {
            records_max: 3,
            bytes_max: 20,
            window: Duration::ZERO,
        });
        for (number, length) in lengths.iter().enumerate() {
            backlog.push(number.to_string(), json!("x".repeat(*length)));
        }
        std::iter::from_fn(|| Some(backlog.take(is_due)?.1)).collect()
    }

    #[test]
    fn a_batch_ends_before_the_record_that_would_exceed_a_limit() {
        assert_eq!(cuts(&[1, 1, 1, 1], true), ["2", "3"]);
        assert_eq!(cuts(&[7, 7, 7, 8], true), ["1", "2", "3"]);
        assert_eq!(cuts(&[1, 50, 1], true), ["0", "1", "2"]);
    }

    #[test]
    fn only_full_batches_leave_within_the_window() {
        assert_eq!(cuts(&[1, 1, 1, 1], false), ["2"]);
        assert_eq!(cuts(&[7, 8], false), ["0"]);
        assert!(cuts(&[1, 1], false).is_empty());
    }
}
