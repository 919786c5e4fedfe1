//! Performance Insights: samples of sessions, their history, and the `pi` API (`docs/design/services.md`).
//!
//! Invariant: a statement loses its literals on the node that reads it. Must not know how an engine is run.

mod api;
mod contributors;
mod history_replica;
mod load;
mod overview;
mod query;
mod region;
mod sampler;
mod sessions;
mod statement_redaction;
mod store;

pub use api::{InsightsService, SessionsService};
pub use contributors::store_hot_keys;
pub use history_replica::HistoryReplica;
pub use overview::LoadOverview;
pub use region::InsightsRegion;
pub use sampler::sample_sessions;
pub use sessions::route_sessions;
