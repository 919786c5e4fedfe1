//! A leader's handlers for change capture (streams and backups) and for bulk loads.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use quorate_base::UnixMillis;
use quorate_dynamo_store::{
    ChangeConsumers, ChangeSequence, Partition, PartitionRaftLogEntry, ReadError, StoreError,
    WriteOp,
};

use crate::host::proposal_outcomes::ProposalOutcome;
use crate::host::replica::PartitionReplica;
use crate::messages::{
    ChangeLogRequest, PartitionResponse, ReadConsistency, ReplicaRequestError, ShardPage,
    ShardReadRequest, ShardStartPosition, TableFillWriteOutcome, WriteRejection,
};
use crate::model::TableChangeConsumers;

impl PartitionReplica {
    pub(super) async fn answer_changes(
        self: &Arc<Self>,
        op: ChangeLogRequest,
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        // Yield first: reading a page is slow, and must not delay other requests on the same connection.
        tokio::task::yield_now().await;
        match op {
            ChangeLogRequest::Extent {
                position,
                taps,
                seal_ms,
            } => {
                if seal_ms.is_some() || self.partition.change_log().taps.revision < taps.revision {
                    self.set_taps(taps, seal_ms.unwrap_or(0)).await?;
                }
                let extent = self
                    .read(ReadConsistency::Strong, |p| Ok(p.extent()?))
                    .await?;
                let is_here = extent.range.contains(position);
                is_here
                    .then(|| PartitionResponse::Extent(Box::new(extent)))
                    .ok_or(ReplicaRequestError::Elsewhere)
            }
            ChangeLogRequest::Shard(request) => self
                .read(ReadConsistency::Strong, |p| read_shard(p, &request))
                .await
                .map(PartitionResponse::Shard),
            ChangeLogRequest::Page(range) => {
                let read = |p: &Partition| Ok(p.changes(range.clone(), usize::MAX)?);
                self.read(ReadConsistency::Strong, read)
                    .await
                    .map(PartitionResponse::Changes)
            }
            ChangeLogRequest::Release(tap, before) => {
                self.carry_out(&PartitionRaftLogEntry::Release {
                    taps: vec![(tap, before)],
                })
                .await?;
                Ok(PartitionResponse::Done)
            }
            ChangeLogRequest::Copy(row) => {
                let (items, next) = self
                    .read(ReadConsistency::Strong, |p| p.copy_from(&row))
                    .await?;
                Ok(PartitionResponse::Copied(items, next))
            }
        }
    }

    /// Sets the streams and backups that consume the partition's changes. Also advances the partition's clock to now, or to
    /// `clock_ms` if that is later.
    pub(super) async fn set_taps(
        &self,
        taps: ChangeConsumers,
        clock_ms: u64,
    ) -> Result<(), ReplicaRequestError> {
        let clock_ms = clock_ms.max(UnixMillis::now().0);
        self.carry_out(&PartitionRaftLogEntry::SetTaps { taps, clock_ms })
            .await
    }

    pub(super) async fn carry_out(
        &self,
        effect: &PartitionRaftLogEntry,
    ) -> Result<(), ReplicaRequestError> {
        match self.command(effect).await? {
            ProposalOutcome::Done => Ok(()),
            ProposalOutcome::Again | ProposalOutcome::Refused => Err(
                ReplicaRequestError::Unavailable(String::from("leadership changed meanwhile")),
            ),
        }
    }

    /// Executes a batch of independent writes that fill a new table.
    pub(super) async fn load(
        self: &Arc<Self>,
        writes: &[WriteOp],
    ) -> Result<PartitionResponse, ReplicaRequestError> {
        self.leader_term().await?;
        let written = join_all(writes.iter().map(|write| self.write(write, false))).await;
        let loaded = written.into_iter().map(|written| match written {
            Ok(PartitionResponse::Wrote(_)) => TableFillWriteOutcome::Done,
            Ok(PartitionResponse::NotWritten(WriteRejection::Validation(why)))
            | Err(ReplicaRequestError::Invalid(why)) => TableFillWriteOutcome::Invalid(why),
            other => TableFillWriteOutcome::Again(format!("{other:?}")),
        });
        Ok(PartitionResponse::Loaded(loaded.collect()))
    }
}

/// The next Raft command that maintains a partition's change log: it updates the list of streams and backups, or trims old changes.
/// None if nothing is due.
pub(super) fn upkeep(
    partition: &Partition,
    table: &TableChangeConsumers,
    retention: Duration,
) -> Result<Option<PartitionRaftLogEntry>, StoreError> {
    let log = partition.change_log();
    let now_ms = UnixMillis::now().0;
    if log.taps.revision < table.revision() {
        return Ok(Some(PartitionRaftLogEntry::SetTaps {
            taps: table.for_partitions(),
            clock_ms: now_ms,
        }));
    }
    let ago =
        |time: Duration| now_ms.saturating_sub(time.as_millis().try_into().unwrap_or(u64::MAX));
    let mut taps = Vec::new();
    for stream in table.all_streams() {
        let Some(kept) = log.kept(stream.tap).filter(|kept| *kept < log.next) else {
            continue;
        };
        // Trim stream records in batches: once the oldest is a little overdue, remove all expired ones.
        if partition.first_change_since(kept..kept.next(), ago(retention + retention / 1_000))?
            > kept
        {
            taps.push((
                stream.tap,
                partition.first_change_since(kept..log.next, ago(retention))?,
            ));
        }
    }
    Ok((log.has_waste() || !taps.is_empty()).then_some(PartitionRaftLogEntry::Release { taps }))
}

fn read_shard(partition: &Partition, request: &ShardReadRequest) -> Result<ShardPage, ReadError> {
    let log = partition.change_log();
    let Some(shard) = log
        .shards
        .iter()
        .find(|shard| (shard.tap, shard.id) == (request.tap, request.shard))
    else {
        return Ok(ShardPage::Gone);
    };
    let end = shard.last.map_or(log.next, ChangeSequence::next);
    let from = match request.start {
        ShardStartPosition::Oldest => shard.kept,
        ShardStartPosition::Latest => end,
        ShardStartPosition::Since(at) => partition.first_change_since(shard.kept..end, at.0)?,
        ShardStartPosition::At(at) if at < shard.first || at > end => {
            return Ok(ShardPage::Outside);
        }
        // A stream shard's first row only marks its start, so skipping it loses no record.
        ShardStartPosition::At(at) => at.max(shard.first.next()),
    };
    Ok(match partition.changes(from..end, request.limit)? {
        Some(page) if from >= shard.kept => ShardPage::Read {
            is_end: shard.last.is_some() && page.next == end,
            page,
        },
        _ => ShardPage::Trimmed,
    })
}
