//! An endpoint's listener: bound for as long as the endpoint is there.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpListener as StdListener};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_base::Backoff;
use quorate_control::RelayedProtocol;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::relay::connection::relay_connection;
use crate::relay::kernel_relay_bypass::steer;
use crate::relay::port_reservations::{bind, bind_floating};
use crate::relay::source_filter::ConnectionAddresses;
use crate::relay::state::RelayEndpointState;
use crate::relay::stats::add;

/// Backoff after `accept` fails, as when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The initial backoff before retrying to bind an endpoint's port that is in use. It doubles with each attempt.
const BIND_PAUSE: Duration = Duration::from_millis(100);
/// File descriptors for each relayed connection: one to the client, and one to the database.
const FILES_OF_RELAYED: usize = 2;
/// File descriptors for each client of a DB proxy. Its few pooled database connections are not counted.
const FILES_OF_TERMINATED: usize = 1;

/// Accepts an endpoint's connections until the endpoint is removed. `reserved` is the listener that was bound when its port was
/// reserved.
pub(crate) async fn listen(line: Arc<RelayEndpointState>, reserved: Option<StdListener>) {
    let reserved = reserved.and_then(|held| TcpListener::from_std(held).ok());
    let listener = match reserved {
        Some(listener) => listener,
        None => tokio::select! {
            () = line.slot.gone.cancelled() => return,
            listener = bind_with_retries(&line) => listener,
        },
    };
    line.listening.store(true, Ordering::Relaxed);
    tracing::info!(endpoint = %line.id, region = %line.region, at = %line.at, "endpoint listens");
    // Steer and cut connections only after binding the address, so that another program that holds it keeps its clients.
    tokio::join!(
        async {
            tokio::select! {
                () = line.slot.gone.cancelled() => {}
                () = take_all(&line, &listener) => {}
            }
            line.listening.store(false, Ordering::Relaxed);
        },
        steer(&line),
    );
}

async fn take_all(line: &Arc<RelayEndpointState>, listener: &TcpListener) {
    loop {
        match listener.accept().await {
            Ok((client, peer)) => {
                if line.is_steered.load(Ordering::Relaxed) {
                    line.wakeup.notify_one();
                }
                if let Err(error) = hand_over(line, client, peer) {
                    tracing::debug!(endpoint = %line.id, %peer, %error, "connection refused");
                }
            }
            Err(error) => {
                tracing::warn!(endpoint = %line.id, %error, "an endpoint could not accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// The number of failed attempts to bind an endpoint's port at which a warning is logged.
const WARN_AFTER_TRIES: u32 = 3;

/// Binds the endpoint's address, retrying with backoff while it is in use.
async fn bind_with_retries(line: &RelayEndpointState) -> TcpListener {
    let config = &line.shared.config;
    let mut backoff = Backoff::new(BIND_PAUSE, Duration::from_millis(config.bind_pause_max_ms));
    let mut tries = 0_u32;
    let bind = if line.at.host.is_some() {
        bind_floating
    } else {
        bind
    };
    loop {
        match bind(config.listens_at(line.at)).and_then(TcpListener::from_std) {
            Ok(listener) => return listener,
            // Do not warn at once: a renamed endpoint's port is normally free again shortly after the first attempt.
            Err(error) if tries != WARN_AFTER_TRIES => {
                tries = tries.saturating_add(1);
                tracing::debug!(endpoint = %line.id, at = %line.at, %error, "the address is still in use");
            }
            Err(error) => {
                tries += 1;
                let why = if error.kind() == io::ErrorKind::AddrNotAvailable {
                    "this host does not have its `endpoint_address`"
                } else {
                    "an endpoint's port cannot be bound: its database is unreachable until the program that holds the \
                     port exits"
                };
                let address = line.at.on(config.address);
                tracing::error!(endpoint = %line.id, region = %line.region, %address, %error, "{why}");
            }
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

/// Moves an accepted connection to one of the relay threads.
fn hand_over(
    line: &Arc<RelayEndpointState>,
    client: TcpStream,
    peer: SocketAddr,
) -> io::Result<()> {
    let shared = &line.shared;
    let config = &shared.config;
    let ends = ConnectionAddresses {
        at: line.at,
        peer: peer.ip(),
        local: client.local_addr()?.ip(),
    };
    if !line.filter.admits(ends) {
        // Reset the connection, as the kernel's filter does.
        SockRef::from(&client).set_linger(Some(Duration::ZERO))?;
        return Err(io::Error::other("no security group admits the source"));
    }
    let terminator = shared.terminator().clone().filter(|it| it.serves(&line.id));
    let files = if terminator.is_some() {
        FILES_OF_TERMINATED
    } else {
        FILES_OF_RELAYED
    };
    let own = files * (config.connections_max - line.places.available_permits());
    let left = config
        .files_max
        .saturating_sub(shared.files.load(Ordering::Relaxed));
    let place = Arc::clone(&line.places).try_acquire_owned();
    let Some(place) = place.ok().filter(|_| own < left) else {
        add(&shared.stats.refused);
        let error = match terminator {
            Some(terminator) => terminator.too_many_clients(&line.id, &line.region),
            None => refusal(line.protocol).to_vec(),
        };
        // One best-effort write is enough: the error message fits into the socket's buffer.
        let _ = client.into_std()?.write(&error);
        return Err(io::Error::other("the endpoint has too many connections"));
    };
    let client = client.into_std()?;
    add(&shared.stats.opened);
    add(&shared.stats.open);
    shared.files.fetch_add(files, Ordering::Relaxed);
    let open = OpenConnectionGuard {
        files,
        line: Arc::clone(line),
        _place: place,
    };
    let (sender, receiver) = oneshot::channel();
    let task = shared.lanes.pick().spawn(async move {
        // Move the connection counter's guard into the task, so that it is released however the task ends.
        let open = open;
        if let Ok((me, Some(_registration))) = receiver.await {
            relay_connection(Arc::clone(&open.line), client, peer, me).await;
        }
    });
    // This send cannot fail: the task waits for its own abort handle before it does anything.
    let _ = sender.send((
        task.abort_handle(),
        line.filter.register(ends, task.abort_handle()),
    ));
    Ok(())
}

/// The protocol's "too many connections" error. Empty for an unknown protocol.
fn refusal(protocol: RelayedProtocol) -> &'static [u8] {
    match protocol {
        // A PostgreSQL `ErrorResponse`, which a server may send before the client's first message.
        RelayedProtocol::Postgres => {
            b"E\0\0\0\x41SFATAL\0VFATAL\0C53300\0Mthe endpoint has too many connections\0\0"
        }
        RelayedProtocol::Memcached => b"ERROR Too many open connections\r\n",
        RelayedProtocol::Opaque => b"",
    }
}

/// A guard that counts a client's connection to an endpoint as open, until it is dropped.
struct OpenConnectionGuard {
    files: usize,
    line: Arc<RelayEndpointState>,
    _place: OwnedSemaphorePermit,
}

impl Drop for OpenConnectionGuard {
    fn drop(&mut self) {
        let open = &self.line.shared.stats.open;
        open.fetch_sub(1, Ordering::Relaxed);
        self.line
            .shared
            .files
            .fetch_sub(self.files, Ordering::Relaxed);
    }
}
