//! The segments on one node. They store log records, serve page reads, fetch missing records from peers, and apply records to
//! pages.

mod apply_layout;
mod gossip;
mod hosted_segment;
mod list_pages;
mod log_only_segments;
mod lsn_timestamps;
mod page_materialization;
mod page_repair;
mod pinned_lsns;
mod rebuild;
mod rpc_handlers;
mod segment_clone;
mod segment_host;

pub use apply_layout::SegmentInitMode;
pub use segment_clone::SegmentCloneSource;
pub use segment_host::{SegmentHost, SegmentHostOpenError};
