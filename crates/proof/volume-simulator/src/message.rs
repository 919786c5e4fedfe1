//! The network messages of the volume simulation.

use bytes::Bytes;
use quorate_volume::protocol::{
    Adopt, Append, Complete, CutHistory, GroupIndex, Lsn, PageId, Pull, Record, Refusal, Sealed,
    VolumeEpoch, WriterEpochs,
};

use crate::live::Pages;

/// The index of a node, host or reader, in one shared numbering.
pub(crate) type Endpoint = usize;

/// One copy of one protection group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) group: GroupIndex,
    pub(crate) copy: u32,
}

/// A segment's reply to a writer, which reports how far its log reaches.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reached {
    pub(crate) from: Place,
    pub(crate) epochs: WriterEpochs,
    /// The node's boot count: a segment may have fewer records after a restart.
    pub(crate) boot: u64,
    pub(crate) result: Result<Lsn, Refusal>,
}

/// A segment's reply to a peer's gossip request for missing log records.
#[derive(Debug, Clone)]
pub(crate) struct Followers {
    pub(crate) history: Option<CutHistory>,
    pub(crate) records: Vec<Record>,
    pub(crate) complete: Complete,
    /// The peer's base LSN and pages, if the requester lacks records that were coalesced into them.
    pub(crate) pages: Option<(Lsn, Pages)>,
}

/// A request for a page as of a volume snapshot (read view).
#[derive(Debug, Clone, Copy)]
pub(crate) struct Read {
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
pub(crate) enum Page {
    Value(Bytes),
    /// The segment lacks log records that the read needs.
    Behind,
    /// The page version that the snapshot needs is gone, because later records were coalesced into the page.
    TooOld,
    /// A recovery has truncated records that the read view includes.
    Overruled,
}

#[derive(Debug, Clone)]
pub(crate) enum Body {
    Append {
        to: Place,
        message: Append,
        read_point: Lsn,
    },
    Adopt {
        to: Place,
        message: Adopt,
    },
    Reached(Reached),
    Seal {
        to: Place,
        epochs: WriterEpochs,
    },
    Sealed {
        from: Place,
        epochs: WriterEpochs,
        result: Result<Sealed, Refusal>,
    },
    Pull {
        to: Place,
        asker: Place,
        boot: u64,
        pull: Pull,
        wants_pages: bool,
    },
    Pulled {
        to: Place,
        boot: u64,
        followers: Followers,
    },
    Poll {
        to: Place,
        view: u64,
    },
    Polled {
        from: Place,
        view: u64,
        sealed: Sealed,
    },
    Read {
        to: Place,
        read: Read,
    },
    ReadPage {
        read: Read,
        page: Page,
    },
}
