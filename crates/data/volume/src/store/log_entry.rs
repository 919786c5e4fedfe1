//! The entries of the store's log, and the state recovered from it at startup.

use bytes::Bytes;

use crate::protocol::{Lsn, RedoRecord, RedoRecordHeader, SegmentId, VolumeEpoch};

/// An entry of the node's log, which all segments in its store share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreLogEntry {
    /// Creates an empty segment.
    Create {
        /// The segment's id.
        segment: SegmentId,
        /// The segment's page size in bytes.
        page_bytes: u32,
    },
    /// A log record of a segment. It replaces any record with the same LSN, and is ignored at or below the segment's coalesced LSN.
    Record {
        /// The segment's id.
        segment: SegmentId,
        /// The volume's log record to append to the segment.
        record: RedoRecord,
    },
    /// Stores a segment's protocol state, in place of the previous one. This entry also clears the segment's reported [`SegmentDataLoss`].
    State {
        /// The segment's id.
        segment: SegmentId,
        /// The encoded protocol state, which the store does not interpret.
        bytes: Bytes,
    },
    /// Log truncation: invalidates the previously appended records with an LSN above `above` and an epoch below `below_epoch`.
    Discard {
        /// The segment's id.
        segment: SegmentId,
        /// Records at or below this LSN survive the truncation. It must not be below the coalesced LSN.
        above: Lsn,
        /// Records of this epoch or a later one survive the truncation.
        below_epoch: VolumeEpoch,
    },
    /// Deletes the segment with all its data.
    Drop {
        /// The id of the segment to delete.
        segment: SegmentId,
    },
}

/// The end of the store's log after an append. It is valid only for the store that returned it, until that closes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AppendedLogEnd(pub(super) u64);

/// A segment as it was found on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentAtStartup {
    /// The segment's id.
    pub segment: SegmentId,
    /// The segment's page size in bytes.
    pub page_bytes: u32,
    /// The segment's most recently stored protocol state, encoded.
    pub state: Option<Bytes>,
    /// The LSN up to which the pages are current, by coalescing or by a rebuild. The next record's `previous` equals it.
    pub coalesced_to: Lsn,
    /// The lowest LSN at which the segment's pages can be read.
    pub oldest: Lsn,
    /// The headers of the records above `coalesced_to`, in LSN order. There may be gaps between them.
    pub headers: Vec<RedoRecordHeader>,
    /// The segment's data loss from checksum failures. It is reported at each start, until a new protocol state is stored.
    pub damage: Option<SegmentDataLoss>,
}

/// The data that a segment lost to corruption in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentDataLoss {
    /// The highest LSN appended before the corruption. The segment's later log records are dropped.
    pub intact_to: Lsn,
    /// Whether the corruption may have destroyed a log truncation ([`StoreLogEntry::Discard`]). The surviving records may then include
    /// truncated ones.
    pub discards_lost: bool,
    /// Whether the segment's protocol state may be missing, or older than the last one synced.
    pub state_lost: bool,
}

/// The storage that one segment's log records and pages take.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SegmentUsage {
    /// Bytes of the log records that are not yet applied to pages.
    pub waiting_bytes: u64,
    /// Bytes of the records that are applied to pages, but still in the log.
    pub kept_bytes: u64,
    /// Uncompressed bytes of the stored pages, including old versions.
    pub page_bytes: u64,
}

/// The LSNs that bound a segment's stored log records and readable pages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SegmentLsnBounds {
    /// The lowest LSN at which the segment's pages can be read.
    pub oldest: Lsn,
    /// The log still has all of the segment's records above this LSN.
    pub records_above: Lsn,
    /// The LSN up to which the pages are current, by coalescing or by a rebuild from a peer.
    pub coalesced_to: Lsn,
    /// The highest LSN appended, even if there are gaps below it.
    pub last: Lsn,
}

/// The result of asking a segment for its log records after an LSN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordsAfterLsn {
    /// The records after the requested LSN, in LSN order; empty if there are none.
    Records(Vec<RedoRecord>),
    /// Some of the requested records were coalesced into pages. The requester must copy pages, or ask for records above `above`.
    Gone {
        /// The records above this LSN are still in the log.
        above: Lsn,
    },
}
