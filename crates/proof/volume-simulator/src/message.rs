//! The network messages of the volume simulation.

use bytes::Bytes;
use quorate_volume::protocol::{
    AdoptTruncationsMessage, AnnouncedDurablePoint, AppendMessage, GossipPullMessage, GroupIndex,
    Lsn, PageId, RedoRecord, SealedSegmentReport, SegmentRejection, TruncationHistory, VolumeEpoch,
    WriterRequestEpochs,
};

use crate::running_segment::SegmentPages;

/// The index of a node, host or reader, in one shared numbering.
pub(crate) type ActorIndex = usize;

/// One copy of one protection group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentAddress {
    pub(crate) group: GroupIndex,
    pub(crate) copy: u32,
}

/// A segment's reply to a writer, which reports how far its log reaches.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SegmentProgressReply {
    pub(crate) from: SegmentAddress,
    pub(crate) epochs: WriterRequestEpochs,
    /// The node's boot count: a segment may have fewer records after a restart.
    pub(crate) boot: u64,
    pub(crate) result: Result<Lsn, SegmentRejection>,
}

/// A segment's reply to a peer's gossip request for missing log records.
#[derive(Debug, Clone)]
pub(crate) struct GossipReply {
    pub(crate) history: Option<TruncationHistory>,
    pub(crate) records: Vec<RedoRecord>,
    pub(crate) complete: AnnouncedDurablePoint,
    /// The peer's base LSN and pages, if the requester lacks records that were coalesced into them.
    pub(crate) pages: Option<(Lsn, SegmentPages)>,
}

/// A request for a page as of a volume snapshot (read view).
#[derive(Debug, Clone, Copy)]
pub(crate) struct PageReadRequest {
    pub(crate) view: u64,
    pub(crate) page: PageId,
    /// The protection group's last record in the snapshot being read.
    pub(crate) need: Lsn,
    /// The LSN of the snapshot being read. The next field is the epoch of its latest log truncation.
    pub(crate) at: Lsn,
    pub(crate) epoch: VolumeEpoch,
}

/// A simulated segment's reply to a page read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PageReadReply {
    Value(Bytes),
    /// The segment lacks log records that the read needs.
    Behind,
    /// The page version that the snapshot needs is gone, because later records were coalesced into the page.
    TooOld,
    /// A recovery has truncated records that the read view includes.
    Overruled,
}

#[derive(Debug, Clone)]
pub(crate) enum MessageBody {
    Append {
        to: SegmentAddress,
        message: AppendMessage,
        read_point: Lsn,
    },
    Adopt {
        to: SegmentAddress,
        message: AdoptTruncationsMessage,
    },
    Reached(SegmentProgressReply),
    Seal {
        to: SegmentAddress,
        epochs: WriterRequestEpochs,
    },
    Sealed {
        from: SegmentAddress,
        epochs: WriterRequestEpochs,
        result: Result<SealedSegmentReport, SegmentRejection>,
    },
    Pull {
        to: SegmentAddress,
        asker: SegmentAddress,
        boot: u64,
        pull: GossipPullMessage,
        wants_pages: bool,
    },
    Pulled {
        to: SegmentAddress,
        boot: u64,
        followers: GossipReply,
    },
    Poll {
        to: SegmentAddress,
        view: u64,
    },
    Polled {
        from: SegmentAddress,
        view: u64,
        sealed: SealedSegmentReport,
    },
    Read {
        to: SegmentAddress,
        read: PageReadRequest,
    },
    ReadPage {
        read: PageReadRequest,
        page: PageReadReply,
    },
}
