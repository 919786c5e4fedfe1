//! The RPCs between a volume's users and the nodes that hold its segments, and between those nodes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;

use crate::protocol::{
    AdoptTruncationsMessage, AnnouncedDurablePoint, AppendMessage, GossipPullMessage, GroupIndex,
    Lsn, MembershipEpoch, PageId, RedoRecord, SealedSegmentReport, SegmentId, SegmentRejection,
    TruncationHistory, VolumeId, WriterRequestEpochs,
};

/// The RPC that appends records: takes `AppendRequest`, and returns a `AppendAck` for each named copy.
pub(crate) const APPEND: &str = "volume/append";
/// The RPC that fences off writers of lower epochs: takes `SealRequest`, and returns `SealedSegmentReport`.
pub(crate) const SEAL: &str = "volume/seal";
/// The RPC that asks whether a segment may have restarted on a rolled-back disk: `SegmentId` to `bool`. Older releases refuse it.
pub(crate) const IS_UNVERIFIED: &str = "volume/is-unverified";
/// The RPC that reports a segment's records and state without fencing: takes `SegmentReportRequest`, and returns `SealedSegmentReport`.
pub(crate) const SURVEY: &str = "volume/survey";
/// The RPC that gives a segment a new writer's history of log truncations: takes `AdoptTruncationsRequest`, and returns the SCL.
pub(crate) const ADOPT: &str = "volume/adopt";
/// Reads pages: `PageReadRequest` to `PageReadResponse`.
pub(crate) const READ: &str = "volume/read";
/// The gossip RPC by which a segment pulls missing records from a peer: takes `RecordPullRequest`, and returns `RecordPullResponse`.
pub(crate) const PULL: &str = "volume/pull";
/// The RPC that copies pages to a segment being rebuilt: takes `PageCopyRequest`, and returns `PageCopyResponse`.
pub(crate) const COPY: &str = "volume/copy";
/// The RPC that lists a segment's pages: takes `PageListRequest`, and returns `PageListResponse`.
pub(crate) const LIST: &str = "volume/list";
/// The RPC that lists a segment's pages, and those that changed after an LSN: `(PageListRequest, Lsn)` to `ChangedPagesResponse`. Older
/// releases refuse it.
pub(crate) const LIST_CHANGES: &str = "volume/list-changes";
/// The RPC that retains page versions for a read view: takes `PinLsnRequest`.
pub(crate) const HOLD: &str = "volume/hold";
/// Reports a segment's status: `SegmentId` to `SegmentStatus`.
pub(crate) const STATUS: &str = "volume/status";
/// The RPC that finds a protection group's last record at or below an LSN: `LastRecordRequest` to an LSN, if it is still known.
pub(crate) const TAIL: &str = "volume/tail";
/// The RPC that lists when each durable LSN (VDL) above an LSN was announced: `LsnTimestampsRequest` to `LsnTimestamp`s, ascending.
pub(crate) const TIMES: &str = "volume/times";

/// A request to append log records to a protection group's copies on one node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AppendRequest {
    pub(crate) volume: VolumeId,
    pub(crate) group: GroupIndex,
    pub(crate) copies: Vec<u32>,
    pub(crate) append: AppendMessage,
}

impl AppendRequest {
    /// The payload bytes of the request's records, multiplied by the number of copies that receive them.
    pub(crate) fn payload_bytes(&self) -> u64 {
        let records = self.append.records.iter();
        records
            .map(|record| (record.change.payload_bytes() * self.copies.len()) as u64)
            .sum()
    }
}

/// A segment's response to being sealed against older epochs.
pub(crate) type SealResponse = Result<SealedSegmentReport, SegmentRpcError>;

/// The end of a copy's gapless log on disk (its SCL), or why it rejected the append.
pub(crate) type AppendAck = Result<Lsn, SegmentRpcError>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SealRequest {
    pub(crate) segment: SegmentId,
    pub(crate) epochs: WriterRequestEpochs,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SegmentReportRequest {
    pub(crate) segment: SegmentId,
    /// The version of the protection group's set of copies that the RPC's sender knows.
    pub(crate) membership: MembershipEpoch,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AdoptTruncationsRequest {
    pub(crate) segment: SegmentId,
    pub(crate) adopt: AdoptTruncationsMessage,
}

/// A request for pages as of an LSN. The segment must have reached that LSN, which is a record of its group.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PageReadRequest {
    pub(crate) segment: SegmentId,
    pub(crate) pages: Vec<PageId>,
    pub(crate) at: Lsn,
}

/// The pages in request order, each without its trailing zeros.
pub(crate) type PageReadResponse = Result<Vec<Bytes>, SegmentRpcError>;

/// A request to list the possibly non-zero pages from `from` on, as of an LSN. The segment must have reached that LSN, which is a
/// record of its group.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PageListRequest {
    pub(crate) segment: SegmentId,
    pub(crate) from: PageId,
    pub(crate) at: Lsn,
}

/// One batch of a segment's page ids, ascending.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageIdListingResponse {
    /// Contiguous page ranges, each as its first page and its length.
    pub runs: Vec<(PageId, u64)>,
    /// The page at which the listing resumes; none at the end.
    pub next: Option<PageId>,
}

/// The response to a request to list a segment's page ids.
pub(crate) type PageListResponse = Result<PageIdListingResponse, SegmentRpcError>;

/// A response that lists a segment's pages, and the ranges among them that may have changed.
pub(crate) type ChangedPagesResponse =
    Result<(PageIdListingResponse, Vec<(PageId, u64)>), SegmentRpcError>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RecordPullRequest {
    pub(crate) segment: SegmentId,
    pub(crate) pull: GossipPullMessage,
}

/// A peer segment's records after the end of the requester's gapless log (its SCL).
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PulledRecords {
    /// The peer's history of log truncations, if the requester's is older.
    pub(crate) history: Option<TruncationHistory>,
    /// One size-limited batch of log records, in LSN order.
    pub(crate) records: Vec<RedoRecord>,
    /// Whether the peer has already coalesced the requested records into pages. The requester must then copy pages instead.
    pub(crate) coalesced: bool,
    pub(crate) complete: AnnouncedDurablePoint,
}

/// The response to a segment's request for the log records that it is missing.
pub(crate) type RecordPullResponse = Result<PulledRecords, SegmentRpcError>;

/// A request to copy a peer's stored pages from `from` on. The peer pauses coalescing for a while.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PageCopyRequest {
    pub(crate) segment: SegmentId,
    pub(crate) from: PageId,
}

/// One batch of pages that a peer sends to a segment being rebuilt.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CopiedPages {
    pub(crate) pages: Vec<(PageId, Lsn, Bytes)>,
    /// The page at which the copy resumes; none at the end.
    pub(crate) next: Option<PageId>,
    /// The LSN up to which the log is applied to these pages.
    pub(crate) base: Lsn,
    pub(crate) complete: AnnouncedDurablePoint,
}

pub(crate) type PageCopyResponse = Result<CopiedPages, SegmentRpcError>;

/// The data that segments retain while a reader pins an LSN.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PinRetentionScope {
    /// Retains the page versions as of the pinned LSN.
    Pages,
    /// Segments retain the page versions at the pinned LSN. They also retain the log records above it, and do not coalesce those
    /// into pages.
    Records,
}

/// A request to retain the page versions at `at` for a read view. It expires unless it is renewed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PinLsnRequest {
    pub(crate) volume: VolumeId,
    pub(crate) view: u64,
    /// The LSN whose page versions must be retained; none releases them.
    pub(crate) at: Option<Lsn>,
    /// Whether only page versions are retained, or later log records too.
    pub(crate) keeps: PinRetentionScope,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LastRecordRequest {
    pub(crate) segment: SegmentId,
    pub(crate) lsn: Lsn,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LsnTimestampsRequest {
    pub(crate) segment: SegmentId,
    pub(crate) above: Lsn,
}

/// An LSN, and a timestamp at which the log was complete up to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LsnTimestamp {
    /// A volume durable LSN (VDL).
    pub lsn: Lsn,
    /// When the LSN was durable, by the clock of the node that recorded it.
    pub at: UnixMillis,
}

/// A segment's progress, size and health.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentStatus {
    /// Bytes of the segment's pages, excluding those that a clone shares with its source segment.
    pub page_bytes: u64,
    /// The segment complete LSN: the end of the segment's gapless chain of records.
    pub scl: Lsn,
    /// The newest version of its protection group's set of copies that the segment knows.
    pub membership: MembershipEpoch,
    /// The volume durable LSN (VDL) that the segment last learned, and the LSN of its protection group's last record at or below
    /// that.
    pub complete: AnnouncedDurablePoint,
    /// The LSN up to which the segment's records are applied to its pages.
    pub coalesced: Lsn,
    /// Whether the segment knows that it is missing log records.
    pub lacks_records: bool,
    /// Bytes of records and pages on disk.
    pub bytes: u64,
    /// Pages copied from a peer so far, while the segment is being rebuilt.
    pub pages_copied: Option<u64>,
    /// A description of the segment's failure; none while it is healthy.
    pub trouble: Option<String>,
}

/// Why a volume segment could not carry out an RPC request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SegmentRpcError {
    /// The protocol rejects the request, as for a stale epoch.
    #[error(transparent)]
    Refused(#[from] SegmentRejection),
    /// The requested segment is not on the node that received the request.
    #[error("the segment is not here")]
    Elsewhere,
    /// The segment has not yet received all records that the read needs.
    #[error("the segment is complete only up to {0}")]
    Behind(Lsn),
    /// The segment no longer keeps page versions as old as the requested LSN.
    #[error("versions that old are not kept")]
    TooOld,
    /// The segment's disk failed, or its stored data is corrupt.
    #[error("{0}")]
    Disk(String),
}
