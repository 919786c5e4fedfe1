//! A volume of pages in six copies over three zones: one ordered log, written at four of six, read at three.
//!
//! The words and the rules are those of the Aurora papers (SIGMOD 2017 and 2018); `docs/design/aurora-volume.md` says
//! what is done with them.
//!
//! Must not know PostgreSQL, MariaDB, or what a file is.

mod durable_lsn_finder;
mod hedged_reads;
mod host;
pub mod image;
mod layout;
mod page_cache;
mod page_listing;
mod pages;
pub mod protocol;
mod quorum_survey;
mod read_ahead;
mod read_view;
pub mod redo;
mod segment_rpc;
pub mod store;
mod writer;

pub use host::{CloneOrigin, SegmentHost, SegmentHostError, SegmentInit};
pub use layout::{FORMAT_2, GroupLayout, SegmentLocation, VOLUME_FORMAT, VolumeLayout};
pub use pages::{ConsistencyPointFlag, PageDevice, PageIoError, PageWrite, PageWriteContent};
pub use read_view::VolumeView;
pub use segment_rpc::{PageIdBatch, SegmentError, SegmentStatus};
pub use writer::{GroupStatus, OpenError, OpenOptions, SegmentCopyStatus, Volume, VolumeStatus};
