//! Global clusters: their records, the copies of those in other regions, and the decisions (`docs/design/replicas.md`).
//!
//! Invariants
//! - Between two failovers, only the primary's (home) region changes the record, and only its cluster takes writes.
//! - A cluster that a failover left on an older history of writes follows nobody, and keeps its volume until a snapshot has it.
//!
//! Must not know how a log travels: secondaries are replica clusters, which `regions` connects.

mod controller;
mod rebuild;
mod record;
mod record_sync;
mod role_reconciliation;
#[cfg(test)]
mod tests;

pub use controller::GlobalClusterController;
pub use rebuild::{begin_rebuild, rebuilt, replace_volume};
pub use record::{GlobalCluster, GlobalClusterMember, GlobalPrimaryChange};
pub use record_sync::GlobalRecordSynchronizer;
pub use role_reconciliation::{leave, member_of, write};
