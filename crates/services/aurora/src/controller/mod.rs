//! The cluster controller: plans the next change to each cluster and its volume.
//!
//! Turns decisions into transactions. Each is conditional on the record that it was decided on.

mod auto_pause;
mod backup;
mod cluster;
mod config;
mod inputs;
mod major_upgrade;
mod member_placement;
mod modify;
mod reconcile;
mod rename;
mod restore;
mod snapshot;
mod snapshot_cleanup;
mod status;
mod trial_restore;
mod volume;
mod writer;

pub use config::AuroraControllerConfig;
pub(crate) use inputs::AuroraPlanningSnapshot;
pub use reconcile::AuroraController;
pub use snapshot_cleanup::run_snapshot_upkeep;

#[cfg(test)]
mod tests;
