//! Shutdown triggers: a signal, a message from the parent process, or its exit.

use std::io::Read;

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The message that a node's parent sends when all nodes stop, before it closes the pipe.
pub(crate) const STOP_ENGINES: &[u8] = b"stop engines\n";

/// The cancellation tokens for the two stages of a node's shutdown.
#[derive(Debug, Clone, Default)]
pub(crate) struct NodeShutdownTokens {
    /// Stops the engines.
    pub(crate) engines: CancellationToken,
    /// The token that stops the whole node, including the services that other nodes' engines need while they shut down.
    pub(crate) all: CancellationToken,
}

impl NodeShutdownTokens {
    pub(crate) fn everything(&self) {
        self.all.cancel();
        self.engines.cancel();
    }

    /// Waits for the first stage of a region-wide shutdown, in which engines stop while this node still serves the other nodes.
    pub(crate) async fn region_stops(&self) {
        self.engines.cancelled().await;
        if self.all.is_cancelled() {
            std::future::pending().await
        }
    }
}

/// A token that is cancelled by Ctrl-C or SIGTERM.
pub(crate) fn on_signals() -> anyhow::Result<CancellationToken> {
    let token = CancellationToken::new();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let stop = token.clone();
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        stop.cancel();
    });
    Ok(token)
}

/// A region's shutdown token: cancelled by a signal or, for a temporary region, when its parent exits.
pub(crate) fn of_region(is_passing: bool) -> anyhow::Result<CancellationToken> {
    let stop = on_signals()?;
    if is_passing {
        let ended = stop.clone();
        std::thread::spawn(move || {
            // The parent sends nothing, so any result of the read means shutdown.
            let _ = std::io::stdin().lock().read(&mut [0; 1]);
            ended.cancel();
        });
    }
    Ok(stop)
}

/// A node's shutdown tokens: cancelled by a signal, or by its parent through standard input.
pub(crate) fn of_node(has_parent: bool) -> anyhow::Result<NodeShutdownTokens> {
    let stop = NodeShutdownTokens::default();
    let signalled = on_signals()?;
    let stopped = stop.clone();
    tokio::spawn(async move {
        signalled.cancelled().await;
        stopped.everything();
    });
    if has_parent {
        with_parent(&stop);
    }
    Ok(stop)
}

/// The first message stops engines; the end of standard input, when `quorate up` is gone, stops everything.
fn with_parent(stop: &NodeShutdownTokens) {
    let stop = stop.clone();
    // Use a plain thread: a Tokio runtime cannot shut down while one of its threads blocks on a read.
    std::thread::spawn(move || {
        let mut word = [0; 64];
        let mut input = std::io::stdin().lock();
        while input.read(&mut word).is_ok_and(|n| n > 0) {
            stop.engines.cancel();
        }
        stop.everything();
    });
}
