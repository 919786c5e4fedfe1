//! The protocol of a volume: pure state machines and the nouns they share.
//!
//! `segment` is one copy of a protection group, `opening` and `writer` are a volume's only writer, before and after its recovery.
//! I/O drivers carry the messages and store what is to be stored; they decide nothing.
//!
//! Must not know sockets, files, clocks, PostgreSQL.

mod group_sizes;
mod ids;
mod lz4_bytes;
mod messages;
mod page_materialization_choice;
mod quorum;
mod record;
mod recovery;
mod segment;
mod truncation_history;
mod writer_state_machine;

pub use group_sizes::{EVEN_GROUPS, ProtectionGroupPageCounts};
pub use ids::{GroupIndex, Lsn, MembershipEpoch, PageId, SegmentId, VolumeEpoch, VolumeId};
pub use lz4_bytes::Lz4Bytes;
pub use messages::{
    AdoptTruncationsMessage, AnnouncedDurablePoint, AppendMessage, GossipPullMessage,
    SealedSegmentReport, SegmentRejection, WriterRequestEpochs,
};
pub use page_materialization_choice::{
    PageStorageCandidate, SegmentPageCompleteness, SegmentPageSourceDecision, decide_pages,
};
pub use quorum::{COPIES, GroupMembership, READ_QUORUM, WRITE_QUORUM};
pub use record::{ChangedByteRange, PageChange, RedoRecord, RedoRecordHeader};
pub(crate) use record::{get_spans, put_spans, without_zeros};
pub use recovery::{SegmentRecoveryRequest, SurveyedVolumeDurableState, VolumeRecovery, find};
pub use segment::{ChangesToPersist, SegmentProtocolState, SegmentStateMachine};
pub use truncation_history::{LogTruncation, TruncationHistory};
pub use writer_state_machine::{
    LSN_ALLOCATION_LIMIT, LsnAllocationError, RecoveredProtectionGroup, WriterStateMachine,
};
