//! Pure decisions about Aurora clusters: the choice of the writer, the placement of segments, and status transitions.
//!
//! They are functions of catalog records and observed state. Must not know clocks, catalogs or sessions.

pub mod auto_pause;
pub mod clone_placement;
pub mod early_engine_checkpoint;
pub mod lifecycle;
pub mod member;
pub mod quorum;
pub mod reader_engine_swap;
pub mod segment_placement;
pub mod segment_repair;
pub mod serverless_capacity;
pub mod trial_restore;
pub mod volume_copy_assignment;
pub mod writer;
