//! Frequent checkpoints on a busy writer. They bound what a new reader, or a writer that starts, has to replay.

use std::time::Duration;

use tokio::task::JoinSet;

use crate::agent::engine::Server;
use crate::agent::look::Look;
use crate::agent::member::Member;

/// The pause between two checkpoints.
const PAUSE: Duration = Duration::from_secs(3);
/// The pause before the first one. A promoted reader has many pages to write, and its clients are just coming back.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// A user who sets this parameter gets the engine's own schedule.
const OWN_SCHEDULE: &str = "checkpoint_timeout";

impl Member {
    pub(super) fn keep_checkpoints(&mut self, look: &Look, server: &Server) {
        // At its end a checkpoint would hold up all writes until the volume has the rest of a promoted reader's pages.
        let is_drained = self.overlay_bytes() == 0;
        let Some(engine) = &mut self.engine else {
            return;
        };
        if look.groups().settings.contains_key(OWN_SCHEDULE) {
            engine.checkpoints = JoinSet::new();
        } else if is_drained && engine.checkpoints.is_empty() {
            engine.checkpoints.spawn(write_checkpoints(server.clone()));
        }
    }
}

async fn write_checkpoints(server: Server) {
    tokio::time::sleep(FIRST_PAUSE).await;
    loop {
        if let Err(error) = server.cluster.checkpoint_if_due().await {
            tracing::warn!(%error, "a checkpoint has failed");
        }
        tokio::time::sleep(PAUSE).await;
    }
}
