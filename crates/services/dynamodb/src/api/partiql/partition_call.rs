//! A statement's single RPC to a partition, which can run concurrently with those of other statements.

use std::sync::Arc;

use crate::messages::{PartitionResponse, PartitionRpcOperation, ReadConsistency};
use crate::routing::{PartitionCallError, PartitionClient, TableHashPosition};

/// One statement's RPC to a partition.
#[derive(Debug, Clone)]
pub(super) struct StatementPartitionCall {
    pub(super) to: TableHashPosition,
    pub(super) op: PartitionRpcOperation,
    /// A read's consistency level; none for a write.
    pub(super) freshness: Option<ReadConsistency>,
}

impl StatementPartitionCall {
    /// Sends a PartiQL statement's read or write to the partition that holds its item.
    pub(super) async fn make(
        self,
        calls: Arc<PartitionClient>,
    ) -> Result<PartitionResponse, PartitionCallError> {
        let to = self.to.into();
        match self.freshness {
            Some(freshness) => calls.read(&to, freshness, self.op).await,
            None => calls.write(&to, self.op).await,
        }
    }
}
