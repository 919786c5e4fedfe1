//! Lends a DB proxy's pooled server connections to clients, first come, first served.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use tokio::sync::{Notify, oneshot, watch};

use super::lease::{Lease, ServerWatch};
use super::state::{Grant, Login, Pooled, State, Usage, Waiter};
use crate::config::{Config, Route};
use crate::failure::{Failure, Result};

pub(super) type PoolState<C> = State<C, oneshot::Sender<Lease<C>>>;

pub(crate) struct Pool<C: Pooled> {
    state: Mutex<PoolState<C>>,
    /// The servers that this pool connects to. It is changed only while `state` is locked.
    pub(crate) route: watch::Sender<Route>,
    /// Wakes the client sessions that hold a server connection which they could return to the pool.
    pub(crate) wanted: Notify,
}

impl<C: Pooled> Pool<C> {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Pool {
            state: Mutex::new(State::new()),
            route: watch::Sender::default(),
            wanted: Notify::new(),
        })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, PoolState<C>> {
        self.state.lock().expect("no holder of the lock panics")
    }

    pub(crate) fn configure(self: &Arc<Self>, share: f64, gateways: usize, route: Route) {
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
        login: &Arc<Login>,
        last_lease: u64,
    ) -> Option<Lease<C>> {
        let mut state = self.state();
        if !state.waiters.is_empty() {
            return None;
        }
        let idle = state.take_idle(login, last_lease)?;
        Some(Lease::new(
            self,
            &mut state,
            login.clone(),
            Grant::Reuse(idle),
        ))
    }

    /// Waits for a connection, or for a permit to open one.
    pub(crate) async fn lend(self: &Arc<Self>, login: &Arc<Login>) -> Result<Lease<C>> {
        loop {
            if let Some(why) = self.route.borrow().refusal {
                return Err(Failure::NoTarget(why));
            }
            let (reply, granted) = oneshot::channel();
            self.state().waiters.push_back(Waiter {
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
                if let Grant::Reuse(idle) = grant {
                    state.idle.push(idle);
                }
                continue;
            }
            state.usage.waited += waiter.since.elapsed();
            let lease = Lease::new(self, &mut state, waiter.login, grant);
            // Unlock before sending: if the waiter is gone, the lease is dropped here, and its destructor takes the same lock.
            drop(state);
            drop(waiter.reply.send(lease));
        }
    }

    /// The server for a connection outside the pool; none while there is no target.
    pub(crate) fn best_server(&self) -> Option<ServerWatch> {
        let state = self.state();
        let address = state.best_of(&self.route.borrow().targets)?;
        Some(ServerWatch::new(address, &self.route))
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

    pub(crate) fn expire(&self, config: &Config) {
        let mut state = self.state();
        state.waiters.retain(|waiter| !waiter.reply.is_closed());
        state.expire(config, Instant::now());
    }

    pub(crate) fn uses(&self, server: SocketAddr) -> bool {
        self.state().open_to(server) > 0
    }

    pub(crate) fn usage(&self) -> Usage {
        let state = self.state();
        let borrowed = state.lent.values().sum::<usize>() - state.connecting;
        let allowed = state.limit().min(state.server_max) * self.route.borrow().targets.len();
        Usage {
            open: borrowed + state.idle.len(),
            borrowed,
            allowed,
            ..state.usage
        }
    }
}
