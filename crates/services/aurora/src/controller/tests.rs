//! Tests of the controller's plans, on an in-memory catalog with fake agents that do what the records say.

mod backups;
mod failover;
mod lifecycle;
mod random_walk;
mod region;
mod simulated;
mod snapshots_and_restores;
mod upgrades;
mod volume;
