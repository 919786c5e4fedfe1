//! One endpoint's target servers, and the registry of its open connections.
//!
//! Invariant: `members` holds only connections that were registered at the current epoch and to a current target. A change removes
//! the others and ends their tasks, in the same critical section that publishes it. So no connection to an old target survives the
//! change.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_base::Epoch;
use quorate_control::CacheDiscoveryNodeList;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

use crate::relay::postgres_readiness::PostgresReadinessCache;

/// The database servers to which an endpoint forwards connections, and the failover epoch for which they are its targets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EndpointTargetServers {
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) epoch: Epoch,
    /// Whether connections may reach a target without the relay.
    pub(crate) direct: bool,
    pub(crate) draining: Vec<SocketAddr>,
}

impl EndpointTargetServers {
    /// Whether existing connections to this server stay open: it is a current target, or is draining.
    pub(crate) fn keeps(&self, address: &SocketAddr) -> bool {
        self.addresses.contains(address) || self.draining.contains(address)
    }
}

/// The state that an endpoint's connections share.
pub(crate) struct EndpointConnections {
    targets: watch::Sender<EndpointTargetServers>,
    members: Mutex<ConnectionRegistry>,
    cluster: Mutex<Option<CacheDiscoveryNodeList>>,
    pub(crate) readiness: PostgresReadinessCache,
    /// The round-robin counter for choosing a target.
    turn: AtomicUsize,
    /// Cancelled when the endpoint is removed. That ends its listener, and the connections that wait for a server.
    pub(crate) gone: CancellationToken,
}

#[derive(Default)]
struct ConnectionRegistry {
    tasks: HashMap<u64, RegisteredConnection>,
    next: u64,
}

/// A relayed connection: its target's address, and the handle that aborts its task.
struct RegisteredConnection {
    address: SocketAddr,
    task: AbortHandle,
}

/// A connection's registration with its endpoint, removed when dropped.
pub(crate) struct ConnectionRegistration<'a> {
    slot: &'a EndpointConnections,
    number: u64,
    address: SocketAddr,
}

impl EndpointConnections {
    pub(crate) fn new(
        targets: EndpointTargetServers,
        gone: CancellationToken,
    ) -> EndpointConnections {
        EndpointConnections {
            targets: watch::Sender::new(targets),
            members: Mutex::default(),
            cluster: Mutex::default(),
            readiness: PostgresReadinessCache::default(),
            turn: AtomicUsize::new(0),
            gone,
        }
    }

    /// The current targets.
    pub(crate) fn targets(&self) -> EndpointTargetServers {
        self.targets.borrow().clone()
    }

    /// Subscribes to changes of the endpoint's target servers.
    pub(crate) fn subscribe(&self) -> watch::Receiver<EndpointTargetServers> {
        self.targets.subscribe()
    }

    /// The next target in round-robin order; none if there is no target.
    pub(crate) fn pick(&self, targets: &EndpointTargetServers) -> Option<SocketAddr> {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let at = turn.checked_rem(targets.addresses.len())?;
        targets.addresses.get(at).copied()
    }

    /// Sets the endpoint's targets, and cuts the connections of an older epoch or to a removed target. Returns how many were cut.
    pub(crate) fn set(&self, targets: EndpointTargetServers) -> usize {
        let mut members = self.members.lock().expect("no holder of the lock panics");
        let mut cut = 0;
        self.targets.send_if_modified(|held| {
            if *held == targets {
                return false;
            }
            let same_epoch = held.epoch == targets.epoch;
            cut = members.cut(|member| !same_epoch || !targets.keeps(&member.address));
            *held = targets;
            true
        });
        cut
    }

    /// The cluster's nodes, as reported to clients.
    pub(crate) fn cluster(&self) -> Option<CacheDiscoveryNodeList> {
        let cluster = self.cluster.lock();
        cluster.expect("no holder of the lock panics").clone()
    }

    pub(crate) fn set_cluster(&self, cluster: Option<CacheDiscoveryNodeList>) {
        *self.cluster.lock().expect("no holder of the lock panics") = cluster;
    }

    /// Ends the endpoint: cuts all connections and lets none in.
    pub(crate) fn close(&self) -> usize {
        let mut members = self.members.lock().expect("no holder of the lock panics");
        self.gone.cancel();
        members.cut(|_| true)
    }

    /// Registers the calling task's connection to the server at `address`. None if that is no longer one of the endpoint's servers
    /// at this epoch.
    pub(crate) fn enter(
        &self,
        epoch: Epoch,
        address: SocketAddr,
        task: AbortHandle,
    ) -> Option<ConnectionRegistration<'_>> {
        let mut members = self.members.lock().expect("no holder of the lock panics");
        let held = {
            let targets = self.targets.borrow();
            targets.epoch == epoch && targets.addresses.contains(&address)
        };
        if self.gone.is_cancelled() || !held {
            return None;
        }
        let number = members.next;
        members.next += 1;
        members
            .tasks
            .insert(number, RegisteredConnection { address, task });
        Some(ConnectionRegistration {
            slot: self,
            number,
            address,
        })
    }

    /// The number of connections registered with this endpoint.
    pub(crate) fn len(&self) -> usize {
        let members = self.members.lock().expect("no holder of the lock panics");
        members.tasks.len()
    }
}

impl ConnectionRegistry {
    fn cut(&mut self, goes: impl Fn(&RegisteredConnection) -> bool) -> usize {
        let before = self.tasks.len();
        self.tasks.retain(|_, member| {
            let goes = goes(member);
            if goes {
                member.task.abort();
            }
            !goes
        });
        before - self.tasks.len()
    }
}

impl ConnectionRegistration<'_> {
    /// Records that the database closed the connection, so that its readiness is probed again.
    pub(crate) fn target_left(&self) {
        self.slot.readiness.invalidate(self.address);
    }
}

impl Drop for ConnectionRegistration<'_> {
    fn drop(&mut self) {
        let members = self.slot.members.lock();
        members
            .expect("no holder of the lock panics")
            .tasks
            .remove(&self.number);
    }
}
