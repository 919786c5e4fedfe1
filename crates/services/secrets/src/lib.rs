//! Secrets Manager: users' secrets, and the master passwords that RDS keeps.
//!
//! Owns the secrets' records. Must not know instances or clusters: it reaches them through [`DatabaseLookup`].

mod api;
mod controller;
mod databases;
mod managed;
mod schedule;

pub use api::{SecretsService, tables};
pub use controller::SecretsController;
pub use databases::{DatabaseLookup, OwningDatabase};
pub use managed::{MasterUserSecret, arn, new_id};
