//! Replication from a server outside Quorate, for migrations (`docs/design/replicas.md`).
//!
//! The node reads the source's binary log and has its own server run it, as a client would.
//!
//! Invariants
//! - The source's transactions become this server's own: standbys, replicas and backups know nothing of the source.
//! - A transaction and the source position after it are committed together. Where a statement commits implicitly, it is recorded
//!   as in doubt before it runs.

mod applier;
mod binlog_position;
mod binlog_stream;
mod commit_batching;
mod current_user_rewrite;
mod procedures;
mod row_end_timestamps;
mod settings_tables;
mod statement_context_sql;
mod stop_reason;
mod translate;

pub use applier::keep_external_source;
pub(crate) use applier::{APPLIER_USER, ExternalReplicationAttempt};
pub(crate) use procedures::procedures;
pub(crate) use settings_tables::{PROGRESS, SOURCE, TABLES};
pub(crate) use statement_context_sql::EventFieldCursor;
