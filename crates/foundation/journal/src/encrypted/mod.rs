//! Databases whose values are sealed. The types stand in for fjall's of the same names. Keys stay readable: fjall sorts by them.
//!
//! Invariants
//! - Every value is written sealed, with its key as the context.
//! - A value that does not open is one of an older release until [`OldValues::seal`] has ended. Afterwards it is damage.

#![expect(
    clippy::missing_errors_doc,
    reason = "fjall's errors, and damage for a value that does not open"
)]

mod database;
mod keyspace;
mod migration;

pub use database::{Batch, Database, Snapshot};
pub use keyspace::{Guard, Keyspace};
pub use migration::OldValues;
