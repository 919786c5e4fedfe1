//! The changes of a partition's items, in order, for those who tap them: streams and backups.
//!
//! Invariants
//! - A change is written in the batch that writes its item. A partition without an open tap writes none.
//! - Sequences have no gaps. Both halves of a split count on from where it was made, and the lower one keeps what came before.
//! - The stamps of one item never fall, and all changes of a transaction have the same stamp.
//! - A change stays until every tap has released it.

mod change;
mod log;
mod read;
mod write;

pub use change::{Change, Image};
pub use log::{ChangeLog, Sequence, Shard, ShardId, Tap, TapId, Taps};
pub use read::{ChangePage, Extent};
