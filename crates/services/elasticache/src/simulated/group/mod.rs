//! A simulation of a replication group without cluster mode, and of its Redis Sentinels.

mod agent;
mod reconcile;
mod region;
mod sentinels;

pub(super) use region::{InjectedSentinelBug, SentinelGroupSimulation};
