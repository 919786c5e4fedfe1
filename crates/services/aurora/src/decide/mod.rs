//! Pure decisions about Aurora clusters: the choice of the writer, the placement of segments, and status transitions.
//!
//! They are functions of catalog records and observed state. Must not know clocks, catalogs or sessions.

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
