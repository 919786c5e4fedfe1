//! Bringing data to a later major version: `pg_upgrade` copies it into an empty database beside it.
//!
//! Owns the programs of both versions working together, wherever each lies. Must not know when this is done, nor which copy
//! counts.
//!
//! Invariant: the earlier data stays as it is, and the earlier version can start on it again at any time.

mod failure_reason;
mod object_inventory;
mod old_program_wrappers;
mod post_upgrade;
mod subscriptions;
mod tool;

pub use post_upgrade::{analyze, renew_roles};
pub use tool::PostgresUpgrade;
