//! The protocol of a volume: pure state machines and the nouns they share.
//!
//! `segment` is one copy of a protection group, `opening` and `writer` are a volume's only writer, before and after its recovery.
//! I/O drivers carry the messages and store what is to be stored; they decide nothing.
//!
//! Must not know sockets, files, clocks, PostgreSQL.

mod compressed;
mod history;
mod ids;
mod messages;
mod opening;
mod page_holder;
mod quorum;
mod record;
mod segment;
mod sizes;
mod writer;

pub use compressed::Compressed;
pub use history::{Cut, CutHistory};
pub use ids::{GroupIndex, Lsn, MembershipEpoch, PageId, SegmentId, VolumeEpoch, VolumeId};
pub use messages::{Adopt, Append, Complete, Pull, Refusal, Sealed, WriterEpochs};
pub use opening::{Found, Opening, Wanted, find};
pub use page_holder::{PagesDuty, PagesState, Sibling, decide_pages};
pub use quorum::{COPIES, Membership, READ_QUORUM, WRITE_QUORUM};
pub use record::{Change, Record, RecordHeader, Span};
pub(crate) use record::{get_spans, put_spans, without_zeros};
pub use segment::{Segment, SegmentState, Stored};
pub use sizes::{EVEN_GROUPS, GroupSizes};
pub use writer::{LSN_ALLOCATION_LIMIT, NoLsn, RecoveredGroup, Writer};
