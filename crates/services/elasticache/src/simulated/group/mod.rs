//! A simulation of a replication group without cluster mode, and of its Redis Sentinels.

mod agent;
mod duties;
mod region;
mod sentinels;

pub(super) use region::{Broken, Region};
