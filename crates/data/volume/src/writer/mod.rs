//! A volume's writer: takes the volume over, sends log records to its segments, and tracks when they are durable.

mod delta;
mod group_log;
mod lanes;
mod open;
mod outgoing;
mod read;
mod send;
mod status;
mod volume;

pub use open::{OpenError, OpenOptions};
pub use status::{CopyStatus, GroupStatus, VolumeStatus};
pub(crate) use volume::VOLUME_BYTES_MAX;
pub use volume::Volume;
