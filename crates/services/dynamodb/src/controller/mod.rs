//! The controller: runs where the catalog's leader is, takes decisions and writes them down.
//!
//! Owns where partitions are and how far tables are. Must not touch an item. Each write is conditional on the records
//! that it was decided on, so a controller that was deposed does no harm.

mod placement;
mod reconcile;
mod replica_replacement;
mod tables;

pub use placement::{ReplicaPlacer, partition_count};
pub use reconcile::{ControllerConfig, TableController};
pub use replica_replacement::{NodeLiveness, ObservedNode, ObservedNodes, decide_move};
pub use tables::{TableControllerAction, TableControllerPlan, decide_table};
