//! A planned failover that leaves no read replica ahead of the new primary.
//!
//! The replaced primary learns of the failover when its successor does, and sends its log until it ends. A replica with log that the
//! successor lacks would need a fresh copy. So the replicas are cut off first, and the successor receives until the end. Both waits
//! are short, as clients wait too.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use quorate_engines::EngineError;
use quorate_engines::mysql::follow_state;
use quorate_engines::postgres::{StopMode, end_async_streams, follower_lag};

use crate::agent::server::Server;
use crate::model::Instance;

/// How long the replaced primary gets to send what it has written.
const SENDING: Duration = Duration::from_millis(50);
/// How long its successor waits for its end.
const RECEIVING_MAX: Duration = Duration::from_millis(300);
const LOOK_EVERY: Duration = Duration::from_millis(5);

fn is_planned(instance: &Instance) -> bool {
    let failover = instance.topology.failover.as_ref();
    failover.is_some_and(|failover| failover.is_planned)
}

/// Has a replaced PostgreSQL end its clients and go on sending for a moment. The caller ends it.
pub(super) async fn send_rest(instance: &Instance, server: &Server) -> Result<(), EngineError> {
    // A MySQL that is stopped in order could answer commits that no standby has.
    let (Server::Postgres(server), true) = (server, is_planned(instance)) else {
        return Ok(());
    };
    // The stop writes log until it is cut short, and lets no replica in again.
    let cut_off = async { end_async_streams(&*server.admin().await?).await };
    if let Ok(Err(error)) = timeout(SENDING, cut_off).await {
        tracing::debug!(%error, "a replaced primary goes on sending to its replicas");
    }
    match server.stop(StopMode::Fast, SENDING).await {
        Err(EngineError::Timeout { .. }) => Ok(()),
        stopped => stopped.map(drop),
    }
}

/// Waits until the standby that is to lead has lost its stream. One that cannot tell is promoted all the same.
pub(super) async fn receive_rest(instance: &Instance, server: &Server) {
    let until = Instant::now() + RECEIVING_MAX;
    while is_planned(instance) && Instant::now() < until {
        match is_streaming(server).await {
            Ok(true) => sleep(LOOK_EVERY).await,
            Ok(false) => return,
            Err(error) => {
                return tracing::debug!(%error, "a standby does not tell whether it still receives");
            }
        }
    }
}

async fn is_streaming(server: &Server) -> Result<bool, EngineError> {
    Ok(match server {
        Server::Postgres(server) => {
            let lag = follower_lag(&*server.admin().await?).await?;
            lag.is_some_and(|lag| lag.streaming)
        }
        Server::Mysql(server) => follow_state(server)
            .await?
            .is_some_and(|state| state.streaming),
    })
}
