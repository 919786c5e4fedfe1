//! Pure decisions about clusters: who writes, where segments lie, which status follows.
//!
//! Functions over records and facts. Must not know clocks, catalogs, sessions.

pub mod capacity;
pub mod checkpoint;
pub mod fork;
pub mod lifecycle;
pub mod member;
pub mod pause;
pub mod quorum;
pub mod repair;
pub mod segments;
pub mod succession;
pub mod transfer;
pub mod trial;
pub mod writer;
