//! The entries of the store's log, and the state recovered from it at startup.

use bytes::Bytes;

use crate::protocol::{Lsn, Record, RecordHeader, SegmentId, VolumeEpoch};

/// An entry of the store's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// Creates an empty segment.
    Create {
        /// The segment's id.
        segment: SegmentId,
        /// Bytes of its pages.
        page_bytes: u32,
    },
    /// A record of the segment. It takes the place of one with the same LSN; at or below the LSN that is coalesced it is
    /// passed over.
    Record {
        /// The segment's id.
        segment: SegmentId,
        /// The record.
        record: Record,
    },
    /// The segment's protocol state, which replaces the previous one. It also clears the reported [`Damage`].
    State {
        /// The segment's id.
        segment: SegmentId,
        /// Opaque to the store.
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
        /// The segment's id.
        segment: SegmentId,
    },
}

/// The end of the store's log after an append. It is valid only for the store that returned it, until that closes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position(pub(super) u64);

/// A segment as it was found on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundSegment {
    /// The segment's id.
    pub segment: SegmentId,
    /// Bytes of its pages.
    pub page_bytes: u32,
    /// The last state that was appended.
    pub state: Option<Bytes>,
    /// The LSN up to which the pages are current, by coalescing or by a rebuild. The next record's `previous` equals it.
    pub coalesced_to: Lsn,
    /// The lowest LSN that can be read.
    pub oldest: Lsn,
    /// The records above `coalesced_to`, by LSN. There may be holes between them.
    pub headers: Vec<RecordHeader>,
    /// The data lost to checksum failures. Reported at each start until a state is appended.
    pub damage: Option<Damage>,
}

/// The data that a segment lost to corruption in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Damage {
    /// The highest LSN appended before the corruption. The segment's later log records are dropped.
    pub sound_to: Lsn,
    /// A [`Entry::Discard`] may be among what was lost: the surviving records may include truncated ones.
    pub discards_lost: bool,
    /// The state may be older than the last one that was synced, or missing.
    pub state_lost: bool,
}

/// How many bytes a segment takes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Records in the log that are not coalesced.
    pub waiting_bytes: u64,
    /// Records that are coalesced and still in the log.
    pub kept_bytes: u64,
    /// Pages, before compression; old versions included.
    pub page_bytes: u64,
}

/// The LSN range that a segment covers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Extent {
    /// The lowest LSN that can be read.
    pub oldest: Lsn,
    /// All records above this are in the log.
    pub records_above: Lsn,
    /// The LSN up to which the pages are current, by coalescing or by a rebuild from a peer.
    pub coalesced_to: Lsn,
    /// The highest record that was appended, whether or not those below it are there.
    pub last: Lsn,
}

/// The result of a request for the records after an LSN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Following {
    /// These records follow, by LSN; none when nothing does.
    Records(Vec<Record>),
    /// Some of the requested records were coalesced into pages. The requester must copy pages, or ask for records above `above`.
    Gone {
        /// The records above this LSN are still in the log.
        above: Lsn,
    },
}
