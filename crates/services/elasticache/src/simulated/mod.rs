//! Caches in simulated time, by seed: model engines and Sentinels, and the product's own decisions and transitions.
//!
//! Three members lose power, their engine or their network, or shut down cleanly, while clients write. No fault takes the last
//! reachable copy of a confirmed write, so nothing that was confirmed may be missing once all is well.

mod cluster;
mod data;
mod group;
mod host;
mod seeds;
mod simulation_runner;
