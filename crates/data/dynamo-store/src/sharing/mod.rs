//! The replication state of a global table's partition (`docs/design/dynamodb-global.md`).
//!
//! Invariants
//! - A write gets its stamp, and its place in the queue for other regions, in the batch that writes its item.
//! - The clock is at or above every stamp here. So an own write has a higher stamp than all before it in the queue, and wins
//!   over what it replaced.
//! - A tombstone is purged only below the horizon, and no write below the horizon is applied.

mod apply;
mod effect;
mod read;
mod span;
mod state;
mod version;

pub use effect::ShareEffect;
pub use span::{KeyPage, Span};
pub use state::{Peer, Plan, Sharing, Stance};
pub use version::{Ballot, Lineage, MemberId, Queued, Register, Stamp, Time, Version};
