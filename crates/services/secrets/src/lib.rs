//! Secrets Manager: users' secrets, and the master passwords that RDS keeps.
//!
//! Owns the secrets' records. Must not know instances or clusters: it reaches them through [`OwningDatabaseHook`].

mod api;
mod controller;
mod master_user_secret;
mod owning_databases;
mod rotation_schedule;

pub use api::{SecretsService, tables};
pub use controller::SecretsController;
pub use master_user_secret::{MasterUserSecret, arn, new_id};
pub use owning_databases::{OwningDatabase, OwningDatabaseHook};
