//! The internal numbers by which nodes identify DynamoDB tables, indexes and partitions. Unlike a name, a number is never reused.

use std::fmt;

use serde::{Deserialize, Serialize};

use quorate_control::Record;

/// A table's number in this region.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Default,
)]
pub struct TableNumber(pub u64);

/// An index's number within its table; 0 is the table itself.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Default,
)]
pub struct IndexNumber(pub u16);

impl IndexNumber {
    /// The table itself, not an index.
    pub const TABLE: IndexNumber = IndexNumber(0);
}

/// A partition's number in this region; also the number of its Raft group.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Default,
)]
pub struct PartitionNumber(pub u64);

impl PartitionNumber {
    /// The id of the partition's record in the catalog.
    #[must_use]
    pub fn record_id(self) -> String {
        format!("{:016x}", self.0)
    }

    /// The number that a record's id stands for.
    #[must_use]
    pub fn of_record_id(id: &str) -> Option<PartitionNumber> {
        u64::from_str_radix(id, 16).ok().map(PartitionNumber)
    }
}

impl fmt::Display for PartitionNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p{}", self.0)
    }
}

/// The counters of the last allocated table and partition numbers. Every transaction that allocates one rewrites this single
/// catalog record, whose id is `numbers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableNumberCounters {
    /// The last table number that was allocated.
    pub table: u64,
    /// The last partition number that was allocated.
    pub partition: u64,
}

impl TableNumberCounters {
    /// The id of the counters' catalog record.
    pub const ID: &'static str = "numbers";

    /// Takes the next table number.
    pub fn next_table(&mut self) -> TableNumber {
        self.table += 1;
        TableNumber(self.table)
    }

    /// Takes the next partition number.
    pub fn next_partition(&mut self) -> PartitionNumber {
        self.partition += 1;
        PartitionNumber(self.partition)
    }
}

impl Record for TableNumberCounters {
    const TABLE: &'static str = "dynamodb/counter";
    const VERSION: u32 = 1;
}
