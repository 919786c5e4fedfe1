//! The cluster controller: plans the next change to each cluster and its volume.
//!
//! Turns decisions into transactions. Each is conditional on the record that it was decided on.

mod backup;
mod cluster;
mod config;
mod member;
mod modify;
mod pause;
mod rename;
mod restore;
mod run;
mod snapshot;
mod status;
mod trial;
mod upgrade;
mod upkeep;
mod volume;
mod world;
mod writer;

pub use config::AuroraConfig;
pub use run::AuroraController;
pub use upkeep::run_snapshot_upkeep;
pub(crate) use world::World;

#[cfg(test)]
mod tests;
