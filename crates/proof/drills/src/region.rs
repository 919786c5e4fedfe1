//! A drill's interface to a live region.

use quorate_base::{UnixMillis, ZoneName};

use crate::database_target::{DatabaseTarget, DrillEngine};

pub use quorate_base::BoxedFuture;

/// The DB instance that a drill runs against.
#[derive(Debug, Clone)]
pub struct DrillInstance {
    /// The DB instance identifier.
    pub id: String,
    /// The instance's engine.
    pub engine: DrillEngine,
    /// The connection settings for the instance's endpoint.
    pub target: DatabaseTarget,
}

/// A snapshot of an instance's state, as the region reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedInstanceState {
    /// The instance's `DBInstanceStatus`, as in `available`.
    pub status: String,
    /// The zone of the primary, once there is one.
    pub primary_zone: Option<ZoneName>,
    /// The zone of the standby, if there is one.
    pub standby_zone: Option<ZoneName>,
    /// Whether the standby may be promoted.
    pub in_sync: bool,
    /// The failover epoch of the instance's current primary.
    pub epoch: u64,
    /// Whether the primary is serving clients in its current failover epoch.
    pub serving: bool,
}

impl ObservedInstanceState {
    /// Whether the DB instance serves clients and has a standby in sync, so that it would survive the loss of its primary's zone.
    #[must_use]
    pub fn is_steady(&self) -> bool {
        self.serving && self.in_sync && self.primary_zone.is_some()
    }
}

/// One event that the region reported for the instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceEvent {
    /// The event's time, by the region's wall clock.
    pub at: UnixMillis,
    /// The event's message.
    pub message: String,
}

/// A live region, as far as a drill needs it. The drill waits and decides; the region only answers.
pub trait DrillRegion: Send + Sync {
    /// Creates a Multi-AZ instance or reuses an existing one, and returns its connection settings. Need not wait until it is
    /// available.
    fn instance(&self) -> BoxedFuture<'_, anyhow::Result<DrillInstance>>;

    /// The instance's current state.
    fn state<'a>(&'a self, id: &'a str) -> BoxedFuture<'a, anyhow::Result<ObservedInstanceState>>;

    /// The instance's events since the time `since`, oldest first.
    fn events<'a>(
        &'a self,
        id: &'a str,
        since: UnixMillis,
    ) -> BoxedFuture<'a, anyhow::Result<Vec<InstanceEvent>>>;

    /// Deletes the DB instance that `instance` created. Does nothing if that method reused an existing one.
    fn clean_up<'a>(&'a self, id: &'a str) -> BoxedFuture<'a, anyhow::Result<()>>;
}
