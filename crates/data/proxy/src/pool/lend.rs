//! Lends a DB proxy's pooled server connections to clients, first come, first served.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use tokio::sync::{Notify, oneshot, watch};

use super::lease::{ConnectionLease, ServerDrainWatch};
use super::state::{
    ConnectionGrant, PoolAccounting, PoolKey, PoolStats, PooledConnection, WaitingClient,
};
use crate::config::{PoolTargetServers, ProxyConfig};
use crate::session_error::{Result, SessionError};

pub(super) type PoolState<C> = PoolAccounting<C, oneshot::Sender<ConnectionLease<C>>>;

pub(crate) struct Pool<C: PooledConnection> {
    state: Mutex<PoolState<C>>,
    /// The servers that this pool connects to. It is changed only while `state` is locked.
    pub(crate) route: watch::Sender<PoolTargetServers>,
    /// Wakes the client sessions that hold a server connection which they could return to the pool.
    pub(crate) wanted: Notify,
}

impl<C: PooledConnection> Pool<C> {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Pool {
            state: Mutex::new(PoolAccounting::new()),
            route: watch::Sender::default(),
            wanted: Notify::new(),
        })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, PoolState<C>> {
        self.state.lock().expect("no holder of the lock panics")
    }

    pub(crate) fn configure(
        self: &Arc<Self>,
        share: f64,
        gateways: usize,
        route: PoolTargetServers,
    ) {
        let mut state = self.state();
        (state.share, state.gateways) = (share, gateways.max(1));
        if *self.route.borrow() != route {
            let is_same_epoch = self.route.borrow().epoch == route.epoch;
            state
                .idle
                .retain(|idle| is_same_epoch && route.targets.contains(&idle.server));
            if route.refusal.is_some() {
                state.waiters.clear();
            }
            self.route.send_replace(route);
        }
        drop(state);
        self.dispatch();
    }

    /// Borrows an idle connection without waiting, unless other clients are queued.
    pub(crate) fn try_lend(
        self: &Arc<Self>,
        login: &Arc<PoolKey>,
        last_lease: u64,
    ) -> Option<ConnectionLease<C>> {
        let mut state = self.state();
        if !state.waiters.is_empty() {
            return None;
        }
        let idle = state.take_idle(login, last_lease)?;
        Some(ConnectionLease::new(
            self,
            &mut state,
            login.clone(),
            ConnectionGrant::Reuse(idle),
        ))
    }

    /// Waits for a connection, or for a permit to open one.
    pub(crate) async fn lend(self: &Arc<Self>, login: &Arc<PoolKey>) -> Result<ConnectionLease<C>> {
        loop {
            if let Some(why) = self.route.borrow().refusal {
                return Err(SessionError::NoTarget(why));
            }
            let (reply, granted) = oneshot::channel();
            self.state().waiters.push_back(WaitingClient {
                login: login.clone(),
                since: Instant::now(),
                reply,
            });
            self.dispatch();
            self.wanted.notify_waiters();
            if let Ok(lease) = granted.await {
                return Ok(lease);
            }
        }
    }

    pub(super) fn dispatch(self: &Arc<Self>) {
        loop {
            let mut state = self.state();
            while state
                .waiters
                .front()
                .is_some_and(|waiter| waiter.reply.is_closed())
            {
                state.waiters.pop_front();
            }
            let Some((waiter, grant)) = state.next_grant(&self.route.borrow().targets) else {
                return;
            };
            if waiter.reply.is_closed() {
                if let ConnectionGrant::Reuse(idle) = grant {
                    state.idle.push(idle);
                }
                continue;
            }
            state.usage.waited += waiter.since.elapsed();
            let lease = ConnectionLease::new(self, &mut state, waiter.login, grant);
            // Unlock before sending: if the waiter is gone, the lease is dropped here, and its destructor takes the same lock.
            drop(state);
            drop(waiter.reply.send(lease));
        }
    }

    /// The server for a connection outside the pool; none while there is no target.
    pub(crate) fn best_server(&self) -> Option<ServerDrainWatch> {
        let state = self.state();
        let address = state.best_of(&self.route.borrow().targets)?;
        Some(ServerDrainWatch::new(address, &self.route))
    }

    /// Whether the pool could open another connection to this server at once.
    pub(crate) fn has_room(&self, server: SocketAddr) -> bool {
        let state = self.state();
        state.waiters.is_empty() && state.open_to(server) < state.limit()
    }

    /// Records that a server accepts no connections, so that the pool avoids it.
    pub(crate) fn found_down(&self, server: SocketAddr) {
        self.state().failed.insert(server, Instant::now());
    }

    pub(crate) fn has_waiters(&self) -> bool {
        !self.state().waiters.is_empty()
    }

    /// Closes idle connections at once, and borrowed ones when they are returned.
    pub(crate) fn renew(&self) {
        let mut state = self.state();
        state.idle.clear();
        state.stale_up_to = state.usage.borrows;
    }

    pub(crate) fn expire(&self, config: &ProxyConfig) {
        let mut state = self.state();
        state.waiters.retain(|waiter| !waiter.reply.is_closed());
        state.expire(config, Instant::now());
    }

    pub(crate) fn uses(&self, server: SocketAddr) -> bool {
        self.state().open_to(server) > 0
    }

    pub(crate) fn usage(&self) -> PoolStats {
        let state = self.state();
        let borrowed = state.lent.values().sum::<usize>() - state.connecting;
        let allowed = state.limit().min(state.server_max) * self.route.borrow().targets.len();
        PoolStats {
            open: borrowed + state.idle.len(),
            borrowed,
            allowed,
            ..state.usage
        }
    }
}
