//! Tests of the real API together with the real controller. Random walks add model agents: from every state that they reach, some
//! calls lead back to `available` (`docs/design/changes.md`).

mod agent;
mod deletions;
mod region;
mod upgrades;
mod walk;

use quorate_rds::controller::World;
use quorate_rds::fixture::{live_session, poll_catalog};

use crate::tests::world::World as Region;

/// The controller's snapshot of a region whose nodes have not reported yet.
fn poll(region: &Region) -> World {
    poll_catalog(&region.catalog, Vec::new())
}

/// The controller's snapshot of a region whose nodes are all alive.
fn poll_alive(region: &Region) -> World {
    let sessions = ['a', 'b', 'c'].map(live_session);
    poll_catalog(&region.catalog, sessions.into())
}
