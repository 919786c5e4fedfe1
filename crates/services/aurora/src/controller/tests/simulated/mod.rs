//! Aurora's decisions in simulated time, by seed.
//!
//! The controller's plans, `decide_member`, the records' transitions and the catalog's store are real. Agents, mounts, engines
//! and the volume are models. Agents act on old views of the catalog, and plans are committed late.

mod agent;
mod seeds;
mod simulation;
mod storage;
