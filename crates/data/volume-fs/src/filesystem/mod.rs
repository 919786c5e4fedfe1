//! File system operations. Each is one atomic batch (unit) of page writes.
//!
//! One lock covers the change in memory and the append to the volume's log, so that the order in memory is the order of the log.
//! Pages are read, and syncs waited for, without it.

mod attributes;
mod data;
mod fallocate_and_seek;
mod folder_listing;
mod namespace;
mod open_and_commit;
mod sync;

pub use attributes::AttributeChanges;
pub use fallocate_and_seek::{FallocateMode, SeekTarget};
pub use folder_listing::ListedDirEntry;
pub use namespace::NewFileOwner;
pub use namespace::RenameMode;
pub use open_and_commit::{FileSystem, FsUsageStats};
