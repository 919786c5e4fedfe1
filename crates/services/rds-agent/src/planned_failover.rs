//! A planned failover that leaves no read replica ahead of the new primary.
//!
//! The old and the new primary learn of the failover together, and the old one streams its log until it stops. A replica with log
//! that the new primary lacks would need a fresh copy. So the replicas are disconnected first, and the new primary receives until
//! the stream ends. Both waits are short, because clients wait too.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use quorate_engines::EngineError;
use quorate_rds::model::Instance;

use crate::engine_traits::ServerHandle;

/// How long the old primary of a planned failover may keep streaming the log that it has written.
const SENDING: Duration = Duration::from_millis(50);
/// How long the new primary waits for the old primary's stream to end.
const RECEIVING_MAX: Duration = Duration::from_millis(300);
const POLL_EVERY: Duration = Duration::from_millis(5);

fn is_planned(instance: &Instance) -> bool {
    let failover = instance.topology.failover.as_ref();
    failover.is_some_and(|failover| failover.is_planned)
}

/// Lets the old primary of a planned failover keep streaming briefly. The caller stops it.
pub(crate) async fn send_rest(
    instance: &Instance,
    server: &ServerHandle,
) -> Result<(), EngineError> {
    if is_planned(instance) {
        server.send_rest(SENDING).await?;
    }
    Ok(())
}

/// Waits until the standby to be promoted has lost its replication stream. If that cannot be determined, it is promoted anyway.
pub(crate) async fn receive_rest(instance: &Instance, server: &ServerHandle) {
    let until = Instant::now() + RECEIVING_MAX;
    while is_planned(instance) && Instant::now() < until {
        match server.is_streaming().await {
            Ok(true) => sleep(POLL_EVERY).await,
            Ok(false) => return,
            Err(error) => {
                return tracing::debug!(%error, "a standby does not report whether it still receives");
            }
        }
    }
}
