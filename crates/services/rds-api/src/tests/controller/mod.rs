//! Tests of the real API together with the real controller. Random walks add model agents: from every state that they reach, some
//! calls lead back to `available` (`docs/design/changes.md`).

mod deletions;
mod model_agent;
mod random_walk;
mod region;
mod upgrades;

use quorate_rds::controller::ControllerInputs;
use quorate_rds::fixture::{live_session, poll_catalog};

use crate::tests::fixture::ApiFixture as Region;

/// The controller's snapshot of a region whose nodes have not reported yet.
fn poll(region: &Region) -> ControllerInputs {
    poll_catalog(&region.catalog, Vec::new())
}

/// The controller's snapshot of a region whose nodes are all alive.
fn poll_alive(region: &Region) -> ControllerInputs {
    let sessions = ['a', 'b', 'c'].map(live_session);
    poll_catalog(&region.catalog, sessions.into())
}
