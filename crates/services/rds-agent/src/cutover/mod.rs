//! A node's work for blue/green deployments and global clusters, on the writers that run on the node.
//!
//! It runs apart from the members' reconcile loops, which a long table comparison or an unreachable region must not delay.

mod blue_green;
mod global_cluster;
mod secondary_lag;
mod table_comparison;
mod tasks;
mod writer_rpc;

pub(super) use tasks::run;
pub(super) use writer_rpc::route;
