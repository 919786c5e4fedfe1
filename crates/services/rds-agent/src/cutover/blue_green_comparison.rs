//! Compares every table of a blue/green deployment's two sides while clients write to the blue side.
//!
//! Writes to a table are blocked until the green side has caught up and both sides have a snapshot. The scans then block no client.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use quorate_engines::{BlueSideTable, CutoverOperations};
use quorate_rds::blue_green::BlueGreenDatabase;

use super::writer_rpc::{CutoverRequest, REACH_WITHIN};
use crate::{NodeAgentContext, ReconcileError};

/// A table below this size is first compared without blocking its writes, as most are idle.
const SMALL_BYTES: u64 = 8 << 20;
/// The longest that a table's writes are blocked. The server releases the block by itself a little later.
const HOLD_MAX: Duration = Duration::from_millis(1_500);
/// The pause between two attempts to compare a table, during which clients can write to it.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct BlueGreenComparison<'a> {
    pub(super) host: &'a NodeAgentContext,
    pub(super) blue: &'a dyn CutoverOperations,
    pub(super) green: &'a BlueGreenDatabase,
    pub(super) is_scanning: AtomicBool,
}

impl BlueGreenComparison<'_> {
    /// Compares the blue and green tables, and returns a sentence for each table that differs. The controller bounds the time.
    pub(super) async fn differences(&self) -> Result<Vec<String>, ReconcileError> {
        let mut found = Vec::new();
        self.blue.refreshed_views().await?;
        for table in self.blue.tables().await? {
            let is_view = table.kind.is_view();
            if (is_view || table.bytes < SMALL_BYTES)
                && self
                    .checksums(&table, None)
                    .await?
                    .is_some_and(|[blue, green]| blue == green)
            {
                continue;
            }
            if is_view {
                // The blue side has refreshed this materialized view, so refresh it on the green side too.
                self.catch_up().await?;
                self.host
                    .ask_writer(self.green, CutoverRequest::Refresh(table))
                    .await?;
                continue;
            }
            let sums = self.checksums_at_one_position(&table).await?;
            if sums[0] != sums[1] {
                let [blue, green] = sums
                    .each_ref()
                    .map(|sum| sum.split(' ').next().unwrap_or_default());
                found.push(format!("The table {} in {} differs ({blue} rows on the blue side, {green} on the green one): the green side was written to, or lacks changes.", table.name, table.database));
            }
        }
        Ok(found)
    }

    /// Gives the green side what replication has left out since the comparison. The blue side must be closed, and the green one must
    /// have caught up.
    pub(super) async fn carry_over(&self, blue: &BlueGreenDatabase) -> Result<(), ReconcileError> {
        for view in self.blue.refreshed_views().await? {
            self.host
                .ask_writer(self.green, CutoverRequest::Refresh(view))
                .await?;
        }
        let (master, recorded) = blue.master();
        let stored = self.blue.unreplicated_password(master).await?;
        if let Some(verifier) = stored.filter(|it| it != recorded.expose()) {
            let request = CutoverRequest::Password(master.to_owned(), verifier);
            self.host.ask_writer(self.green, request).await?;
        }
        Ok(())
    }

    /// Whether the green side catches up with the blue side's current commits within `REACH_WITHIN`.
    pub(super) async fn green_catches_up(&self) -> Result<bool, ReconcileError> {
        Ok(self
            .host
            .ask_writer(
                self.green,
                CutoverRequest::Reach(self.blue.barrier().await?),
            )
            .await?
            .is_some())
    }

    pub(super) async fn catch_up(&self) -> Result<(), ReconcileError> {
        while !self.green_catches_up().await? {}
        Ok(())
    }

    async fn checksums_at_one_position(
        &self,
        table: &BlueSideTable,
    ) -> Result<[String; 2], ReconcileError> {
        loop {
            self.catch_up().await?;
            let began = Instant::now();
            if let Some(hold) = self.blue.hold_writes(table).await?
                && tokio::time::timeout(REACH_WITHIN * 2, self.green_catches_up())
                    .await
                    .unwrap_or(Ok(false))?
                && let Some(sums) = self.checksums(table, Some((hold, began))).await?
            {
                return Ok(sums);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// A table's checksums on the blue and green sides. None if the block on its writes may have ended before both snapshots were
    /// taken.
    async fn checksums(
        &self,
        table: &BlueSideTable,
        hold: Option<(Box<dyn Send>, Instant)>,
    ) -> Result<Option<[String; 2]>, ReconcileError> {
        let (own, ticket) = tokio::join!(
            self.blue.snapshot(table),
            self.host
                .ask_writer(self.green, CutoverRequest::Snapshot(table.clone()))
        );
        if hold.is_some_and(|(_hold, began)| began.elapsed() > HOLD_MAX) {
            return Ok(None);
        }
        let own = own?;
        let ticket = ticket?.unwrap_or_default();
        self.is_scanning.store(true, Ordering::Relaxed);
        let (blue, green) = tokio::try_join!(
            async { Ok(own.await?) },
            self.host
                .ask_writer(self.green, CutoverRequest::Checksum(ticket))
        )?;
        self.is_scanning.store(false, Ordering::Relaxed);
        Ok(green.map(|green| [blue, green]))
    }
}
