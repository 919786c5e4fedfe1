//! The RPC client: one cached connection to each node, reopened when it breaks.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

use bytes::Bytes;
use rustls::pki_types::ServerName;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use quorate_base::{BoxedFuture, NodeId};

use super::blocking_connection::{BlockingFrameStream, BlockingRpcClient};
use super::client_connection::{RpcClientConnection, RpcConnectionHandle, RpcRequestError};
use super::connection_cache::CachedPeerConnection;
use super::frame_io;
use super::same_host;
use super::server::NOT_COUNTED;
use super::tls::{LANE_PROTOCOL, client_config};
use crate::identity::{IdentityError, ProcessTlsIdentity, node_name};
use crate::node_directory::CachedNodeDirectory;

/// Longest wait for a connection and its handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const REPLACED: &str = "its certificate does not count any more: another host has taken its place";

/// Why an RPC to another node failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// No connection to the node could be made, so the request did not arrive.
    #[error("{node} cannot be reached: {why}")]
    Unreachable {
        /// The node that was called.
        node: NodeId,
        /// The network error.
        why: String,
    },
    /// The connection broke or time ran out: the request may or may not have been acted on.
    #[error("{node} did not answer: {why}")]
    NoAnswer {
        /// The node that did not answer the RPC.
        node: NodeId,
        /// The cause of the failure.
        why: String,
    },
    /// The server rejected the request.
    #[error("{node} refused: {why}")]
    Refused {
        /// The node that refused the RPC.
        node: NodeId,
        /// The server's reason.
        why: String,
    },
}

/// The RPC client for the region's nodes. Share it, because it caches connections.
pub struct RpcClient {
    tls: TlsConnector,
    peers: Mutex<HashMap<SocketAddr, Arc<CachedPeerConnection>>>,
    directory: CachedNodeDirectory,
    /// Logs only once that the region refuses this process.
    refused: Once,
    is_muted: Arc<AtomicBool>,
}

impl RpcClient {
    /// Creates an RPC client that authenticates with this identity.
    ///
    /// # Errors
    /// When the identity's certificates cannot be used.
    pub fn new(identity: &ProcessTlsIdentity) -> Result<RpcClient, IdentityError> {
        let tls = TlsConnector::from(client_config(identity)?);
        Ok(RpcClient {
            tls,
            peers: Mutex::default(),
            directory: CachedNodeDirectory::default(),
            refused: Once::new(),
            is_muted: Arc::default(),
        })
    }

    /// Clones this RPC client with its own connections, so that its calls do not queue behind this one's.
    #[must_use]
    pub fn separate(&self) -> RpcClient {
        RpcClient {
            is_muted: self.is_muted.clone(),
            ..self.never_muted()
        }
    }

    /// Clones this RPC client with its own connections. Unlike with [`RpcClient::separate`], the clone keeps working while this client
    /// is muted.
    #[must_use]
    pub fn never_muted(&self) -> RpcClient {
        RpcClient {
            tls: self.tls.clone(),
            peers: Mutex::default(),
            directory: self.directory.clone(),
            refused: Once::new(),
            is_muted: Arc::default(),
        }
    }

    /// While muted, all calls of this RPC client and of its `separate` clones fail. Peers then treat the node as silent.
    pub fn set_muted(&self, is_muted: bool) {
        self.is_muted.store(is_muted, Ordering::Relaxed);
    }

    /// Whether all calls of this RPC client are made to fail; see [`RpcClient::set_muted`].
    #[must_use]
    pub fn is_muted(&self) -> bool {
        self.is_muted.load(Ordering::Relaxed)
    }

    /// This client's directory of moved nodes and revoked certificates.
    #[must_use]
    pub fn directory(&self) -> &CachedNodeDirectory {
        &self.directory
    }

    /// Sends an RPC to `node`, and waits up to `timeout` for the response. It uses `address`, unless the directory knows that the
    /// node has moved. Dropping the future cancels the call at the server.
    ///
    /// # Errors
    /// See `RpcError`: only after `Unreachable` and `Refused` is it known that nothing was done.
    pub async fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        node: &NodeId,
        address: SocketAddr,
        method: &'static str,
        question: &Q,
        timeout: Duration,
    ) -> Result<A, RpcError> {
        let question = postcard::to_vec(question).expect("questions are plain data");
        let no_answer = |why: String| RpcError::NoAnswer {
            node: node.clone(),
            why,
        };
        let request = self.exchange(node, address, method, &question);
        let answer = tokio::time::timeout(timeout, request)
            .await
            .map_err(|_| no_answer(format!("no answer in {} ms", timeout.as_millis())))??;
        postcard::from_bytes(&answer).map_err(|e| no_answer(format!("unreadable answer: {e}")))
    }

    async fn exchange(
        &self,
        node: &NodeId,
        address: SocketAddr,
        method: &'static str,
        question: &[u8],
    ) -> Result<Bytes, RpcError> {
        if self.is_muted() {
            return Err(RpcError::Unreachable {
                node: node.clone(),
                why: String::from("the calling host has failed its health check"),
            });
        }
        let address = self.directory.address(node).unwrap_or(address);
        let peer = self.peer(node, address);
        let connect = async || {
            let connecting = tokio::time::timeout(CONNECT_TIMEOUT, self.connect(node, address));
            let connected = connecting.await;
            let connected = connected.map_err(|_| String::from("no connection in time"))?;
            connected.map_err(|e| e.to_string())
        };
        let unreachable = |why: String| RpcError::Unreachable {
            node: node.clone(),
            why,
        };
        let mut requested = Err(RpcRequestError::Ended);
        // Try twice: if the cached connection had already closed, nothing was sent, and a retry is safe.
        for _ in 0..2 {
            let link = peer.link(connect).await.map_err(unreachable)?;
            requested = link.ask(method, question).await;
            if requested != Err(RpcRequestError::Ended) {
                break;
            }
        }
        let node = node.clone();
        requested.map_err(|e| match e {
            RpcRequestError::Ended | RpcRequestError::Full | RpcRequestError::TooLarge => {
                unreachable(e.to_string())
            }
            RpcRequestError::Lost => RpcError::NoAnswer {
                node,
                why: e.to_string(),
            },
            RpcRequestError::Refused(why) => {
                if why == NOT_COUNTED {
                    self.refused.call_once(|| tracing::error!("{NOT_COUNTED}"));
                }
                RpcError::Refused { node, why }
            }
        })
    }

    fn peer(&self, node: &NodeId, address: SocketAddr) -> Arc<CachedPeerConnection> {
        let version = self.directory.version();
        let mut peers = self.peers.lock().expect("no holder panics");
        // Reconnect after the list of node addresses and revocations changes, so that the peer's certificate is checked against new
        // revocations.
        let kept = peers
            .get(&address)
            .filter(|peer| peer.node == *node && peer.directory_version == version);
        if let Some(peer) = kept {
            return peer.clone();
        }
        let peer = Arc::new(CachedPeerConnection::new(node.clone(), version));
        peers.insert(address, peer.clone());
        peer
    }

    /// Connects to a node. The future is boxed, so that calling crates do not each compile the TLS code again.
    fn connect<'a>(
        &'a self,
        node: &'a NodeId,
        address: SocketAddr,
    ) -> BoxedFuture<'a, std::io::Result<RpcConnectionHandle>> {
        Box::pin(self.open_link(node, address))
    }

    /// Opens a dedicated, blocking low-latency connection (a [`BlockingRpcClient`]) to `node`.
    ///
    /// # Errors
    /// When the node cannot be reached, or runs a release without dedicated low-latency connections.
    pub async fn open_lane(
        &self,
        node: &NodeId,
        address: SocketAddr,
    ) -> std::io::Result<BlockingRpcClient> {
        let directory = self.directory.clone();
        let is_muted = self.is_muted.clone();
        let version = directory.version();
        let connecting = tokio::time::timeout(CONNECT_TIMEOUT, self.connect_lane(node, address));
        let is_allowed =
            move || !is_muted.load(Ordering::Relaxed) && directory.version() == version;
        Ok(BlockingRpcClient::new(connecting.await??, is_allowed))
    }

    async fn connect_lane(
        &self,
        node: &NodeId,
        address: SocketAddr,
    ) -> std::io::Result<BlockingFrameStream> {
        let address = self.directory.address(node).unwrap_or(address);
        let mut config = rustls::ClientConfig::clone(self.tls.config());
        config.alpn_protocols = vec![LANE_PROTOCOL.to_vec()];
        let stream = self
            .handshake(&Arc::new(config).into(), node, address)
            .await?;
        if is_near(&stream)? {
            let near = async {
                let ticket = self.call(node, address, same_host::LANE_METHOD, &(), CONNECT_TIMEOUT);
                same_host::SameHostConnectionInfo::connect(
                    &ticket.await.map_err(std::io::Error::other)?,
                )
                .await
            };
            match near.await {
                Ok(near) => return BlockingFrameStream::over_unix(near),
                Err(error) => tracing::debug!(%error, "a lane stays with TLS"),
            }
        }
        BlockingFrameStream::over_tls(stream.into_inner())
    }

    async fn handshake(
        &self,
        tls: &TlsConnector,
        node: &NodeId,
        address: SocketAddr,
    ) -> std::io::Result<TlsStream<BufReader<TcpStream>>> {
        let name = ServerName::try_from(node_name(node)).map_err(std::io::Error::other)?;
        let stream = frame_io::prepare(TcpStream::connect(address).await?)?;
        let stream = tls.connect(name, stream).await?;
        let certificates = stream.get_ref().1.peer_certificates();
        let counts = certificates
            .and_then(<[_]>::first)
            .is_some_and(|certificate| self.directory.accepts(certificate));
        if !counts {
            return Err(std::io::Error::other(REPLACED));
        }
        Ok(stream)
    }

    async fn open_link(
        &self,
        node: &NodeId,
        address: SocketAddr,
    ) -> std::io::Result<RpcConnectionHandle> {
        let stream = self.handshake(&self.tls, node, address).await?;
        let is_near = is_near(&stream)?;
        let (reader, writer) = tokio::io::split(stream);
        let connected = RpcClientConnection::over(reader, writer);
        let near = if is_near {
            same_host::find(&connected.link).await
        } else {
            None
        };
        Ok(near.unwrap_or(connected))
    }
}

/// Whether the peer of this connection may be on the same host.
fn is_near(stream: &TlsStream<BufReader<TcpStream>>) -> std::io::Result<bool> {
    let socket = stream.get_ref().0.get_ref();
    let at = socket.peer_addr()?.ip();
    Ok(at.is_loopback() || at == socket.local_addr()?.ip())
}
