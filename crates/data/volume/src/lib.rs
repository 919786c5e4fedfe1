//! A volume of pages in six copies over three zones: one ordered log, written at four of six, read at three.
//!
//! The words and the rules are those of the Aurora papers (SIGMOD 2017 and 2018); `docs/design/aurora-volume.md` says
//! what is done with them.
//!
//! Must not know PostgreSQL, MariaDB, or what a file is.

mod durable_lsn_query;
mod durable_state_survey;
mod hedged_reads;
mod host;
pub mod image;
mod page_cache;
mod page_device;
mod page_listing;
pub mod protocol;
mod read_ahead;
mod read_lanes;
mod read_view;
pub mod redo_backup;
mod segment_layout;
mod segment_rpc;
pub mod store;
mod writer;

pub use host::{SegmentCloneSource, SegmentHost, SegmentHostOpenError, SegmentInitMode};
pub use page_device::{ConsistencyPointFlag, PageDevice, PageIoError, PageWrite, PageWriteContent};
pub use read_view::VolumeReadView;
pub use segment_layout::{
    FORMAT_2, ProtectionGroupSegments, SegmentNodeAddress, VOLUME_FORMAT, VolumeSegmentLayout,
};
pub use segment_rpc::{PageIdListingResponse, SegmentRpcError, SegmentStatus};
pub use writer::{
    VolumeOpenError, VolumeOpenOptions, VolumeStatus, WritableVolume, WriterGroupStatus,
    WriterSegmentStatus,
};
