//! Databases whose values are encrypted. The types stand in for fjall's of the same names. Keys stay readable: fjall sorts by
//! them.
//!
//! Invariants
//! - Every value is written encrypted, with its key as associated data.
//! - A value that does not decrypt counts as an older release's plaintext until [`DatabaseAwaitingEncryption::encrypt`] has
//!   finished. Afterwards
//!   it counts as corruption.

#![expect(
    clippy::missing_errors_doc,
    reason = "fjall's errors, and damage for a value that does not open"
)]

mod database_handle;
mod keyspace;
mod migration;

pub use database_handle::{DatabaseReadSnapshot, EncryptedDatabase, EncryptedWriteBatch};
pub use keyspace::{EncryptedKeyspace, EncryptedRow};
pub use migration::DatabaseAwaitingEncryption;
