//! Performance Insights: samples of sessions, their history, and the `pi` API (`docs/design/services.md`).
//!
//! Invariant: a statement loses its literals on the node that reads it. Must not know how an engine is run.

mod api;
mod contributor_count_store;
mod current_sessions;
mod history_quorum_client;
mod history_replica;
mod load_grouping;
mod overview;
mod sampler;
mod session_counts;
mod statement_redaction;
mod store;

pub use api::{InsightsService, SessionAdminService};
pub use contributor_count_store::store_hot_keys;
pub use current_sessions::route_sessions;
pub use history_quorum_client::InsightsRegionDependencies;
pub use history_replica::HistoryReplica;
pub use overview::LoadOverview;
pub use sampler::sample_sessions;
