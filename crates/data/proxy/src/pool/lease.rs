//! A lease: one client's use of one pooled server connection.

use std::collections::btree_map::Entry;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use quorate_base::Epoch;
use tokio::sync::watch;

use super::lend::{Pool, PoolState};
use super::state::{ConnectionGrant, IdleConnection, PoolKey, PooledConnection};
use crate::config::PoolTargetServers;

/// The reason to pin each client of a server that lacks Quorate's module. Nothing else tells what stored code leaves in a session.
pub(crate) const NO_REPORTS: &str = "a server that does not report sessions' state";

/// Whether the server of a borrowed connection still takes traffic, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PooledServerAvailability {
    Target,
    Retiring,
    Draining,
    Gone,
}

/// Watches whether one database server still takes the proxy's traffic.
#[derive(Clone)]
pub(crate) struct ServerDrainWatch {
    pub(crate) address: SocketAddr,
    epoch: Epoch,
    route: watch::Receiver<PoolTargetServers>,
}

impl ServerDrainWatch {
    pub(super) fn new(
        address: SocketAddr,
        route: &watch::Sender<PoolTargetServers>,
    ) -> ServerDrainWatch {
        ServerDrainWatch {
            address,
            epoch: route.borrow().epoch,
            route: route.subscribe(),
        }
    }

    pub(crate) fn standing(&mut self) -> PooledServerAvailability {
        let route = self.route.borrow_and_update();
        let lists = [
            (&route.targets, PooledServerAvailability::Target),
            (&route.draining, PooledServerAvailability::Draining),
            (&route.retiring, PooledServerAvailability::Retiring),
        ];
        let found = lists
            .into_iter()
            .find(|(list, _)| route.epoch == self.epoch && list.contains(&self.address));
        found.map_or(PooledServerAvailability::Gone, |(_, standing)| standing)
    }

    /// Waits until the database server's routing status is `standing` or worse.
    pub(crate) async fn falls_to(&mut self, standing: PooledServerAvailability) {
        while self.standing() < standing && self.route.changed().await.is_ok() {}
    }
}

/// A client's hold on a pooled connection. Dropping it closes the connection, and so rolls back its transaction. `release`
/// returns it to the pool.
pub(crate) struct ConnectionLease<C: PooledConnection> {
    pool: Arc<Pool<C>>,
    pub(crate) login: Arc<PoolKey>,
    pub(crate) server: ServerDrainWatch,
    /// The sequence number of this borrow of a pooled connection, from 1.
    pub(crate) number: u64,
    /// The number of the previous lease (borrow) of the same connection.
    pub(crate) previous: Option<u64>,
    /// The server connection; none until the borrower has opened it.
    connection: Option<Box<C>>,
    is_pinned: bool,
    is_reusable: bool,
}

impl<C: PooledConnection> ConnectionLease<C> {
    pub(super) fn new(
        pool: &Arc<Pool<C>>,
        state: &mut PoolState<C>,
        login: Arc<PoolKey>,
        grant: ConnectionGrant<C>,
    ) -> Self {
        let (address, previous, connection) = match grant {
            ConnectionGrant::Reuse(idle) => (idle.server, Some(idle.lease), Some(idle.connection)),
            ConnectionGrant::Connect(server) => (server, None, None),
        };
        *state.lent.entry(address).or_default() += 1;
        state.connecting += usize::from(connection.is_none());
        state.usage.borrows += 1;
        let server = ServerDrainWatch::new(address, &pool.route);
        ConnectionLease {
            pool: pool.clone(),
            login,
            server,
            number: state.usage.borrows,
            previous,
            connection,
            is_pinned: false,
            is_reusable: false,
        }
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    pub(crate) fn connected(&mut self, connection: C) {
        let mut state = self.pool.state();
        state.connecting -= 1;
        state.failed.remove(&self.server.address);
        state.server_max = connection.connections_max();
        drop(state);
        self.connection = Some(Box::new(connection));
        self.pool.dispatch();
    }

    pub(crate) fn connection(&mut self) -> &mut C {
        self.connection
            .as_mut()
            .expect("sessions get only connected leases")
    }

    /// Sets or clears the reason why the connection is pinned to its client, and counts and logs the change.
    pub(crate) fn set_pin(&mut self, reason: Option<&str>) {
        if std::mem::replace(&mut self.is_pinned, reason.is_some()) == reason.is_some() {
            return;
        }
        match reason {
            Some(reason) => {
                let mut state = self.pool.state();
                state.usage.pinned += 1;
                let Entry::Vacant(unlogged) = state
                    .logged_pins
                    .entry((self.login.user.clone(), reason.to_owned()))
                else {
                    return;
                };
                unlogged.insert(Instant::now());
                tracing::info!(
                    user = self.login.user,
                    reason,
                    "a client session was pinned to its database connection"
                );
            }
            None => self.pool.state().usage.pinned -= 1,
        }
    }

    /// Returns the connection as if it had not been borrowed, so that its last client can go on without a reset.
    pub(crate) fn put_back(mut self) {
        self.number = self.previous.unwrap_or(self.number);
        self.release();
    }

    pub(crate) fn release(mut self) {
        self.is_reusable = true;
    }
}

impl<C: PooledConnection> Drop for ConnectionLease<C> {
    fn drop(&mut self) {
        let mut state = self.pool.state();
        let server = self.server.address;
        state.lent.entry(server).and_modify(|count| *count -= 1);
        state.connecting -= usize::from(self.connection.is_none());
        state.usage.pinned -= usize::from(self.is_pinned);
        let stays = self.is_reusable
            && self.number > state.stale_up_to
            && self.server.standing() == PooledServerAvailability::Target
            && state.open_to(server) < state.limit();
        match self.connection.take().filter(|_| stays) {
            Some(connection) => state.idle.push(IdleConnection {
                connection,
                login: self.login.clone(),
                server,
                since: Instant::now(),
                lease: self.number,
            }),
            None => state.lent.retain(|_, count| *count > 0),
        }
        drop(state);
        self.pool.dispatch();
    }
}
