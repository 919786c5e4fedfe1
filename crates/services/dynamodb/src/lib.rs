//! The DynamoDB API and the partitions behind it.
//!
//! Owns tables, where their partitions are, and what every operation means. Must not know how the catalog is replicated
//! (`control`), how RPCs travel (`region`), or how requests are signed (`wire`).

pub mod api;
pub mod backups;
pub mod controller;
mod decoded_responses;
pub mod global_tables;
pub mod host;
mod messages;
pub mod model;
pub mod operator_table_status;
pub mod recovery;
pub mod routing;
pub mod throttle;
mod transaction_ledger;
