//! A pool's accounting, and the choice of the next client and its connection.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::ProxyConfig;

/// The most server connections that a pool opens concurrently. More would only slow down a newly promoted server.
const CONNECTING_MAX: usize = 4;
/// A waiting client may overtake others that arrived up to this much earlier, if reusing an idle connection saves a login.
const OVERTAKE_WITHIN: Duration = Duration::from_millis(100);
/// Idle connections above the configured share are closed after this time.
const SURPLUS_TTL: Duration = Duration::from_secs(10);
/// After a failed login, new connections go to other servers for so long.
const AVOID_FOR: Duration = Duration::from_secs(5);
/// Minimum interval between log lines for the same pinning reason and user. Some applications pin a connection in every request.
const LOG_PIN_EVERY: Duration = Duration::from_secs(60);
/// Server connections that the pool always leaves free for administration, whatever its configured share.
const RESERVED_CONNECTIONS: usize = 10;

/// The pooling key: the parts of a client's login that no later statement can change. Clients with equal keys share connections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct PoolKey {
    pub(crate) user: String,
    pub(crate) database: Vec<u8>,
    /// The login options, in the protocol's encoding.
    pub(crate) options: Vec<u8>,
}

/// A DB proxy's pooled connection to a database server.
pub(crate) trait PooledConnection: Send + 'static {
    /// Whether an idle connection can still be used.
    fn is_alive(&mut self) -> bool;

    /// The server's `max_connections`.
    fn connections_max(&self) -> usize;
}

/// A pool's statistics.
#[derive(Debug, Clone, Copy, Default)]
pub struct PoolStats {
    /// The number of the pool's open server connections.
    pub open: usize,
    /// Connections in use by a client.
    pub borrowed: usize,
    /// Connections pinned to a client between its transactions.
    pub pinned: usize,
    /// The pool's connection limit; 0 until the first connection has read the server's limit.
    pub allowed: usize,
    /// The number of times that clients have borrowed a connection since the proxy started.
    pub borrows: u64,
    /// The total time that clients have waited to borrow a connection.
    pub waited: Duration,
}

pub(super) struct IdleConnection<C> {
    pub(super) connection: Box<C>,
    pub(super) login: Arc<PoolKey>,
    pub(super) server: SocketAddr,
    pub(super) since: Instant,
    /// The sequence number of the connection's last borrow.
    pub(super) lease: u64,
}

pub(super) struct WaitingClient<R> {
    pub(super) login: Arc<PoolKey>,
    pub(super) since: Instant,
    pub(super) reply: R,
}

pub(super) enum ConnectionGrant<C> {
    Reuse(IdleConnection<C>),
    Connect(SocketAddr),
}

pub(super) struct PoolAccounting<C, R> {
    /// The idle connections, the most recently used last.
    pub(super) idle: Vec<IdleConnection<C>>,
    pub(super) waiters: VecDeque<WaitingClient<R>>,
    /// The number of borrowed connections for each server, including those still connecting.
    pub(super) lent: BTreeMap<SocketAddr, usize>,
    pub(super) connecting: usize,
    /// The database servers that refused connections, and when. A dead reader may stay in the list of targets for long.
    pub(super) failed: BTreeMap<SocketAddr, Instant>,
    /// When connection pinning was last logged, by user and reason.
    pub(super) logged_pins: BTreeMap<(String, String), Instant>,
    pub(super) server_max: usize,
    pub(super) share: f64,
    pub(super) gateways: usize,
    /// Connections whose last borrow has this sequence number or a lower one are stale, and are not reused.
    pub(super) stale_up_to: u64,
    pub(super) usage: PoolStats,
}

impl<C: PooledConnection, R> PoolAccounting<C, R> {
    pub(super) fn new() -> Self {
        PoolAccounting {
            idle: Vec::new(),
            waiters: VecDeque::new(),
            lent: BTreeMap::new(),
            connecting: 0,
            failed: BTreeMap::new(),
            logged_pins: BTreeMap::new(),
            server_max: 0,
            share: 1.0,
            gateways: 1,
            stale_up_to: 0,
            usage: PoolStats::default(),
        }
    }

    /// The maximum number of connections to one server.
    pub(super) fn limit(&self) -> usize {
        let usable = self.server_max.saturating_sub(RESERVED_CONNECTIONS) / self.gateways;
        ((self.server_max as f64 * self.share).round() as usize)
            .min(usable)
            .max(1)
    }

    pub(super) fn open_to(&self, server: SocketAddr) -> usize {
        self.lent.get(&server).unwrap_or(&0)
            + self
                .idle
                .iter()
                .filter(|idle| idle.server == server)
                .count()
    }

    /// The server for the next new connection.
    pub(super) fn best_of(&self, targets: &[SocketAddr]) -> Option<SocketAddr> {
        targets
            .iter()
            .copied()
            .min_by_key(|server| (self.failed.get(server), self.open_to(*server)))
    }

    /// Takes an idle connection. Prefers the one that this client borrowed last, which needs no reset.
    pub(super) fn take_idle(
        &mut self,
        login: &Arc<PoolKey>,
        last_lease: u64,
    ) -> Option<IdleConnection<C>> {
        loop {
            let own = self
                .idle
                .iter()
                .rposition(|idle| idle.lease == last_lease && idle.login == *login);
            let at = own.or_else(|| self.idle.iter().rposition(|idle| idle.login == *login))?;
            let mut idle = self.idle.remove(at);
            if idle.connection.is_alive() {
                return Some(idle);
            }
        }
    }

    /// The next waiting client that can be given a pooled connection, or a permit to open one.
    pub(super) fn next_grant(
        &mut self,
        targets: &[SocketAddr],
    ) -> Option<(WaitingClient<R>, ConnectionGrant<C>)> {
        let first = self.waiters.front()?.since;
        let may_connect = self.connecting < CONNECTING_MAX;
        for at in 0..self.waiters.len() {
            if self.idle.is_empty()
                || (may_connect && self.waiters[at].since > first + OVERTAKE_WITHIN)
            {
                break;
            }
            if let Some(idle) = self.take_idle(&self.waiters[at].login.clone(), 0) {
                return Some((self.waiters.remove(at)?, ConnectionGrant::Reuse(idle)));
            }
        }
        let mut server = self.best_of(targets).filter(|_| may_connect)?;
        if self.open_to(server) >= self.limit() {
            server = self.idle.first()?.server;
            self.idle.remove(0);
        }
        Some((self.waiters.pop_front()?, ConnectionGrant::Connect(server)))
    }

    /// Closes the idle connections that are dead, have timed out, or exceed the idle limit.
    pub(super) fn expire(&mut self, config: &ProxyConfig, now: Instant) {
        self.failed.retain(|_, at| now - *at < AVOID_FOR);
        self.logged_pins.retain(|_, at| now - *at < LOG_PIN_EVERY);
        let allowed = (self.server_max as f64 * config.idle_share) as usize;
        let mut surplus = self.idle.len().saturating_sub(allowed);
        self.idle.retain_mut(|idle| {
            let age = now - idle.since;
            let is_surplus = surplus > 0 && age > SURPLUS_TTL;
            surplus = surplus.saturating_sub(1);
            !is_surplus && age < config.idle_server_timeout && idle.connection.is_alive()
        });
    }
}
