//! Queries the state of the change logs of all of a table's partitions.

use quorate_base::UnixMillis;
use quorate_dynamo_store::ChangeLogReadView;

use crate::messages::{ChangeLogRequest, PartitionResponse, PartitionRpcOperation};
use crate::model::TableRecord;
use crate::routing::{PartitionCallError, PartitionClient, PartitionRequestTarget};

impl PartitionClient {
    /// Sends every partition the table's list of streams and backups, and returns each partition's hash range and change log
    /// metadata. With `seal_ms`, each partition advances its clock to the present, and at least to that time.
    ///
    /// Each partition reports the end of its own hash range, so a split leaves none out. A partition comes before those that were
    /// split off it.
    pub(crate) async fn extents(
        &self,
        name: &str,
        table: &TableRecord,
        seal_ms: Option<u64>,
    ) -> Result<Vec<ChangeLogReadView>, PartitionCallError> {
        let mut extents = Vec::new();
        let mut next = Some(0);
        while let Some(position) = next {
            let op = PartitionRpcOperation::Changes(ChangeLogRequest::Extent {
                position,
                taps: table.taps.for_partitions(),
                seal_ms,
            });
            let PartitionResponse::Extent(extent) = self
                .send_idempotent(&PartitionRequestTarget::within(name, table, position), op)
                .await?
            else {
                return Err(PartitionCallError::unexpected());
            };
            next = extent.range.last.checked_add(1);
            extents.push(*extent);
        }
        Ok(extents)
    }

    /// Whether the table has no items. This reads the partitions, because their item counts are approximate.
    pub(crate) async fn is_empty(
        &self,
        name: &str,
        table: &TableRecord,
    ) -> Result<bool, PartitionCallError> {
        for extent in self.extents(name, table, None).await? {
            let first = extent.range.first;
            let op = PartitionRpcOperation::Changes(ChangeLogRequest::Copy(
                first.to_be_bytes().to_vec(),
            ));
            match self
                .send_idempotent(&PartitionRequestTarget::within(name, table, first), op)
                .await?
            {
                PartitionResponse::Copied(items, _) if items.is_empty() => {}
                PartitionResponse::Copied(..) => return Ok(false),
                _ => return Err(PartitionCallError::unexpected()),
            }
        }
        Ok(true)
    }

    /// A timestamp that covers every write that was acknowledged before the call, and none that begins after it, whatever the
    /// nodes' clocks say.
    pub(crate) async fn fix_point(
        &self,
        name: &str,
        table: &TableRecord,
    ) -> Result<UnixMillis, PartitionCallError> {
        let extents = self.extents(name, table, Some(0)).await?;
        let point_in_time = extents
            .iter()
            .map(|extent| extent.log.clock_ms)
            .max()
            .unwrap_or(0);
        self.extents(name, table, Some(point_in_time + 1)).await?;
        Ok(UnixMillis(point_in_time))
    }
}
