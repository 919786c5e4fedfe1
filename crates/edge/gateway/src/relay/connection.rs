//! The lifecycle of one relayed database connection.

use std::io;
use std::net::{SocketAddr, TcpStream as StdStream};
use std::sync::Arc;
use std::time::Duration;

use quorate_cache_front::memcached_discovery::{self, DiscoveryNodes};
use quorate_control::RelayedProtocol;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout, timeout_at};

use crate::relay::config::RelayConfig;
use crate::relay::copy_loop::{FirstToClose, pump};
use crate::relay::endpoint_connections::{ConnectionRegistration, EndpointConnections};
use crate::relay::postgres_cancel::{CANCEL_BYTES_MAX, PostgresFirstPacketKind, classify};
use crate::relay::state::RelayEndpointState;
use crate::relay::stats::add;

/// TCP keepalive probes that may go unanswered.
const KEEPALIVE_RETRIES: u32 = 3;
const WAKE_EVERY: Duration = Duration::from_secs(1);

/// Relays one client's connection, on a relay thread. `me` is the abort handle of this task.
pub(crate) async fn relay_connection(
    line: Arc<RelayEndpointState>,
    client: StdStream,
    peer: SocketAddr,
    me: AbortHandle,
) {
    let outcome = match TcpStream::from_std(client) {
        Ok(client) => carry_inner(&line, client, &me).await,
        Err(error) => Err(error),
    };
    if let Err(error) = outcome {
        tracing::debug!(endpoint = %line.id, %peer, %error, "connection ended");
    }
}

async fn carry_inner(
    line: &Arc<RelayEndpointState>,
    mut client: TcpStream,
    me: &AbortHandle,
) -> io::Result<()> {
    let config = &line.shared.config;
    tune(&client, config, 0)?;
    let terminator = line.shared.terminator().clone();
    if let Some(terminator) = terminator.filter(|it| it.serves(&line.id)) {
        let session = terminator.serve(&line.id, &line.region, client.into_std()?);
        return line
            .slot
            .gone
            .run_until_cancelled(session)
            .await
            .unwrap_or(Ok(()));
    }
    let deadline = Instant::now() + config.wait();
    let opened = tokio::select! {
        opened = timeout_at(deadline, open(line, &mut client, me)) => opened,
        () = line.slot.gone.cancelled() => return Ok(()),
    };
    let Ok(opened) = opened else {
        add(&line.shared.stats.wait_timeouts);
        return Ok(());
    };
    let Some(RelayedStreams {
        mut backend,
        first,
        membership,
    }) = opened?
    else {
        return Ok(());
    };
    backend.write_all(&first).await?;
    let stats = &line.shared.stats;
    let counts = (&stats.to_target_bytes, &stats.to_client_bytes);
    let ended = match line.protocol {
        RelayedProtocol::Memcached => {
            let nodes = || {
                line.slot.cluster().map(|cluster| DiscoveryNodes {
                    version: cluster.version,
                    addresses: cluster.nodes,
                    names: cluster.names,
                })
            };
            return memcached_discovery::relay(client, backend, nodes, counts).await;
        }
        _ => pump(&mut client, &mut backend, counts.0, counts.1).await,
    };
    if !matches!(ended, Ok(FirstToClose::Client)) {
        membership.target_left();
    }
    ended.map(drop)
}

/// A relayed connection once both its client side and its database server side are established.
struct RelayedStreams<'a> {
    backend: TcpStream,
    /// The bytes already read from the client, and not yet sent to the database server.
    first: Vec<u8>,
    membership: ConnectionRegistration<'a>,
}

/// Reads the client's first bytes while connecting to the target. None if the client disconnected, or sent a cancel request,
/// which has been dispatched.
async fn open<'a>(
    line: &'a Arc<RelayEndpointState>,
    client: &mut TcpStream,
    me: &AbortHandle,
) -> io::Result<Option<RelayedStreams<'a>>> {
    let mut first = [0; CANCEL_BYTES_MAX];
    let mut seen = 0;
    let mut opening = match line.protocol {
        RelayedProtocol::Postgres => PostgresFirstPacketKind::Unclear,
        RelayedProtocol::Opaque | RelayedProtocol::Memcached => PostgresFirstPacketKind::Session,
    };
    let config = &line.shared.config;
    let first_byte = tokio::time::sleep(Duration::from_millis(config.first_byte_ms));
    tokio::pin!(first_byte);
    let connecting = connect(line, me);
    tokio::pin!(connecting);
    let mut connected = None;
    loop {
        if opening == PostgresFirstPacketKind::Cancel {
            hand_on_cancel(line, &first[..seen]);
            return Ok(None);
        }
        if opening == PostgresFirstPacketKind::Session
            && let Some((backend, membership)) = connected.take()
        {
            return Ok(Some(RelayedStreams {
                backend,
                first: first[..seen].to_vec(),
                membership,
            }));
        }
        tokio::select! {
            read = client.read(&mut first[seen..]), if opening == PostgresFirstPacketKind::Unclear => {
                let read = read?;
                if read == 0 {
                    return Ok(None);
                }
                seen += read;
                opening = classify(&first[..seen]);
            }
            () = &mut first_byte, if opening == PostgresFirstPacketKind::Unclear && seen == 0 => {
                add(&line.shared.stats.wait_timeouts);
                return Ok(None);
            }
            both = &mut connecting, if connected.is_none() => connected = Some(both),
        }
    }
}

/// Connects to one of the endpoint's current database servers, and retries until one accepts.
async fn connect<'a>(
    line: &'a Arc<RelayEndpointState>,
    me: &AbortHandle,
) -> (TcpStream, ConnectionRegistration<'a>) {
    let config = &line.shared.config;
    let slot: &'a EndpointConnections = &line.slot;
    let mut targets = slot.subscribe();
    let mut waited = false;
    loop {
        let held = targets.borrow_and_update().clone();
        let address = slot.pick(&held);
        let attempt = async {
            let address = address?;
            let limit = Duration::from_millis(config.connect_ms);
            // Probe before connecting: PostgreSQL rejects a connection that it accepted during recovery, even after recovery has
            // ended.
            let is_ready = match line.protocol {
                RelayedProtocol::Postgres => {
                    let holds = timeout(limit, slot.readiness.accepts_sessions(address)).await;
                    matches!(holds, Ok(Ok(true)))
                }
                RelayedProtocol::Opaque | RelayedProtocol::Memcached => true,
            };
            if !is_ready {
                return None;
            }
            let stream = timeout(limit, TcpStream::connect(address));
            let stream = stream.await.ok()?.ok()?;
            tune(&stream, config, config.unacknowledged_ms).ok()?;
            Some((stream, address))
        };
        let connected = tokio::select! {
            connected = attempt => connected,
            _ = targets.changed() => continue,
        };
        match connected {
            Some((stream, address)) => {
                if let Some(membership) = slot.enter(held.epoch, address, me.clone()) {
                    return (stream, membership);
                }
            }
            None => {
                if let Some(address) = address {
                    slot.readiness.invalidate(address);
                }
                if !waited {
                    waited = true;
                    add(&line.shared.stats.waits);
                }
                let pause = async {
                    match address {
                        Some(_) => {
                            tokio::time::sleep(Duration::from_millis(config.connect_pause_ms))
                                .await;
                        }
                        None => {
                            // Report that a client waits for this endpoint's target. Sending fails only if nobody is subscribed.
                            let _ = line
                                .shared
                                .wakeups
                                .send((line.region.clone(), line.id.clone()));
                            tokio::time::sleep(WAKE_EVERY).await;
                        }
                    }
                };
                tokio::select! {
                    () = pause => {}
                    _ = targets.changed() => {}
                }
            }
        }
    }
}

/// Passes a PostgreSQL cancel request to the relay's cancel handler, on the tokio runtime that created the relay.
fn hand_on_cancel(line: &Arc<RelayEndpointState>, packet: &[u8]) {
    let shared = &line.shared;
    let Some(handler) = shared.cancels.clone() else {
        return;
    };
    add(&shared.stats.cancels);
    // Send the cancel request to all of the endpoint's servers, since the relay does not know which has the backend. The others
    // ignore the unknown key.
    for target in line.slot.targets().addresses {
        let line = Arc::clone(line);
        let limit = shared.config.wait();
        let handler = handler.clone();
        let packet = packet.to_vec();
        shared.control.spawn(async move {
            let delivery = handler.deliver(&line.id, &line.region, target, packet);
            if timeout(limit, delivery).await.is_err() {
                tracing::warn!(endpoint = %line.id, "a cancel request could not be forwarded in time");
            }
        });
    }
}

/// Enables TCP_NODELAY, and TCP keepalive to detect a dead peer.
fn tune(stream: &TcpStream, config: &RelayConfig, unacknowledged_ms: u64) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    let keepalive = TcpKeepalive::new()
        .with_time(Duration::from_secs(config.keepalive_idle_s))
        .with_interval(Duration::from_secs(config.keepalive_interval_s))
        .with_retries(KEEPALIVE_RETRIES);
    socket.set_tcp_keepalive(&keepalive)?;
    if unacknowledged_ms > 0 {
        socket.set_tcp_user_timeout(Some(Duration::from_millis(unacknowledged_ms)))?;
    }
    Ok(())
}
