//! Starts and configures this zone's Sentinels, and records their elections. One watches the caches without transit encryption,
//! another one those with it: Sentinel's TLS is a setting of its whole process.
//!
//! Invariant: a Sentinel's choice of primary is recorded only when its configuration epoch is above the record's `elected`.

mod down_after;
mod monitor_reconciler;
mod peer_queries;
mod process;
mod replica_ack_fencing;

pub(crate) use monitor_reconciler::run_sentinels;
