//! PostgreSQL's part in blue/green deployments: one publication and one subscription for each database with tables.

mod baseline_catalogs;
mod replica_trigger_suppression;
mod replication;
mod replication_blockers;
mod schema_baseline;
mod server;
mod session;
mod tables;
