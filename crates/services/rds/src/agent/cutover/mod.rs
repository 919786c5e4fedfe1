//! A node's work for blue/green deployments and global clusters, on the writers that run here.
//!
//! It runs beside the members' drivers, which a long comparison or a silent region must not hold up.

mod calls;
mod compare;
mod deployment;
mod global;
mod heartbeats;
mod tasks;

pub(super) use calls::route;
pub(super) use tasks::run;
