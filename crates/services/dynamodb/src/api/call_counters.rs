//! How often operations were called, how they ended and how long they took.
//!
//! Label sets are bounded: operations that do not exist are counted as one, and outcomes are classes of HTTP's status.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http::StatusCode;

/// The operations that get their own metric label.
pub(super) const OPERATIONS: [&str; 50] = [
    "BatchExecuteStatement",
    "BatchGetItem",
    "BatchWriteItem",
    "CreateBackup",
    "CreateTable",
    "DeleteBackup",
    "DeleteItem",
    "DeleteResourcePolicy",
    "DeleteTable",
    "DescribeBackup",
    "DescribeContinuousBackups",
    "DescribeEndpoints",
    "DescribeExport",
    "DescribeImport",
    "DescribeLimits",
    "DescribeStream",
    "DescribeTable",
    "DescribeTimeToLive",
    "ExecuteStatement",
    "ExecuteTransaction",
    "ExportTableToPointInTime",
    "GetItem",
    "GetRecords",
    "GetResourcePolicy",
    "GetShardIterator",
    "ImportTable",
    "ListBackups",
    "ListExports",
    "ListImports",
    "CreateGlobalTable",
    "DescribeGlobalTable",
    "ListGlobalTables",
    "ListStreams",
    "ListTables",
    "ListTagsOfResource",
    "PutItem",
    "PutResourcePolicy",
    "Query",
    "RestoreTableFromBackup",
    "RestoreTableToPointInTime",
    "Scan",
    "TagResource",
    "TransactGetItems",
    "TransactWriteItems",
    "UntagResource",
    "UpdateContinuousBackups",
    "UpdateItem",
    "UpdateTable",
    "UpdateTimeToLive",
    OTHER,
];
/// The metric label for the DynamoDB operations that are not in `OPERATIONS`.
const OTHER: &str = "Other";
/// The HTTP status classes that label the request counters.
const STATUSES: [&str; 3] = ["2xx", "4xx", "5xx"];

/// The upper bounds of the latency histogram's buckets, in microseconds.
pub const BOUNDS_US: [u64; 12] = [
    250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 5_000_000,
];

/// Each API operation's request counts and latencies since the process started.
#[derive(Debug)]
pub struct ApiCallCounters {
    operations: Vec<PerOperationCallCounters>,
}

#[derive(Debug, Default)]
struct PerOperationCallCounters {
    statuses: [AtomicU64; STATUSES.len()],
    /// Calls in each bucket of the histogram; the last one has no upper bound.
    buckets: [AtomicU64; BOUNDS_US.len() + 1],
    sum_us: AtomicU64,
}

/// A snapshot of one operation's counters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperationCountsSnapshot {
    /// The name of the DynamoDB operation that is counted.
    pub operation: &'static str,
    /// Answers by class of status, as in `2xx`.
    pub statuses: Vec<(&'static str, u64)>,
    /// The cumulative latency histogram: each bucket's upper bound in microseconds, and the number of responses within it.
    pub within: Vec<(u64, u64)>,
    /// The total number of responses.
    pub count: u64,
    /// The sum of all latencies, in microseconds.
    pub sum_us: u64,
}

impl Default for ApiCallCounters {
    fn default() -> ApiCallCounters {
        ApiCallCounters {
            operations: OPERATIONS
                .iter()
                .map(|_| PerOperationCallCounters::default())
                .collect(),
        }
    }
}

impl ApiCallCounters {
    /// Counts one API response, with its status and latency.
    pub(crate) fn note(&self, operation: Option<&str>, status: StatusCode, took: Duration) {
        let at = OPERATIONS
            .iter()
            .position(|known| Some(*known) == operation)
            .unwrap_or(OPERATIONS.len() - 1);
        let class = match status.as_u16() {
            ..400 => 0,
            400..500 => 1,
            _ => 2,
        };
        let counts = &self.operations[at];
        let took_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let bucket = BOUNDS_US.partition_point(|bound| *bound < took_us);
        counts.statuses[class].fetch_add(1, Ordering::Relaxed);
        counts.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        counts.sum_us.fetch_add(took_us, Ordering::Relaxed);
    }

    /// The counters of each API operation that has been called.
    #[must_use]
    pub fn counts(&self) -> Vec<OperationCountsSnapshot> {
        let all = OPERATIONS.iter().zip(&self.operations);
        all.map(|(operation, held)| held.counts(operation))
            .filter(|counts| counts.count > 0)
            .collect()
    }
}

impl PerOperationCallCounters {
    fn counts(&self, operation: &'static str) -> OperationCountsSnapshot {
        let mut count = 0;
        let mut within = Vec::with_capacity(BOUNDS_US.len());
        for (at, bucket) in self.buckets.iter().enumerate() {
            count += bucket.load(Ordering::Relaxed);
            within.extend(BOUNDS_US.get(at).map(|bound| (*bound, count)));
        }
        let statuses = STATUSES.iter().zip(&self.statuses);
        OperationCountsSnapshot {
            operation,
            statuses: statuses
                .map(|(name, held)| (*name, held.load(Ordering::Relaxed)))
                .filter(|(_, held)| *held > 0)
                .collect(),
            within,
            count,
            sum_us: self.sum_us.load(Ordering::Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_counted_by_operation_status_and_time() {
        let counters = ApiCallCounters::default();
        let note = |name, status, us| {
            counters.note(Some(name), status, Duration::from_micros(us));
        };
        note("PutItem", StatusCode::OK, 250);
        note("PutItem", StatusCode::BAD_REQUEST, 251);
        note("PutItem", StatusCode::OK, 60_000_000);
        note("Nonsense", StatusCode::INTERNAL_SERVER_ERROR, 1);
        let counts = counters.counts();
        assert_eq!(counts.len(), 2);
        assert_eq!(counts[0].operation, "PutItem");
        assert_eq!(counts[0].statuses, [("2xx", 2), ("4xx", 1)]);
        assert_eq!(counts[0].within[..2], [(250, 1), (500, 2)]);
        assert_eq!(counts[0].within.last(), Some(&(5_000_000, 2)));
        assert_eq!((counts[0].count, counts[0].sum_us), (3, 60_000_501));
        assert_eq!(counts[1].operation, "Other");
    }
}
