//! Network messages.

use bytes::Bytes;
use quorate_volume::protocol::{
    Adopt, Append, Complete, CutHistory, GroupIndex, Lsn, PageId, Pull, Record, Refusal, Sealed,
    Speaker, VolumeEpoch,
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

/// A copy's answer to a writer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reached {
    pub(crate) from: Place,
    pub(crate) speaker: Speaker,
    /// The node's boot count: a copy may have fewer records after a restart.
    pub(crate) boot: u64,
    pub(crate) result: Result<Lsn, Refusal>,
}

/// A copy's reply to a peer's gossip request.
#[derive(Debug, Clone)]
pub(crate) struct Followers {
    pub(crate) history: Option<CutHistory>,
    pub(crate) records: Vec<Record>,
    pub(crate) complete: Complete,
    /// The peer's base LSN and pages, if the requester lacks records that were coalesced into them.
    pub(crate) pages: Option<(Lsn, Pages)>,
}

/// A read view's request for a page.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Read {
    pub(crate) view: u64,
    pub(crate) page: PageId,
    /// The group's last record in the read view.
    pub(crate) need: Lsn,
    /// The read view's read point, and the epoch of its truncation history.
    pub(crate) at: Lsn,
    pub(crate) epoch: VolumeEpoch,
}

/// The result of a page read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Page {
    Value(Bytes),
    /// The copy lacks records that the read needs.
    Behind,
    /// The version that the read view needs has been coalesced with later records.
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
        speaker: Speaker,
    },
    Sealed {
        from: Place,
        speaker: Speaker,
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
