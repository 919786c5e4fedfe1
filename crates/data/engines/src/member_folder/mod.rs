//! The folder of one database server (member), for any SQL engine: its layout, its identity file, and the staging copies beside its
//! data.

mod data_health_files;
mod marker;
mod paths;
mod replacement_copy;
mod upgraded_copy;

pub use data_health_files::{FlushedPositionFile, LastRelayLogTransaction, ScrubOrRebuildRequest};
pub use marker::{MemberMarker, MemberRole};
pub use paths::{DataFolderState, MemberPaths};
