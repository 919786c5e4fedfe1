//! The folder of one database server (member), for any SQL engine: its layout, its identity file, and the staging copies beside its
//! data.

mod marker;
mod observations;
mod paths;
mod replacement_copy;
mod upgraded_copy;

pub use marker::{MemberMarker, MemberRole};
pub use observations::{DataRepairRequest, FlushedPositionFile, LastRelayLogTransaction};
pub use paths::{DataFolderState, MemberPaths};
