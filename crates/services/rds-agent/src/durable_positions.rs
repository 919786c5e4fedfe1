//! Records beside a member's data how far its log and its files have come, so that what was lost is told from what never was.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use futures_util::future::OptionFuture;

use quorate_control::keep_recording;
use quorate_engines::{
    EngineError, FlushedPositionFile, LastRelayLogTransaction, ScrubOrRebuildRequest, blocking,
};
use quorate_integrity::CheckpointLossCheckDepth;

use crate::engine_traits::ServerHandle;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

const RECORD_EVERY: Duration = Duration::from_secs(1);
/// The files of a running engine are verified this often, unless that would take more than a hundredth of the time.
const VERIFY_EVERY: Duration = Duration::from_secs(10);

impl LocalMember {
    /// Keeps the records current, until the future is dropped.
    pub(crate) async fn keep_records(
        &self,
        server: &ServerHandle,
        flushed: Option<FlushedPositionFile>,
        leads: bool,
    ) {
        tokio::join!(
            OptionFuture::from(flushed.map(|file| self.record_flushed(server, file))),
            OptionFuture::from((!leads).then(|| self.record_received(server))),
            self.record_checkpoints(),
            self.watch_for_damage(),
        );
    }

    async fn record_flushed(&self, server: &ServerHandle, file: FlushedPositionFile) {
        let file = &Arc::new(file);
        let record = |recorded: u64| async move {
            let Some(position) = server.flushed_position().await?.filter(|it| *it > recorded)
            else {
                return Ok(recorded);
            };
            let file = file.clone();
            let written = blocking(move || file.write(position)).await;
            written.map_err(EngineError::io("record the log's position"))?;
            Ok::<_, EngineError>(position)
        };
        keep_recording(self.host.lease.polling(), RECORD_EVERY, record).await;
    }

    /// Records the last transaction of a standby's relay log.
    async fn record_received(&self, server: &ServerHandle) {
        let record = |[first, previous, recorded]: [Option<LastRelayLogTransaction>; 3]| async move {
            // A read replica has acknowledged nothing, and a delayed one discards its relay log on purpose.
            if self.assignment()?.instance().has_only_followed() {
                return Ok([None; 3]);
            }
            let now = server.received_transaction().await?;
            // The position at which a stream begins is in no relay log.
            if first.is_none_or(|first| now.is_none_or(|now| now.source != first.source)) {
                return Ok([now, now, recorded]);
            }
            // The server reports a transaction before it has synced it, so the record is one round behind.
            let Some(synced) = previous.filter(|_| previous != first && previous != recorded)
            else {
                return Ok([first, now, recorded]);
            };
            let file = self.paths.open_received();
            let written = blocking(move || file?.write_received(synced)).await;
            written.map_err(EngineError::io("record the relay log's position"))?;
            Ok::<_, ReconcileError>([first, now, previous])
        };
        keep_recording(self.host.lease.polling(), RECORD_EVERY / 2, record).await;
    }

    async fn record_checkpoints(&self) {
        let record = |recorded| async move {
            let assignment = self.assignment()?;
            assignment
                .engine()
                .record_checkpoint(self, &assignment, recorded)
                .await
        };
        keep_recording(self.host.lease.polling(), RECORD_EVERY, record).await;
    }

    /// Has the copy scrubbed if it loses a file, or if a client meets a bad page.
    async fn watch_for_damage(&self) {
        let watch = |(known, due): (i64, Option<Instant>)| async move {
            let began = Instant::now();
            if due.is_none_or(|due| began < due) {
                return Ok((known, due.or(Some(began))));
            }
            let failures = match self.host.postgres_server(&self.resource_id) {
                Ok(server) => server.checksum_failures().await?,
                // InnoDB ends itself at a bad page.
                Err(_) => 0,
            };
            let lost = self
                .first_lost_file(&self.assignment()?, CheckpointLossCheckDepth::Lengths)
                .await;
            let is_known = self
                .last_scrub()
                .is_some_and(|it| !it.report.bad.is_empty());
            if (failures > known || lost.is_some()) && !is_known {
                self.paths
                    .ask_for(ScrubOrRebuildRequest::Scrub, &self.host.account)?;
            }
            Ok::<_, ReconcileError>((failures, Some(began + began.elapsed() * 100)))
        };
        keep_recording(self.host.lease.polling(), VERIFY_EVERY, watch).await;
    }

    /// Records the checkpoint with which the engine has just shut down.
    pub(crate) async fn record_last_checkpoint(&self) {
        let record = async {
            let assignment = self.assignment()?;
            assignment
                .engine()
                .record_checkpoint(self, &assignment, None)
                .await
        };
        if let Err(error) = record.await {
            tracing::warn!(%error, "the files of a stopped engine are not verified at its next start");
        }
    }
}
