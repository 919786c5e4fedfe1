//! A volume's writer: takes the volume over, sends log records to its segments, and tracks when they are durable.

mod fast_path;
mod open;
mod outgoing_records;
mod page_delta;
mod read;
mod resend_buffer;
mod send;
mod status;
mod volume;

pub use open::{VolumeOpenError, VolumeOpenOptions};
pub use status::{VolumeStatus, WriterGroupStatus, WriterSegmentStatus};
pub(crate) use volume::VOLUME_BYTES_MAX;
pub use volume::WritableVolume;
