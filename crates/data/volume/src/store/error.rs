//! The errors of the segment store.

use std::io;
use std::sync::Arc;

use crate::protocol::{Lsn, PageId, SegmentId};

/// An error of the segment store.
#[derive(Debug, thiserror::Error)]
pub enum SegmentStoreError {
    /// A write or a sync failed earlier: the store answers nothing any more, and its process should end.
    #[error("the segment store has stopped: {0}")]
    Stopped(Arc<str>),
    /// The folder cannot be read or written.
    #[error("segment store: {0}")]
    Io(#[from] io::Error),
    /// The key-value database that indexes the pages failed.
    #[error("page store: {0}")]
    Pages(#[from] fjall::Error),
    /// A file or row on disk has a format version that this build does not know.
    #[error("{what} has version {version}, which this build does not read")]
    Version {
        /// The kind of file or row that has the unknown format version.
        what: &'static str,
        /// The format version found on disk, which this build cannot read.
        version: u32,
    },
    /// The segment is not in this store.
    #[error("segment {0} is not on this node")]
    UnknownSegment(SegmentId),
    /// The segment to create already exists.
    #[error("segment {0} is already on this node")]
    SegmentExists(SegmentId),
    /// An appended entry contradicts the store's state. None of the entries in that `append` call was appended.
    #[error("entry refused: {0}")]
    Refused(&'static str),
    /// The write queue exceeds [`super::QUEUE_BYTES_MAX`]. None of the entries in that `append` call was appended.
    #[error("the log's disk is behind")]
    Overloaded,
    /// The read's LSN is too old: page versions below `oldest` are no longer kept.
    #[error("LSN {at} is no longer kept; the oldest readable LSN is {oldest}")]
    TooOld {
        /// The LSN as of which the page was requested.
        at: Lsn,
        /// The lowest LSN at which the segment's pages can still be read.
        oldest: Lsn,
    },
    /// A page fails its checksum. Fetch it from a peer, and store it with [`super::SegmentStore::put_page`].
    #[error("page {page} of {segment} is damaged in its version of LSN {version}")]
    BadPage {
        /// The segment's id.
        segment: SegmentId,
        /// The page that fails its checksum.
        page: PageId,
        /// The LSN of the corrupt page version.
        version: Lsn,
    },
    /// A segment's log record fails its checksum. The caller should fetch it from a peer segment, and append it again.
    #[error("the record of LSN {lsn} of {segment} is damaged in the log")]
    BadRecord {
        /// The segment's id.
        segment: SegmentId,
        /// The record's LSN.
        lsn: Lsn,
    },
}
