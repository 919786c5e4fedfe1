//! Checkpoints that bound what a starting engine has to replay. `decide::checkpoint` says when they are due.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use quorate_engines::EngineError;
use quorate_postgres::log_to_replay;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::{PhysicallyReplicatedServer, ServerProcessHandle};
use crate::agent::member_state::LocalMemberState;
use crate::agent::reader::address_of_writer;
use crate::decide::early_engine_checkpoint::{WalReplayBacklog, has_successor, is_checkpoint_due};

/// The pause between two polls.
const PAUSE: Duration = Duration::from_secs(3);
/// The pause between two polls of the writer's WAL backlog, which decide whether to checkpoint.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// If a user sets this parameter, the agent requests no checkpoints, and the engine follows its own schedule.
const OWN_SCHEDULE: &str = "checkpoint_timeout";
/// The most WAL that a new reader replays at startup. With more, it is quicker to wait for the writer's checkpoint.
const READER_REPLAY_BYTES_MAX: u64 = 16 << 20;
/// The longest that a new reader waits for a checkpoint. Under a bulk load the log to replay never gets short enough.
const READER_WAIT_MAX: Duration = Duration::from_secs(30);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The task that asks a writer for checkpoints.
#[derive(Default)]
pub(super) struct CheckpointTask {
    task: JoinSet<()>,
    has_successor: Arc<AtomicBool>,
}

impl CheckpointTask {
    pub(super) async fn shutdown(&mut self) {
        self.task.shutdown().await;
    }
}

impl LocalMemberState {
    pub(super) fn keep_checkpoints(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) {
        // A promoted reader gets no checkpoints until its locally written pages have all reached the volume. Before that, the end
        // of a checkpoint would block all writes.
        let is_drained = self.overlay_bytes() == 0;
        // Only PostgreSQL needs checkpoint requests from the agent. InnoDB advances its checkpoint by itself.
        let (Some(engine), Some(writer)) = (&mut self.engine, &server.sharing) else {
            return;
        };
        let checkpoints = &mut engine.checkpoints;
        checkpoints
            .has_successor
            .store(has_successor(assignment.cluster()), Ordering::Relaxed);
        if assignment.groups().settings.contains_key(OWN_SCHEDULE) {
            checkpoints.task = JoinSet::new();
        } else if is_drained && checkpoints.task.is_empty() {
            checkpoints.task.spawn(write_checkpoints(
                writer.clone(),
                checkpoints.has_successor.clone(),
            ));
        }
    }

    /// Whether a reader should delay its start until the writer has checkpointed, so that it has less log to replay. The writer
    /// checkpoints because that reader is not running.
    pub(super) async fn awaits_checkpoint(&mut self, assignment: &MemberCatalogSnapshot) -> bool {
        let since = self
            .awaits_checkpoint_since
            .take()
            .unwrap_or_else(Instant::now);
        let is_coming = since.elapsed() < READER_WAIT_MAX
            && !assignment.groups().settings.contains_key(OWN_SCHEDULE);
        let Some(writer) = address_of_writer(assignment.cluster()).filter(|_| is_coming) else {
            return false;
        };
        let waits = match log_to_replay(&self.upstream(writer), ASK_TIMEOUT).await {
            Ok(bytes) => bytes > READER_REPLAY_BYTES_MAX,
            Err(error) => {
                tracing::info!(%error, "a reader starts without waiting for a checkpoint");
                false
            }
        };
        self.awaits_checkpoint_since = waits.then_some(since);
        waits
    }
}

async fn write_checkpoints(
    writer: Arc<dyn PhysicallyReplicatedServer>,
    has_successor: Arc<AtomicBool>,
) {
    tokio::time::sleep(FIRST_PAUSE).await;
    let mut before = None;
    loop {
        match poll(&*writer, before, has_successor.load(Ordering::Relaxed)).await {
            Ok(backlog) => before = Some(backlog),
            Err(error) => tracing::warn!(%error, "a checkpoint has failed"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Polls the writer, and requests a checkpoint when one is due. The first poll always checkpoints: until a promoted writer has done
/// so, no reader can refresh its snapshot of the volume or take over.
async fn poll(
    writer: &dyn PhysicallyReplicatedServer,
    before: Option<WalReplayBacklog>,
    has_successor: bool,
) -> Result<WalReplayBacklog, EngineError> {
    let now = writer.backlog().await?;
    if before.is_some_and(|before| !is_checkpoint_due(before, now, has_successor)) {
        return Ok(now);
    }
    writer.checkpoint().await?;
    Ok(WalReplayBacklog::default())
}
