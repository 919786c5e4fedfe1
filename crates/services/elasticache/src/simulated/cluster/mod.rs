//! A simulation of one shard in cluster mode.

mod engine;
mod region;

pub(super) use region::{ClusterModeSimulation, InjectedClusterBug};
