//! Connections that reach their target without a relay, where the kernel can hand them over (`quorate_steering`).
//!
//! The kernel steers an endpoint's new connections to its target if that is the only one, runs on this host and accepts clients.
//! The endpoint's record must also allow bypassing the relay. All other connections reach the relay's listener, and wait there
//! for a target.
//!
//! Invariants
//! - Steered connections are cut like relayed ones when their target or its epoch changes: the kernel ends the connections,
//!   whatever their server does.
//! - No connection is steered to the target of an outdated record.

use std::collections::BTreeSet;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsFd;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_base::{Backoff, Epoch};
use quorate_control::RelayedProtocol;
use quorate_steering::{
    BpfSteeringProgram, LocalTcpSocket, ServerSideSocketOwner, connections, cut, find_listener,
};
use tokio::sync::watch;

use crate::relay::endpoint_connections::EndpointTargetServers;
use crate::relay::state::RelayEndpointState;

/// For probing a target that does not accept clients.
const PROBE_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
/// How long the relay needs at most to accept the connections queued on its own listener.
const TAKEN: Duration = Duration::from_millis(50);

/// Has the kernel steer an endpoint's connections straight to its database, until the endpoint is removed. The relay must keep
/// listening on its address.
pub(crate) async fn steer(line: &RelayEndpointState) {
    let at = line.at.on(line.shared.config.address);
    let Some(steering) = &line.shared.steering else {
        return;
    };
    let mut steerer = EndpointSteerer {
        steering,
        at,
        steered: BTreeSet::new(),
    };
    // Close the endpoint's connections that bypass the relay. An earlier gateway process may have had the kernel steer them to a
    // server that is no longer the target.
    steerer.cut(line).await;
    tokio::select! {
        () = line.slot.gone.cancelled() => {}
        () = steerer.follow(line) => {}
    }
    steerer.release();
    steerer.cut(line).await;
}

struct EndpointSteerer<'s> {
    steering: &'s BpfSteeringProgram,
    at: SocketAddr,
    /// The database servers to which the kernel has steered connections, since such connections were last cut.
    steered: BTreeSet<(Epoch, SocketAddr)>,
}

impl EndpointSteerer<'_> {
    async fn follow(&mut self, line: &RelayEndpointState) {
        let mut targets = line.slot.subscribe();
        loop {
            let held = targets.borrow_and_update().clone();
            self.release();
            let goes =
                |(epoch, target): &(Epoch, SocketAddr)| *epoch != held.epoch || !held.keeps(target);
            if self.steered.iter().any(goes) {
                self.cut(line).await;
            }
            let is_steered = tokio::select! {
                is_steered = self.steer(line, &held) => is_steered,
                changed = targets.changed() => {
                    if changed.is_err() { return }
                    continue;
                }
            };
            if !self.wait_for_change(line, is_steered, &mut targets).await {
                return;
            }
        }
    }

    /// Waits until the endpoint's target servers change, or the kernel stops steering connections to the current one. Returns false
    /// if the endpoint was removed.
    async fn wait_for_change(
        &self,
        line: &RelayEndpointState,
        is_steered: bool,
        targets: &mut watch::Receiver<EndpointTargetServers>,
    ) -> bool {
        loop {
            tokio::select! {
                changed = targets.changed() => return changed.is_ok(),
                // A connection reached the relay although the kernel should steer it to the database, so that server may have
                // exited.
                () = line.wakeup.notified(), if is_steered => {
                    if !self.steering.is_steered(self.at) {
                        return true;
                    }
                }
            }
        }
    }

    /// Has the kernel steer connections to the database server as soon as that accepts clients. Returns false if they must go
    /// through the relay.
    async fn steer(&mut self, line: &RelayEndpointState, held: &EndpointTargetServers) -> bool {
        let &[target] = held.addresses.as_slice() else {
            return false;
        };
        if !held.direct || target.is_ipv4() != self.at.is_ipv4() || !is_here(target) {
            return false;
        }
        let mut backoff = PROBE_BACKOFF;
        loop {
            let lets_in = match line.protocol {
                RelayedProtocol::Postgres => {
                    matches!(line.slot.readiness.accepts_sessions(target).await, Ok(true))
                }
                RelayedProtocol::Opaque | RelayedProtocol::Memcached => true,
            };
            if lets_in {
                let found = tokio::task::spawn_blocking(move || find_listener(target)).await;
                match found.map_err(io::Error::other).flatten() {
                    Ok(Some(listener)) => {
                        // Record the database server before steering begins, so that a later cut finds every steered connection.
                        self.steered.insert((held.epoch, target));
                        line.is_steered.store(true, Ordering::Relaxed);
                        match self.steering.steer(self.at, listener.as_fd()) {
                            Ok(()) => return true,
                            Err(error) => self.give_up(line, &error),
                        }
                    }
                    Ok(None) => {}
                    Err(error) => self.give_up(line, &error),
                }
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    fn give_up(&self, line: &RelayEndpointState, error: &io::Error) {
        tracing::debug!(endpoint = %line.id, at = %self.at, %error, "connections are relayed for now");
    }

    fn release(&self) {
        if let Err(error) = self.steering.release(self.at) {
            tracing::error!(at = %self.at, %error, "new connections may still reach a target that is gone");
        }
    }

    /// Cuts the connections that reached a server without the relay.
    async fn cut(&mut self, line: &RelayEndpointState) {
        self.steered.clear();
        let at = self.at;
        let ended = tokio::task::spawn_blocking(move || cut_steered(at)).await;
        match ended.map_err(io::Error::other).flatten() {
            Ok(count) => {
                let stats = &line.shared.stats;
                stats.cuts.fetch_add(count, Ordering::Relaxed);
                if count > 0 {
                    tracing::info!(endpoint = %line.id, %at, count, "direct connections were cut");
                }
            }
            Err(error) => {
                tracing::error!(endpoint = %line.id, %at, %error, "direct connections may still be open");
            }
        }
    }
}

/// Resets the connections that the kernel steered from `at` to a database, and returns their number. Relayed ones are spared: they
/// belong to this process's user, which engines never run as.
fn cut_steered(at: SocketAddr) -> io::Result<u64> {
    let (count, waiting) = cut_those(at, &[])?;
    if waiting.is_empty() {
        return Ok(count);
    }
    // Unaccepted connections have no owner yet. Give the relay time to accept its own, then cut the rest.
    std::thread::sleep(TAKEN);
    let (more, _) = cut_those(at, &waiting)?;
    Ok(count + more)
}

/// Cuts the connections to `at` that engines hold, and the unaccepted ones in `waited`. Returns the number cut, and the remaining
/// unaccepted connections.
fn cut_those(at: SocketAddr, waited: &[LocalTcpSocket]) -> io::Result<(u64, Vec<LocalTcpSocket>)> {
    let own = ServerSideSocketOwner::User(nix::unistd::geteuid().as_raw());
    let mut count = 0;
    let mut waiting = Vec::new();
    for connection in connections(at)? {
        if connection.owner == own {
            continue;
        }
        if connection.owner == ServerSideSocketOwner::Nobody && !waited.contains(&connection) {
            waiting.push(connection);
            continue;
        }
        cut(&connection)?;
        count += 1;
    }
    Ok((count, waiting))
}

/// Whether an address is this host's.
fn is_here(address: SocketAddr) -> bool {
    UdpSocket::bind((address.ip(), 0)).is_ok()
}
