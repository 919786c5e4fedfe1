//! The file system over a volume that stock engines run on: files, folders and links, kept in a volume's pages.
//!
//! ```text
//!  page 0        superblock: magic, version, where the metadata pages are
//!  some pages    metadata: rows for inodes, extents and names, all of them in memory while mounted
//!  the others    blocks of files, one block a page; or free, and zeros
//! ```
//!
//! - An operation is one atomic batch in the volume's ordered log: its data and the changed bytes of its metadata rows. There is
//!   no journal. Whatever prefix of the log survives, if it ends at a consistency point it is a consistent file system.
//! - Derivable state is not written: free pages, link counts, and changes of only the timestamps.
//! - A free page reads as zeros, so that space preallocated for a file costs a few bytes.
//!
//! Must not know replication rules.

mod block_mapping;
mod consistency_check;
mod error;
mod extents;
mod filesystem;
pub mod fuse;
mod inode;
mod load_metadata;
mod metadata;
mod metadata_heap;
mod metadata_row_encoding;
mod overlay;
mod overlay_pages;
mod page_allocator;
mod page_range_map;
mod preallocation;
mod reader_files;
pub mod split_writes;
mod superblock;
pub mod testing;
mod write_batch;

pub use error::FsError;
pub use filesystem::{
    AttributeChanges, FallocateMode, FileSystem, FsUsageStats, ListedDirEntry, NewFileOwner,
    RenameMode, SeekTarget,
};
pub use inode::{FileAttributes, Ino};
pub use overlay::CopyOnWriteOverlay;
pub use overlay_pages::OverlayWriteSequence;
pub use reader_files::{
    FileSharingRules, ReaderFileSystem, ReaderWriteRedundancyRule, SnapshotSwitchError,
};
