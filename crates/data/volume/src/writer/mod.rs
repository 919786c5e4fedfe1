//! A volume's writer: takes the volume over, sends log records to its segments, and tracks when they are durable.

mod delta;
mod fast_path;
mod group_log;
mod open;
mod outgoing_records;
mod read;
mod send;
mod status;
mod volume;

pub use open::{OpenError, OpenOptions};
pub use status::{GroupStatus, SegmentCopyStatus, VolumeStatus};
pub(crate) use volume::VOLUME_BYTES_MAX;
pub use volume::Volume;
