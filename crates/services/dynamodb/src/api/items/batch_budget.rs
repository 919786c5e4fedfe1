//! The size limits of a `BatchGetItem` response: 16 MB in all, and 1 MB per partition. The remaining keys are returned as
//! unprocessed.

use std::collections::HashMap;

use crate::model::{IndexNumber, PartitionNumber, TableBillingMode};
use crate::routing::{TableHashPosition, TableRoute};

/// The most bytes of items in one response.
const ANSWER_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The most bytes of one partition's items in a response.
const PARTITION_BYTES_MAX: u64 = 1024 * 1024;

/// The bytes left in a `BatchGetItem` response, in total and per partition.
#[derive(Debug)]
pub(super) struct BatchGetSizeBudget {
    whole: u64,
    partitions: HashMap<(PartitionNumber, u64), u64>,
}

impl BatchGetSizeBudget {
    pub(super) fn new() -> BatchGetSizeBudget {
        BatchGetSizeBudget {
            whole: ANSWER_BYTES_MAX,
            partitions: HashMap::new(),
        }
    }

    /// Reserves space in a `BatchGetItem` response for an item, and returns whether it fits. Once one does not fit, later items of
    /// its partition, or all later items, are refused too. So items are returned in key order.
    pub(super) fn take(&mut self, table: &TableRoute, to: &TableHashPosition, bytes: u64) -> bool {
        let partition = table.at(IndexNumber::TABLE, to.position);
        let number = partition.map_or(PartitionNumber::default(), |p| p.number);
        let share = (number, share(table.table.record.billing, to.position));
        let left = self.partitions.entry(share).or_insert(PARTITION_BYTES_MAX);
        let fits = bytes <= *left && bytes <= self.whole;
        if fits {
            *left -= bytes;
            self.whole -= bytes;
        } else if bytes > self.whole {
            self.whole = 0;
        } else {
            *left = 0;
        }
        fits
    }
}

/// The virtual partition whose 1 MB `BatchGetItem` limit applies to this hash position. An on-demand table starts with four
/// partitions at AWS and with one here. Limiting each quarter of the hash space separately makes responses as large as at AWS.
fn share(billing: TableBillingMode, position: u64) -> u64 {
    match billing {
        TableBillingMode::PayPerRequest => position >> 62,
        TableBillingMode::Provisioned => 0,
    }
}
