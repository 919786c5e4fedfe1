//! The folder of one database server (member), for any SQL engine: its layout, its identity file, and the staging copies beside its
//! data.

mod fresh;
mod marker;
mod observations;
mod paths;
mod upgraded;

pub use marker::{MemberMarker, MemberRole};
pub use observations::{FlushedPosition, ReceivedTransaction, Request};
pub use paths::{DataState, MemberPaths};
