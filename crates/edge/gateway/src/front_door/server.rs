//! Accepts connections, enforces their limits, and shuts down gracefully.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_base::BoxedFuture;
use quorate_wire::call_permissions::SecureTransportMarker;
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::sigv4::SignatureVerifier;
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::front_door::config::FrontDoorConfig;
use crate::front_door::connection_slots::{ConnectionSlotGuard, ConnectionSlots};
use crate::front_door::request_handler::ApiListenerState;
use crate::front_door::responses;
use crate::front_door::swappable_services::ApiBackendSwitch;
use crate::front_door::tls::{self, ListenerTls};

/// Backoff after `accept` fails, as when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// How long an answer may lie unread by its client.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum connections that concurrently get an error response before closing. Others are closed silently.
const REFUSALS_MAX: usize = 256;

/// Timeout for delivering a refusal, and the maximum request bytes drained meanwhile.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);
const REFUSED_BYTES_MAX: u64 = 1 << 20;

/// The API's listener, bound and not yet served.
pub struct FrontDoor {
    listener: TcpListener,
    floating: watch::Sender<Option<Arc<TcpListener>>>,
    state: ApiListenerState,
    tls: ListenerTls,
}

impl FrontDoor {
    /// Binds the listener.
    ///
    /// # Errors
    /// `InvalidInput` when the settings contradict each other; whatever `bind` says.
    pub async fn bind(
        config: FrontDoorConfig,
        switch: Arc<ApiBackendSwitch>,
    ) -> io::Result<FrontDoor> {
        let invalid = |why| io::Error::new(io::ErrorKind::InvalidInput, why);
        config.validate().map_err(invalid)?;
        let listener = TcpListener::bind(config.listen).await?;
        let bodies = Arc::new(Semaphore::new(config.bodies_bytes_max as usize));
        let state = ApiListenerState {
            config,
            switch,
            verifier: SignatureVerifier::default(),
            bodies,
        };
        Ok(FrontDoor {
            listener,
            floating: watch::Sender::default(),
            state,
            tls: ListenerTls::default(),
        })
    }

    /// The handle for the listener's TLS certificate. TLS clients wait until one is installed.
    #[must_use]
    pub fn tls(&self) -> ListenerTls {
        self.tls.clone()
    }

    /// The handle that sets a second listener, for the API's floating address.
    #[must_use]
    pub fn floating_listener(&self) -> watch::Sender<Option<Arc<TcpListener>>> {
        self.floating.clone()
    }

    /// Where it listens, with the port that the kernel chose when the settings say 0.
    ///
    /// # Errors
    /// Whatever the kernel says.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves until `shutdown`, then gives in-flight requests a bounded time to finish.
    pub fn run(self, shutdown: CancellationToken) -> BoxedFuture<'static, ()> {
        Box::pin(self.accept(shutdown))
    }

    async fn accept(self, shutdown: CancellationToken) {
        let FrontDoor {
            listener,
            floating,
            state,
            tls,
        } = self;
        let mut second = floating.subscribe();
        let state = Arc::new(state);
        let slots = ConnectionSlots::new(state.config.connections_max);
        let refusals = Arc::new(Semaphore::new(REFUSALS_MAX));
        let connections = TaskTracker::new();
        loop {
            let accepted = tokio::select! {
                () = shutdown.cancelled() => break,
                accepted = listener.accept() => accepted,
                Some(accepted) = accept_second(&mut second) => accepted,
            };
            match accepted {
                Ok((stream, peer)) => {
                    let tls = tls.clone();
                    let Some(slot) = slots.take(peer.ip()) else {
                        tracing::debug!(%peer, "a connection was refused: every connection slot has a request in progress");
                        if let Ok(held) = Arc::clone(&refusals).try_acquire_owned() {
                            connections.spawn(async move {
                                if let Some(stream) =
                                    open(stream, peer, &tls, REFUSAL_TIMEOUT).await
                                {
                                    refuse(stream, &responses::too_many_connections()).await;
                                }
                                drop(held);
                            });
                        }
                        continue;
                    };
                    let state = Arc::clone(&state);
                    let shutdown = shutdown.clone();
                    connections.spawn(async move {
                        let slot = Arc::new(slot);
                        tokio::select! {
                            () = serve(state, &tls, stream, peer, Arc::clone(&slot), shutdown) => {}
                            () = slot.wait_for_eviction() => {
                                tracing::debug!(%peer, "an idle connection is closed to admit another");
                            }
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "the front door could not accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop(listener);
        floating.send_replace(None);
        connections.close();
        if tokio::time::timeout(state.config.shutdown_timeout(), connections.wait())
            .await
            .is_err()
        {
            tracing::warn!(
                left = connections.len(),
                "the front door stopped with requests in progress"
            );
        }
    }
}

/// Accepts a connection at whichever listener is set. None if none can be any more.
async fn accept_second(
    second: &mut watch::Receiver<Option<Arc<TcpListener>>>,
) -> Option<io::Result<(TcpStream, SocketAddr)>> {
    loop {
        let listener = second.borrow_and_update().clone();
        tokio::select! {
            Some(accepted) = async { Some(listener?.accept().await) } => return Some(accepted),
            changed = second.changed() => changed.ok()?,
        }
    }
}

/// A connection with plain HTTP on the left, or with TLS on the right.
type MaybeTlsStream = Either<TcpStream, Box<tokio_rustls::server::TlsStream<TcpStream>>>;

/// Waits for a client's first byte, and then for its handshake if it begins one. None if either does not come in time.
async fn open(
    stream: TcpStream,
    peer: SocketAddr,
    tls: &ListenerTls,
    within: Duration,
) -> Option<MaybeTlsStream> {
    let opened = async {
        // Peek, because a socket may be reported readable without any data.
        let mut byte = [0];
        timeout(within, stream.peek(&mut byte)).await??;
        if byte != [tls::HANDSHAKE] {
            return io::Result::Ok(Either::Left(stream));
        }
        Ok(Either::Right(Box::new(
            timeout(within, tls.accept(stream)).await??,
        )))
    };
    opened
        .await
        .inspect_err(|error| tracing::debug!(%peer, %error, "a connection did not begin"))
        .ok()
}

/// Serves the requests of one connection.
async fn serve(
    state: Arc<ApiListenerState>,
    tls: &ListenerTls,
    stream: TcpStream,
    peer: SocketAddr,
    slot: Arc<ConnectionSlotGuard>,
    shutdown: CancellationToken,
) {
    let socket = SockRef::from(&stream);
    let tuned = stream
        .set_nodelay(true)
        .and_then(|()| socket.set_tcp_user_timeout(Some(UNREAD_TIMEOUT)));
    if let Err(error) = tuned {
        tracing::debug!(%peer, %error, "a socket option was refused");
    }
    let opening = open(stream, peer, tls, state.config.first_byte_timeout());
    let Some(stream) = shutdown.run_until_cancelled(opening).await.flatten() else {
        return;
    };
    if state.config.tls_required && matches!(&stream, Either::Left(plain) if !tls::is_local(plain))
    {
        return refuse(stream, &tls::required()).await;
    }
    let began = Arc::new(AtomicBool::new(false));
    let answering = Arc::clone(&state);
    let beginning = Arc::clone(&began);
    let is_secure = matches!(stream, Either::Right(_));
    let service = service_fn(move |mut request: http::Request<_>| {
        if is_secure {
            request.extensions_mut().insert(SecureTransportMarker);
        }
        let state = Arc::clone(&answering);
        let slot = Arc::clone(&slot);
        beginning.store(true, Ordering::Relaxed);
        // Boxed so that the connection can be moved, which taking its socket back needs.
        Box::pin(async move {
            let response = state.answer(peer, slot, request).await;
            Ok::<_, !>(response)
        })
    });
    let mut connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(state.config.header_timeout())
        .max_headers(state.config.headers_max)
        .max_buf_size(state.config.header_bytes_max)
        .serve_connection(TokioIo::new(stream), service);
    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = shutdown.cancelled() => {
            if !began.load(Ordering::Relaxed) {
                return;
            }
            std::pin::Pin::new(&mut connection).graceful_shutdown();
            (&mut connection).await
        }
    };
    let Err(error) = ended else {
        return;
    };
    tracing::debug!(%peer, %error, "connection ended");
    let parts = connection.into_parts();
    if error.is_timeout() && !parts.read_buf.is_empty() {
        // Report a timeout in the middle of the headers, where the HTTP library would only close. Idle keep-alive connections are
        // closed silently.
        refuse(parts.io.into_inner(), &responses::too_slow("headers")).await;
    }
}

/// Sends an HTTP error response, and closes the connection. The client's input is drained first, because a TCP reset could
/// otherwise discard the response.
async fn refuse(mut stream: MaybeTlsStream, why: &ApiRequestRejection) {
    let body = responses::generic_error("-", why).into_body();
    let head = format!(
        "HTTP/1.1 {}\r\ncontent-type: text/xml\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        why.status,
        body.len()
    );
    let mut whole = head.into_bytes();
    whole.extend_from_slice(&body);
    let reported = async {
        stream.write_all(&whole).await?;
        stream.shutdown().await?;
        tokio::io::copy(
            &mut (&mut stream).take(REFUSED_BYTES_MAX),
            &mut tokio::io::sink(),
        )
        .await
    };
    // Best effort: the client may be gone, or keep sending.
    let _ = timeout(REFUSAL_TIMEOUT, reported).await;
}
