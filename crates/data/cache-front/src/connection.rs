//! Serves one client connection.

use std::io;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::listener::{CacheProtocol, ProxyState};
use crate::memcached_discovery;
use crate::redis_request_parser::RedisRequestParser;
use crate::serverless::{
    AdvertisedServerlessTopology, ServerlessPeerKind, ServerlessReplyParser,
    ServerlessRequestFilter,
};

/// The first byte of a TLS handshake. No command begins with it.
const TLS_HANDSHAKE: u8 = 0x16;
const HANDSHAKE_MAX: Duration = Duration::from_secs(30);
/// The engines' default TCP keepalive, which they cannot apply through a Unix socket.
const KEEPALIVE: Duration = Duration::from_secs(300);
const READ_BYTES: usize = 16 << 10;

pub(crate) async fn carry(mut client: TcpStream, shared: &ProxyState) -> io::Result<()> {
    client.set_nodelay(true)?;
    SockRef::from(&client).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))?;
    // Connect to the engine before reading from the client, so that the engine's limits also apply to silent clients.
    let mut engine = UnixStream::connect(&shared.engine).await?;
    let mut first = [0];
    let mut refusal = [0; 128];
    tokio::select! {
        peeked = client.peek(&mut first) => if peeked? == 0 { return Ok(()) },
        read = engine.read(&mut refusal) => return client.write_all(&refusal[..read?]).await,
    }
    let policy = shared.policy.borrow().clone();
    match policy.tls {
        Some(tls) if first == [TLS_HANDSHAKE] => {
            let client = timeout(HANDSHAKE_MAX, tls.0.accept(client)).await??;
            let called = client.get_ref().1.server_name().map(str::to_owned);
            serve(client, true, called.as_deref(), engine, shared).await
        }
        _ if policy.allows_plain && first != [TLS_HANDSHAKE] => {
            serve(client, false, None, engine, shared).await
        }
        _ => Err(io::Error::other("the client's use of TLS is not allowed")),
    }
}

/// The state of one client connection to the cache proxy, as the client's commands have changed it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct CacheClientState {
    /// Set when this connection first accesses data; from then on, its replies wait until writes are durable. The value is a
    /// counter that rises whenever the server's data may have been replaced, as by a failover.
    gated_since: Option<u64>,
    /// When the connection's login expires.
    ends_at: Option<Instant>,
    /// The kind of peer, such as a client or a replica. Used only for a serverless cache.
    peer: ServerlessPeerKind,
}

async fn serve(
    client: impl AsyncRead + AsyncWrite,
    has_tls: bool,
    called: Option<&str>,
    mut engine: UnixStream,
    shared: &ProxyState,
) -> io::Result<()> {
    if shared.protocol == CacheProtocol::Memcached {
        let nodes = || shared.policy.borrow().nodes.clone();
        let uncounted = AtomicU64::new(0);
        let meter = shared
            .policy
            .borrow()
            .serverless
            .is_some()
            .then_some(&*shared.meter);
        return memcached_discovery::relay_metered(
            client,
            engine,
            nodes,
            (&uncounted, &uncounted),
            meter,
        )
        .await;
    }
    let (from_client, to_client) = tokio::io::split(client);
    let (from_engine, to_engine) = engine.split();
    let standing = watch::Sender::default();
    tokio::select! {
        Err(error) = forward(from_client, to_engine, has_tls, shared, &standing) => Err(error),
        ended = reply(from_engine, to_client, called, shared, &standing) => ended,
        () = login_ends(standing.subscribe()) => Ok(()),
    }
}

async fn forward(
    mut client: impl AsyncRead + Unpin,
    mut engine: impl AsyncWrite + Unpin,
    has_tls: bool,
    shared: &ProxyState,
    standing: &watch::Sender<CacheClientState>,
) -> io::Result<()> {
    let mut requests = RedisRequestParser::default();
    let mut out = Vec::new();
    let mut read = Vec::with_capacity(READ_BYTES);
    let mut screen = ServerlessRequestFilter::default();
    let mut screened = Vec::new();
    while client.read_buf(&mut read).await? > 0 {
        let mut next = *standing.borrow();
        let serverless = shared.policy.borrow().serverless.clone();
        let mut bytes = &read;
        if let Some(cache) = serverless {
            screened.clear();
            let cost = screen.take(&read, &mut screened, &cache, &shared.meter);
            shared.meter.admit(cost).await;
            next.peer = screen.peer();
            bytes = &screened;
        }
        requests.take(bytes, &mut out, &mut |user, password| {
            let logins = shared.policy.borrow().logins.clone()?;
            let login = logins(user, password, has_tls)?;
            if let Some(lasts) = login.lasts {
                next.ends_at = Some(Instant::now() + lasts);
            }
            Some(login)
        });
        if let Some(gate) = shared.gate.as_ref().filter(|_| requests.touches_data()) {
            next.gated_since.get_or_insert_with(|| gate.era());
        }
        standing.send_if_modified(|known| std::mem::replace(known, next) != next);
        engine.write_all(&out).await?;
        read.clear();
        out.clear();
    }
    engine.shutdown().await
}

async fn reply(
    mut engine: impl AsyncRead + Unpin,
    mut client: impl AsyncWrite + Unpin,
    called: Option<&str>,
    shared: &ProxyState,
    standing: &watch::Sender<CacheClientState>,
) -> io::Result<()> {
    let mut read = Vec::with_capacity(READ_BYTES);
    let mut replies = ServerlessReplyParser::default();
    let mut rewritten = Vec::new();
    while engine.read_buf(&mut read).await? > 0 {
        let CacheClientState {
            gated_since, peer, ..
        } = *standing.borrow();
        if let (Some(gate), Some(era)) = (&shared.gate, gated_since)
            && !gate.wait_until_durable(era).await
        {
            return Err(io::Error::other("the engine's role has changed"));
        }
        let serverless = shared.policy.borrow().serverless.clone();
        let mut bytes = &read;
        if let Some(cache) = serverless
            .as_deref()
            .filter(|_| peer != ServerlessPeerKind::Replica)
        {
            rewritten.clear();
            let unpaid = replies.take(
                &read,
                &mut rewritten,
                &AdvertisedServerlessTopology { cache, called },
            );
            if peer == ServerlessPeerKind::Client {
                shared.meter.charge(unpaid);
            }
            bytes = &rewritten;
        }
        client.write_all(bytes).await?;
        client.flush().await?;
        read.clear();
    }
    client.shutdown().await
}

async fn login_ends(mut standing: watch::Receiver<CacheClientState>) {
    loop {
        let ends_at = standing.borrow_and_update().ends_at;
        tokio::select! {
            () = async { sleep_until(ends_at.unwrap_or_else(Instant::now)).await }, if ends_at.is_some() => return,
            changed = standing.changed() => if changed.is_err() { return },
        }
    }
}
