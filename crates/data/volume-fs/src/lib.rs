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

mod allocate;
mod check;
mod error;
mod extents;
mod filesystem;
mod follower;
pub mod fuse;
mod growth;
pub mod hold;
mod inode;
mod load;
mod mapping;
mod overlay;
mod own_pages;
mod page_map;
mod records;
mod rows;
mod state;
mod superblock;
pub mod testing;
mod unit;

pub use error::FsError;
pub use filesystem::{
    AllocateHow, FileSystem, Listed, Owner, RenameHow, Seek, SetAttributes, Statistics,
};
pub use follower::{FileKind, FollowError, Follower, Sharing};
pub use inode::{Attributes, Ino};
pub use overlay::Overlay;
pub use own_pages::Stamp;
