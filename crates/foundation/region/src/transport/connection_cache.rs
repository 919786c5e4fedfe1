//! The cached RPC connection to one node. Concurrent callers share one attempt to connect.

use std::sync::{Arc, RwLock};

use quorate_base::NodeId;
use tokio::time::Instant;

use super::client_connection::{RpcClientConnection, RpcConnectionHandle};

/// The time and the error of the last failed attempt to connect to a node.
struct LastConnectFailure {
    at: Instant,
    why: String,
}

/// The cached RPC connection to one node at one address.
pub(super) struct CachedPeerConnection {
    pub(super) node: NodeId,
    /// The version of the revocation list against which the node's certificate was checked.
    pub(super) directory_version: u64,
    connected: RwLock<Option<RpcConnectionHandle>>,
    connecting: tokio::sync::Mutex<Option<LastConnectFailure>>,
}

impl CachedPeerConnection {
    pub(super) fn new(node: NodeId, directory_version: u64) -> CachedPeerConnection {
        CachedPeerConnection {
            node,
            directory_version,
            connected: RwLock::default(),
            connecting: tokio::sync::Mutex::default(),
        }
    }

    /// The connection, made by `connect` when there is none. Concurrent callers wait for the same attempt, and share its failure.
    pub(super) async fn link(
        &self,
        connect: impl AsyncFnOnce() -> Result<RpcConnectionHandle, String>,
    ) -> Result<Arc<RpcClientConnection>, String> {
        if let Some(link) = self.kept() {
            return Ok(link);
        }
        let came = Instant::now();
        let mut failed = self.connecting.lock().await;
        if let Some(link) = self.kept() {
            return Ok(link);
        }
        if let Some(failed) = failed.as_ref().filter(|failed| failed.at >= came) {
            return Err(failed.why.clone());
        }
        match connect().await {
            Ok(connected) => {
                let link = connected.link.clone();
                *self.connected.write().expect("no holder panics") = Some(connected);
                *failed = None;
                Ok(link)
            }
            Err(why) => {
                let at = Instant::now();
                *failed = Some(LastConnectFailure {
                    at,
                    why: why.clone(),
                });
                Err(why)
            }
        }
    }

    fn kept(&self) -> Option<Arc<RpcClientConnection>> {
        let connected = self.connected.read().expect("no holder panics");
        let link = &connected.as_ref()?.link;
        (!link.has_ended()).then(|| link.clone())
    }
}
