//! A volume of pages in six copies over three zones: one ordered log, written at four of six, read at three.
//!
//! The words and the rules are those of the Aurora papers (SIGMOD 2017 and 2018); `docs/design/aurora-volume.md` says
//! what is done with them.
//!
//! Must not know PostgreSQL, MariaDB, or what a file is.

mod durable_lsn_finder;
mod durable_state_survey;
mod hedged_reads;
mod host;
pub mod image;
mod page_cache;
mod page_device;
mod page_listing;
pub mod protocol;
mod read_ahead;
mod read_view;
pub mod redo_backup;
mod segment_placement;
mod segment_rpc;
pub mod store;
mod writer;

pub use host::{CloneOrigin, SegmentHost, SegmentHostError, SegmentInitMode};
pub use page_device::{ConsistencyPointFlag, PageDevice, PageIoError, PageWrite, PageWriteContent};
pub use read_view::VolumeReadView;
pub use segment_placement::{
    FORMAT_2, ProtectionGroupSegments, SegmentNodeAddress, VOLUME_FORMAT, VolumeLayout,
};
pub use segment_rpc::{PageIdBatch, SegmentRpcError, SegmentStatus};
pub use writer::{
    SegmentCopyStatus, VolumeOpenError, VolumeOpenOptions, VolumeStatus, WritableVolume,
    WriterGroupStatus,
};
