//! A node's work for blue/green deployments and global clusters, on the writers that run on the node.
//!
//! It runs apart from the members' reconcile loops, which a long table comparison or an unreachable region must not delay.

mod calls;
mod compare;
mod deployment;
mod global;
mod heartbeats;
mod tasks;

pub(super) use calls::route;
pub(super) use tasks::run;
