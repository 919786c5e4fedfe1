//! Records beside a member's data how far its log is flushed, so that a log that has lost its end is told from one that ended there.

use std::sync::Arc;
use std::time::Duration;

use quorate_control::next_tick;
use quorate_engines::{EngineError, FlushedPosition, MemberPaths, ReceivedTransaction, blocking};

use crate::agent::engine::Server;
use crate::agent::host::AgentHost;

const RECORD_EVERY: Duration = Duration::from_secs(1);

/// Keeps the file current, until the future is dropped.
pub(super) async fn record_flushed(host: &AgentHost, server: &Server, file: FlushedPosition) {
    let (file, mut recorded) = (Arc::new(file), 0);
    loop {
        let record = async {
            let position = server.flushed_position().await?;
            if let Some(position) = position.filter(|position| *position > recorded) {
                let file = file.clone();
                let written = blocking(move || file.write(position)).await;
                written.map_err(EngineError::io("record the log's position"))?;
                recorded = position;
            }
            Ok::<_, EngineError>(())
        };
        // The older position stays true, and the member's own poll reports an engine or a disk that fails.
        if let Err(error) = record.await {
            tracing::debug!(%error, "the flushed position was not recorded");
        }
        next_tick(host.lease.polling().idle_period().max(RECORD_EVERY)).await;
    }
}

/// Keeps the record of a relay log's last transaction current, until the future is dropped.
pub(super) async fn record_received(host: &AgentHost, server: &Server, paths: &MemberPaths) {
    let (mut first, mut previous, mut recorded) = (None, None, None);
    loop {
        let record = async {
            let now = server.received_transaction().await?;
            // The position at which a stream begins is in no relay log.
            if first.is_none_or(|first: ReceivedTransaction| {
                now.is_none_or(|now| now.source != first.source)
            }) {
                (first, previous) = (now, None);
            }
            // The server reports a transaction before it has synced it, so the record is one round behind.
            let synced = std::mem::replace(&mut previous, now);
            if let Some(received) = synced.filter(|_| synced != first && synced != recorded) {
                let file = paths.open_received();
                let written = blocking(move || file?.write_received(received)).await;
                written.map_err(EngineError::io("record the relay log's position"))?;
                recorded = synced;
            }
            Ok::<_, EngineError>(())
        };
        if let Err(error) = record.await {
            tracing::debug!(%error, "the received transaction was not recorded");
        }
        next_tick(host.lease.polling().idle_period().max(RECORD_EVERY / 2)).await;
    }
}
