//! PostgreSQL's part in blue/green deployments: one publication and one subscription for each database with tables.

mod baseline;
mod catalogs;
mod obstacles;
mod replication;
mod server;
mod session;
mod tables;
mod triggers;
