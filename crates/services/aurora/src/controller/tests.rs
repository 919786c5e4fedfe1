//! Tests of the controller's plans, on an in-memory catalog with fake agents that do what the records say.

mod backups;
mod failover;
mod lifecycle;
mod region;
mod simulated;
mod transfers;
mod upgrades;
mod volume;
mod walk;
