//! A node's work for blue/green deployments and global clusters, on the writers that run on the node.
//!
//! It runs apart from the members' reconcile loops, which a long table comparison or an unreachable region must not delay.

mod blue_green;
mod blue_green_comparison;
mod global_cluster;
mod global_cluster_lag;
mod writer_duty_runner;
mod writer_rpc;

pub(super) use writer_duty_runner::run;
pub(super) use writer_rpc::route;
