//! The interface through which the DynamoDB drill reads and writes its table.

use quorate_base::ZoneName;
use quorate_oracle::WriteId;

use crate::region::BoxedFuture;

/// How fresh a read is to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadConsistency {
    /// A strongly consistent read (`ConsistentRead`).
    Strong,
    /// An eventually consistent read.
    Eventual,
}

/// The outcome of an API call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallOutcome {
    /// The write succeeded.
    Done,
    /// The current value: the answer to a read, or to a conditional write whose condition does not hold.
    Found(Option<u64>),
    /// The call definitely had no effect.
    Failed(String),
    /// The call got a 500 or timed out, so a write may or may not have taken effect.
    Unknown(String),
}

/// A DynamoDB table created for one drill: items under a string key, with one number each.
pub trait DrillTable: Send + Sync {
    /// Makes the table and waits until it is active.
    fn create(&self) -> BoxedFuture<'_, anyhow::Result<()>>;

    /// The zone of the node that currently leads the table's first partition.
    fn leader_zone(&self) -> BoxedFuture<'_, anyhow::Result<ZoneName>>;

    /// Writes the value under the key, whatever is there. `client` names the connection.
    fn put<'a>(&'a self, client: u32, key: &'a str, value: u64) -> BoxedFuture<'a, CallOutcome>;

    /// Writes the value only if the key currently has the value `expected`; none means that the item must not exist.
    fn compare_and_set<'a>(
        &'a self,
        client: u32,
        key: &'a str,
        expected: Option<u64>,
        value: u64,
    ) -> BoxedFuture<'a, CallOutcome>;

    /// Reads the value under the key.
    fn read<'a>(
        &'a self,
        client: u32,
        key: &'a str,
        freshness: ReadConsistency,
    ) -> BoxedFuture<'a, CallOutcome>;

    /// Inserts an item under a new, unique key, for the later check for lost writes.
    fn append(&self, client: u32, id: WriteId) -> BoxedFuture<'_, CallOutcome>;

    /// The ids of all appended items, from a strongly consistent scan.
    fn ledger(&self) -> BoxedFuture<'_, anyhow::Result<Vec<WriteId>>>;

    /// Removes the table.
    fn remove(&self) -> BoxedFuture<'_, anyhow::Result<()>>;
}
