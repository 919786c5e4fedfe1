//! A reader's files, where its engine repeats the writer's changes block by block (`docs/design/aurora-clusters.md`).
//!
//! The reader has its own names, sizes and page numbers. A block's **counterpart** is the same block of the file with the
//! same path in the volume. The reader can move onto a newer view, and can hand its files over to the volume.
//!
//! Must not know an engine: `FileSharingRules` has its rules, and the caller knows how far it has replayed.

mod page_mapping;
mod promotion;
mod sharing_rules;
mod snapshot_switch;

pub use sharing_rules::{FileSharingRules, ReaderWriteRedundancyRule, SnapshotSwitchError};
pub use snapshot_switch::ReaderFileSystem;
