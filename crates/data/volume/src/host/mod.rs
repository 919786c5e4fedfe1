//! The segments on one node. They store log records, serve page reads, fetch missing records from peers, and apply records to
//! pages.

mod answer;
mod arrange;
mod cell;
mod coalesce;
mod fill;
mod fork;
mod gossip;
mod holds;
mod list;
mod page_holder;
mod repair;
mod segment_host;
mod times;

pub use arrange::SegmentInit;
pub use fork::Fork;
pub use segment_host::{HostError, SegmentHost};
