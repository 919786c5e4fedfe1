//! The RPC server.

use std::collections::{HashMap, HashSet};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustls::pki_types::{CertificateDer, ServerName};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use webpki::EndEntityCert;

use quorate_base::{BoxedFuture, NodeId, RegionName};

use super::blocking_connection::{self, BlockingFrameStream};
use super::frame_io;
use super::same_host::{self, SameHostListener};
use super::server_connection::RpcServerConnection;
use super::tls::{LANE_PROTOCOL, server_config};
use crate::identity::{IdentityError, NEIGHBOUR_SUFFIX, ProcessTlsIdentity, node_name, peer_name};
use crate::node_directory::CachedNodeDirectory;

/// Longest wait for a caller's handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The error message for every RPC from a process whose certificate is revoked.
pub(super) const NOT_COUNTED: &str = "this process's certificate does not count any more: another host has taken its place, or its token was revoked";

/// The caller of an RPC: a process of the region or a linked region, proven by its certificate.
#[derive(Clone)]
pub struct AuthenticatedRpcCaller {
    certificate: Arc<CertificateDer<'static>>,
    neighbour: Option<RegionName>,
    is_on_lane: bool,
}

impl AuthenticatedRpcCaller {
    fn new(certificate: CertificateDer<'static>) -> AuthenticatedRpcCaller {
        let neighbour = EndEntityCert::try_from(&certificate)
            .ok()
            .and_then(|parsed| {
                parsed
                    .valid_dns_names()
                    .next()?
                    .strip_suffix(NEIGHBOUR_SUFFIX)?
                    .parse()
                    .ok()
            });
        AuthenticatedRpcCaller {
            certificate: Arc::new(certificate),
            neighbour,
            is_on_lane: false,
        }
    }

    fn on_lane(self) -> AuthenticatedRpcCaller {
        AuthenticatedRpcCaller {
            is_on_lane: true,
            ..self
        }
    }

    /// Whether the call came on a dedicated low-latency connection (a [`super::BlockingRpcClient`]). Its handler then has a thread
    /// to itself, and may block.
    #[must_use]
    pub fn is_on_lane(&self) -> bool {
        self.is_on_lane
    }

    /// The other region that calls, if it is one.
    #[must_use]
    pub fn neighbour(&self) -> Option<&RegionName> {
        self.neighbour.as_ref()
    }

    /// Whether the RPC's caller is the node `node`, according to its certificate.
    #[must_use]
    pub fn is_node(&self, node: &NodeId) -> bool {
        self.has_name(&node_name(node))
    }

    fn is_of(&self, region: &RegionName) -> bool {
        self.has_name(&peer_name(region))
    }

    fn has_name(&self, name: &str) -> bool {
        let Ok(certificate) = EndEntityCert::try_from(&*self.certificate) else {
            return false;
        };
        let Ok(name) = ServerName::try_from(name) else {
            return false;
        };
        certificate.verify_is_valid_for_subject_name(&name).is_ok()
    }
}

pub(super) type RpcHandlerFuture = Pin<Box<dyn Future<Output = Result<Vec<u8>, String>> + Send>>;
type RpcHandler = Box<dyn Fn(AuthenticatedRpcCaller, Bytes) -> RpcHandlerFuture + Send + Sync>;

/// A node's RPC handlers, by method name.
#[derive(Default)]
pub struct RpcRouter {
    handlers: HashMap<&'static str, RpcHandler>,
    for_neighbours: HashSet<&'static str>,
    /// If set, every request is refused with this reason.
    refusal: Option<&'static str>,
}

impl RpcRouter {
    /// Adds a method. An `Err` answer reaches the caller as `RpcError::Refused`. Work that `handle` does before its first await
    /// holds up the connection's other calls: long work yields first.
    pub fn on<Q, A, F, Fut>(&mut self, method: &'static str, handle: F)
    where
        Q: DeserializeOwned + Send + 'static,
        A: Serialize,
        F: Fn(AuthenticatedRpcCaller, Q) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<A, String>> + Send + 'static,
    {
        let handler: RpcHandler = Box::new(move |requester, body| {
            let question = postcard::from_bytes::<Q>(&body);
            let answer = question.map(|question| handle(requester, question));
            Box::pin(async move {
                let answer = answer
                    .map_err(|e| format!("unreadable question: {e}"))?
                    .await?;
                Ok(postcard::to_vec(&answer).expect("answers are plain data"))
            })
        });
        let earlier = self.handlers.insert(method, handler);
        assert!(earlier.is_none(), "method {method} is routed twice");
    }

    /// Lets other regions call a method, too.
    pub fn offer_to_neighbours(&mut self, method: &'static str) {
        self.for_neighbours.insert(method);
    }

    /// Starts the handler for a request; none if the method is unknown.
    pub(super) fn handle(
        &self,
        method: &[u8],
        requester: AuthenticatedRpcCaller,
        question: Bytes,
    ) -> Option<RpcHandlerFuture> {
        if let Some(why) = self.refusal {
            return Some(Box::pin(std::future::ready(Err(why.to_owned()))));
        }
        let method = std::str::from_utf8(method).ok()?;
        if requester.neighbour.is_some() && !self.for_neighbours.contains(method) {
            return None;
        }
        Some(self.handlers.get(method)?(requester, question))
    }
}

/// Listens for calls of the region's other processes.
pub struct RpcServer {
    listener: TcpListener,
    tls: TlsAcceptor,
    region: RegionName,
    directory: CachedNodeDirectory,
}

impl RpcServer {
    /// Listens on `address` as `identity`.
    ///
    /// # Errors
    /// When the address is taken or the identity's certificates cannot be used.
    pub async fn bind(
        address: SocketAddr,
        identity: &ProcessTlsIdentity,
    ) -> Result<RpcServer, IdentityError> {
        let tls = TlsAcceptor::from(server_config(identity)?);
        let listener = TcpListener::bind(address)
            .await
            .map_err(|e| IdentityError::Tls(format!("cannot listen on {address}: {e}")))?;
        Ok(RpcServer {
            listener,
            tls,
            region: identity.map.region.clone(),
            directory: CachedNodeDirectory::default(),
        })
    }

    /// Refuses callers whose certificates are revoked in `directory`, including those that are already connected.
    #[must_use]
    pub fn with_directory(mut self, directory: CachedNodeDirectory) -> RpcServer {
        self.directory = directory;
        self
    }

    /// Answers calls until the future is dropped.
    pub fn serve(self, mut router: RpcRouter) -> BoxedFuture<'static, ()> {
        Box::pin(async move {
            let listener = match SameHostListener::open() {
                Ok(listener) => Some(listener),
                Err(e) => {
                    tracing::warn!(error = %e, "processes of this host are called over TLS");
                    None
                }
            };
            if let Some(listener) = listener.clone() {
                let for_lanes = listener.clone();
                router.on(
                    same_host::LANE_METHOD,
                    move |requester: AuthenticatedRpcCaller, (): ()| {
                        std::future::ready(for_lanes.expect(requester.on_lane()))
                    },
                );
                router.offer_to_neighbours(same_host::METHOD);
                router.on(same_host::METHOD, move |requester, (): ()| {
                    std::future::ready(listener.expect(requester))
                });
            }
            let answering = Arc::new(RpcServerState {
                router: Arc::new(router),
                directory: self.directory.clone(),
            });
            let near = serve_same_host(listener, answering.clone());
            tokio::select! {
                () = self.serve_far(answering) => {}
                () = near => {}
            }
        })
    }

    async fn serve_far(&self, answers: Arc<RpcServerState>) {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => {
                    let tls = self.tls.clone();
                    let region = self.region.clone();
                    let answers = answers.clone();
                    tokio::spawn(async move {
                        serve_connection(stream, &tls, &region, &answers).await;
                    });
                }
                Err(e) => pause(&e).await,
            }
        }
    }
}

/// Accepts RPC connections over Unix sockets and in-process pipes. Such a caller must first have got a token over TLS.
async fn serve_same_host(listener: Option<SameHostListener>, answers: Arc<RpcServerState>) {
    let Some(listener) = listener else {
        return std::future::pending().await;
    };
    tokio::join!(
        serve_sockets(&listener, &answers),
        serve_pipes(&listener, &answers)
    );
}

async fn serve_pipes(listener: &SameHostListener, answers: &Arc<RpcServerState>) {
    let mut pipes = listener.pipes();
    while let Some(mut pipe) = pipes.recv().await {
        let listener = listener.clone();
        let answers = answers.clone();
        tokio::spawn(async move {
            if let Some(requester) = listener.admit(&mut pipe).await {
                let (reader, writer) = tokio::io::split(pipe);
                answers.answer_calls(reader, writer, requester, None).await;
            }
        });
    }
}

async fn serve_sockets(listener: &SameHostListener, answers: &Arc<RpcServerState>) {
    loop {
        match listener.accept().await {
            Ok(mut stream) => {
                let listener = listener.clone();
                let answers = answers.clone();
                tokio::spawn(async move {
                    if let Some(requester) = listener.admit(&mut stream).await {
                        if requester.is_on_lane {
                            return answers
                                .answer_blocking_calls(
                                    BlockingFrameStream::over_unix(stream),
                                    requester,
                                )
                                .await;
                        }
                        let (reader, writer) = stream.into_split();
                        answers.answer_calls(reader, writer, requester, None).await;
                    }
                });
            }
            Err(e) => pause(&e).await,
        }
    }
}

/// Backs off after a failed accept. The usual cause is a lack of file descriptors, which closing connections will free.
async fn pause(e: &io::Error) {
    tracing::warn!(error = %e, "cannot accept a connection");
    tokio::time::sleep(Duration::from_millis(50)).await;
}

async fn serve_connection(
    stream: TcpStream,
    tls: &TlsAcceptor,
    region: &RegionName,
    answers: &RpcServerState,
) {
    let peer = stream.peer_addr().ok();
    let handshake = async { tls.accept(frame_io::prepare(stream)?).await };
    let stream = match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(Ok(stream)) => stream,
        // Log at info level only: this also happens whenever a client exits during the handshake.
        Ok(Err(e)) => return tracing::info!(?peer, error = %e, "refused a connection"),
        Err(_) => return tracing::warn!(?peer, "a handshake took too long"),
    };
    let certificate = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(|chain| chain.first().cloned());
    let requester = certificate.map(|c| AuthenticatedRpcCaller::new(c.into_owned()));
    let Some(requester) =
        requester.filter(|requester| requester.is_of(region) || requester.neighbour.is_some())
    else {
        return tracing::warn!(
            ?peer,
            "refused a certificate that is no process's of this region"
        );
    };
    if stream.get_ref().1.alpn_protocol() == Some(LANE_PROTOCOL) {
        let connection = BlockingFrameStream::over_tls(stream.into_inner());
        return answers
            .answer_blocking_calls(connection, requester.on_lane())
            .await;
    }
    let (reader, writer) = tokio::io::split(stream);
    answers.answer_calls(reader, writer, requester, peer).await;
}

/// The RPC server's handlers, and the state that authorizes callers.
struct RpcServerState {
    router: Arc<RpcRouter>,
    directory: CachedNodeDirectory,
}

impl RpcServerState {
    /// Serves the RPCs of a dedicated, blocking low-latency connection. A refused caller is just disconnected, and learns why on
    /// its ordinary connection.
    async fn answer_blocking_calls(
        &self,
        connection: io::Result<BlockingFrameStream>,
        requester: AuthenticatedRpcCaller,
    ) {
        let certificate = requester.certificate.clone();
        if requester.neighbour.is_some() || !self.directory.accepts(&certificate) {
            return;
        }
        let served = async {
            blocking_connection::serve(connection?, Arc::downgrade(&self.router), requester).await
        };
        tokio::select! {
            () = self.directory.refuses(&certificate) => {}
            ended = served => tracing::debug!(?ended, "a lane ended"),
        }
    }

    /// Answers the calls of one connection until it ends, or the caller's certificate is revoked.
    async fn answer_calls(
        &self,
        reader: impl AsyncRead + Unpin,
        writer: impl AsyncWrite + Unpin,
        requester: AuthenticatedRpcCaller,
        peer: Option<SocketAddr>,
    ) {
        let certificate = requester.certificate.clone();
        let counts = self.directory.accepts(&certificate);
        let router = if counts {
            self.router.clone()
        } else {
            // Log a warning, so that the operator learns why the process with the revoked certificate does nothing.
            tracing::warn!(?peer, "refused a certificate that does not count any more");
            Arc::new(RpcRouter {
                refusal: Some(NOT_COUNTED),
                ..RpcRouter::default()
            })
        };
        let answering = RpcServerConnection::new(router, requester);
        let run = frame_io::run(reader, writer, answering.outbox(), |frame| {
            answering.receive(frame)
        });
        tokio::select! {
            biased;
            () = self.directory.refuses(&certificate), if counts => {
                tracing::warn!(?peer, "refused a certificate that does not count any more");
            }
            ended = run => {
                if let Err(e) = ended {
                    tracing::debug!(?peer, error = %e, "a connection between nodes ended");
                }
            }
        }
    }
}
