//! Tests of the pool, with fake connections.

use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use super::*;
use crate::config::PoolTargetServers;
use crate::session_error::Result;

struct FakeConnection {
    is_alive: bool,
}

impl PooledConnection for FakeConnection {
    fn is_alive(&mut self) -> bool {
        self.is_alive
    }

    fn connections_max(&self) -> usize {
        100
    }
}

fn server(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

fn route(port: u16) -> PoolTargetServers {
    PoolTargetServers {
        targets: vec![server(port)],
        ..PoolTargetServers::default()
    }
}

fn login(user: &str) -> Arc<PoolKey> {
    Arc::new(PoolKey {
        user: user.into(),
        ..PoolKey::default()
    })
}

fn granted(
    lending: Pin<&mut impl Future<Output = Result<ConnectionLease<FakeConnection>>>>,
) -> Option<ConnectionLease<FakeConnection>> {
    let Poll::Ready(lease) = lending.poll(&mut Context::from_waker(Waker::noop())) else {
        return None;
    };
    let mut lease = lease.unwrap();
    if !lease.is_connected() {
        lease.connected(FakeConnection { is_alive: true });
    }
    Some(lease)
}

/// A pool of one connection, which the user `app` has borrowed.
fn full() -> (Arc<Pool<FakeConnection>>, ConnectionLease<FakeConnection>) {
    let pool = Pool::new();
    pool.configure(0.01, 1, route(1));
    let lease = granted(pin!(pool.lend(&login("app")))).unwrap();
    (pool, lease)
}

#[test]
fn waiters_get_the_connection_in_order_and_those_who_left_are_skipped() {
    let ((pool, lease), app) = (full(), login("app"));
    assert!(granted(pin!(pool.lend(&app))).is_none());
    let mut first = pin!(pool.lend(&app));
    let mut second = pin!(pool.lend(&app));
    assert!(granted(first.as_mut()).is_none() && granted(second.as_mut()).is_none());
    lease.release();
    assert!(granted(second.as_mut()).is_none());
    assert_eq!(granted(first).unwrap().previous, Some(1));
    assert_eq!(
        granted(second).unwrap().previous,
        None,
        "a dropped lease closes its connection"
    );
}

#[test]
fn another_user_gets_a_new_connection_in_place_of_an_idle_one() {
    let (pool, lease) = full();
    lease.release();
    let other = granted(pin!(pool.lend(&login("other")))).unwrap();
    assert_eq!((other.previous, pool.usage().open), (None, 1));
}

#[test]
fn dead_and_renewed_connections_are_not_lent() {
    for is_dead in [true, false] {
        let (pool, mut lease) = full();
        if is_dead {
            lease.connection().is_alive = false;
        } else {
            pool.renew();
        }
        lease.release();
        assert!(pool.try_lend(&login("app"), 1).is_none());
    }
}

#[test]
fn a_drain_lets_transactions_end_and_holds_new_ones_for_the_next_server() {
    let ((pool, mut lease), app) = (full(), login("app"));
    pool.configure(
        1.0,
        1,
        PoolTargetServers {
            draining: vec![server(1)],
            ..PoolTargetServers::default()
        },
    );
    let mut waiting = pin!(pool.lend(&app));
    assert!(granted(waiting.as_mut()).is_none() && pool.uses(server(1)));
    assert_eq!(lease.server.standing(), PooledServerAvailability::Draining);
    lease.release();
    assert!(granted(waiting.as_mut()).is_none() && !pool.uses(server(1)));
    pool.configure(1.0, 1, route(2));
    assert_eq!(granted(waiting).unwrap().server.address, server(2));
}

#[test]
fn a_new_epoch_ends_leases_at_the_same_address() {
    let (pool, mut lease) = full();
    pool.configure(
        1.0,
        1,
        PoolTargetServers {
            epoch: route(1).epoch.next(),
            ..route(1)
        },
    );
    assert_eq!(lease.server.standing(), PooledServerAvailability::Gone);
}

#[test]
fn the_pools_of_all_gateways_together_leave_ten_connections_free() {
    let mut state = state::PoolAccounting::<FakeConnection, ()>::new();
    (state.server_max, state.share, state.gateways) = (100, 0.5, 2);
    assert_eq!(state.limit(), 45);
}
