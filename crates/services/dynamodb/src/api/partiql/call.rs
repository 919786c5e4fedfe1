//! A statement's single RPC to a partition, which can run concurrently with those of other statements.

use std::sync::Arc;

use crate::messages::{Answer, Freshness, Op};
use crate::routing::{PartitionCalls, Position, RouteError};

/// One statement's RPC to a partition.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) to: Position,
    pub(super) op: Op,
    /// A read's consistency level; none for a write.
    pub(super) freshness: Option<Freshness>,
}

impl Call {
    /// Sends a PartiQL statement's read or write to the partition that holds its item.
    pub(super) async fn make(self, calls: Arc<PartitionCalls>) -> Result<Answer, RouteError> {
        let to = self.to.into();
        match self.freshness {
            Some(freshness) => calls.read(&to, freshness, self.op).await,
            None => calls.write(&to, self.op).await,
        }
    }
}
