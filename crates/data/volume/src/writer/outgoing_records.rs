//! From writes to records, and when each node gets them.
//!
//! - Writes of one page between two syncs become one record. For example, a file that grows changes its metadata with every block.
//! - A sync sends records only to the quickest nodes that make a write quorum. The others get them in larger batches, or as
//!   soon as the quorum is late.
//!
//! Invariant: no record is a consistency point while a buffered page change is not yet logged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::page_cache::WriterPageCache;
use crate::page_device::{ConsistencyPointFlag, PageIoError, PageWrite, PageWriteContent};
use crate::protocol::{
    GroupIndex, Lsn, PageChange, PageId, RedoRecord, VolumeId, WriterStateMachine,
};
use crate::segment_layout::{SegmentNodeAddress, VolumeSegmentLayout};
use crate::writer::fast_path::{CommitFastPathConnection, InFlightFastAppend};
use crate::writer::page_delta;
use crate::writer::resend_buffer::GroupResendBuffer;

/// Once this many record bytes are pending, they are sent to all nodes without waiting for a sync.
const FLUSH_BYTES: usize = 256 << 10;
/// Maximum pages whose changes are buffered before they become log records.
const DEFERRED_PAGES_MAX: usize = 64;
/// Maximum bytes of records that await a write quorum. Beyond it, further writes block.
const WAITING_BYTES_MAX: usize = 256 << 20;
/// A placeholder LSN that pins a changed page in the cache until its change has a log record.
const UNRECORDED: Lsn = Lsn(u64::MAX);

/// The mutable state of a volume's writer: its buffered log records, and the tasks that send them to segments.
pub(super) struct WriterSendState {
    pub(super) volume: VolumeId,
    pub(super) core: WriterStateMachine,
    /// The buffered log records of each protection group. Only groups in which some copy lacks records have an entry.
    pub(super) logs: BTreeMap<GroupIndex, GroupResendBuffer>,
    pub(super) senders: BTreeMap<GroupIndex, BTreeMap<SegmentNodeAddress, RecordSenderHandle>>,
    pub(super) cache: WriterPageCache,
    /// The error that made the volume permanently unwritable, if any.
    pub(super) ended: Option<PageIoError>,
    pub(super) compresses: bool,
    /// The total payload size of all log records that this writer has produced.
    pub(super) payload_bytes: u64,
    unflushed_bytes: usize,
    /// Pages changed in the cache but not yet logged, each with its last logged image, if known.
    deferred: BTreeMap<PageId, Option<Bytes>>,
    /// Whether the last batch of writes ended at a consistency point.
    point: ConsistencyPointFlag,
    /// The highest LSN that a sync has waited for.
    pub(super) awaited: Lsn,
    zeros: Bytes,
}

/// The handle of the task that sends one protection group's log records to one storage node.
pub(super) struct RecordSenderHandle {
    pub(super) copies: Vec<u32>,
    pub(super) wakeup: Arc<Notify>,
    pub(super) task: AbortHandle,
    /// The LSN up to which records must be sent to this node without delay.
    pub(super) due: Lsn,
    /// The LSN up to which records were sent, by this task or by the commit fast path.
    pub(super) sent: Lsn,
    pub(super) lane: CommitFastPathConnection,
    /// The moving average of the append RPCs' latency to this node.
    pub(super) latency: Duration,
}

impl RecordSenderHandle {
    fn send_up_to(&mut self, last: Lsn) {
        if self.due < last {
            self.due = last;
            if self.sent < last {
                self.wakeup.notify_one();
            }
        }
    }
}

impl WriterSendState {
    pub(super) fn new(
        core: WriterStateMachine,
        layout: &VolumeSegmentLayout,
        cached_pages_max: usize,
    ) -> WriterSendState {
        WriterSendState {
            volume: layout.volume.clone(),
            core,
            logs: BTreeMap::new(),
            senders: BTreeMap::new(),
            cache: WriterPageCache::new(cached_pages_max),
            ended: None,
            compresses: layout.compresses(),
            payload_bytes: 0,
            unflushed_bytes: 0,
            deferred: BTreeMap::new(),
            point: ConsistencyPointFlag::Consistent,
            awaited: Lsn(0),
            zeros: Bytes::from(vec![0; layout.page_bytes as usize]),
        }
    }

    pub(super) fn has_space_for(&self, writes: usize) -> bool {
        let waiting_bytes: usize = self.logs.values().map(GroupResendBuffer::bytes).sum();
        // Reserve two more LSNs, for the records that may mark a consistency point before and after the writes.
        self.core.space() >= self.deferred.len() + writes + 2 && waiting_bytes < WAITING_BYTES_MAX
    }

    /// Applies an atomic batch of writes, whose partly written pages must be cached. Any consistency point from the returned LSN
    /// on covers it.
    pub(super) fn write(&mut self, writes: Vec<PageWrite>, point: ConsistencyPointFlag) -> Lsn {
        if point == ConsistencyPointFlag::Inside && self.point == ConsistencyPointFlag::Consistent {
            self.record_deferred();
        }
        let was_inside = std::mem::replace(&mut self.point, point) == ConsistencyPointFlag::Inside;
        for write in writes {
            self.change(write);
        }
        let lsn = if self.deferred.is_empty() {
            self.core.last()
        } else {
            self.core.next()
        };
        if was_inside && point == ConsistencyPointFlag::Consistent && self.awaited > self.core.vdl()
        {
            // Log the buffered changes at once: a sync may be waiting for this consistency point.
            self.record_deferred();
            for (group, place, _) in self.quickest_quorums() {
                self.wake_sender(group, &place);
            }
        } else if self.deferred.len() >= DEFERRED_PAGES_MAX {
            self.record_deferred();
        }
        if self.unflushed_bytes >= FLUSH_BYTES {
            self.flush();
        }
        self.cache.trim(self.core.vdl());
        lsn
    }

    fn change(&mut self, write: PageWrite) {
        let before = self.cache.get(write.page);
        let after = match write.content {
            PageWriteContent::Discard => self.zeros.clone(),
            PageWriteContent::Bytes { data, .. } if data.len() == self.zeros.len() => data,
            PageWriteContent::Bytes { offset, data } => {
                let mut page = BytesMut::from(before.as_deref().expect("the page was fetched"));
                page[offset..offset + data.len()].copy_from_slice(&data);
                page.freeze()
            }
        };
        if before.as_ref() != Some(&after) {
            self.deferred.entry(write.page).or_insert(before);
            self.cache.written(write.page, after, UNRECORDED);
        }
    }

    /// Turns each page's buffered changes into one log record. The last record is a consistency point if the last write batch
    /// ended at one.
    fn record_deferred(&mut self) {
        let is_point = self.point == ConsistencyPointFlag::Consistent;
        if is_point && self.deferred.is_empty() && self.core.open().is_some() {
            self.append(PageId(0), PageChange::Mark, is_point);
        }
        while let Some((page, before)) = self.deferred.pop_first() {
            let after = self
                .cache
                .get(page)
                .expect("a deferred page stays in the cache");
            let change = match before {
                Some(before) => page_delta::between(&before, &after).unwrap_or(PageChange::Mark),
                None => page_delta::image(&after),
            };
            let lsn = self.append(page, change, is_point && self.deferred.is_empty());
            self.cache.written(page, after, lsn);
        }
    }

    fn append(&mut self, page: PageId, change: PageChange, is_point: bool) -> Lsn {
        let allocated = self.core.allocate(page, is_point);
        let (group, header) = allocated.expect("space and groups were checked before");
        let change = if self.compresses {
            change.compressed()
        } else {
            change
        };
        self.unflushed_bytes += change.payload_bytes();
        self.payload_bytes += change.payload_bytes() as u64;
        self.logs.entry(group).or_default().push(RedoRecord {
            header,
            page,
            change,
        });
        header.lsn
    }

    /// Sends all pending log records to the nodes that no commit has used recently. Recently used nodes get them with the next
    /// commit, which would otherwise have to wait for this batch.
    pub(super) fn flush_between_syncs(&mut self, within: Duration) {
        self.flush_to(|sender| !sender.lane.was_wanted(within));
    }

    /// Sends all pending log records to all nodes.
    pub(super) fn flush(&mut self) {
        self.flush_to(|_| true);
    }

    fn flush_to(&mut self, is_due: impl Fn(&RecordSenderHandle) -> bool) {
        self.record_deferred();
        self.unflushed_bytes = 0;
        for (group, log) in &self.logs {
            let senders = self
                .senders
                .get_mut(group)
                .into_iter()
                .flat_map(BTreeMap::values_mut);
            senders
                .filter(|sender| is_due(sender))
                .for_each(|sender| sender.send_up_to(log.last()));
        }
    }

    /// Sends all pending log records to a write quorum of each protection group. Returns the appends that the calling thread must
    /// send itself, and the expected latency.
    pub(super) fn flush_to_quorums(&mut self) -> (Vec<InFlightFastAppend>, Duration) {
        self.record_deferred();
        let mut trips = Vec::new();
        let mut usual = Duration::ZERO;
        for (group, place, latency) in self.quickest_quorums() {
            usual = usual.max(latency);
            match self.begin_fast_append(group, &place) {
                Some(trip) => trips.push(trip),
                None => self.wake_sender(group, &place),
            }
        }
        (trips, usual)
    }

    /// The nodes that make the quickest write quorum of each group with records to send, and their latencies.
    fn quickest_quorums(&self) -> Vec<(GroupIndex, SegmentNodeAddress, Duration)> {
        let core = &self.core;
        let mut quickest = Vec::new();
        for group in self.logs.keys() {
            let (Some(senders), Some(membership)) =
                (self.senders.get(group), core.membership(*group))
            else {
                continue;
            };
            let is_behind = |copy: &u32| core.reach_of(*group, *copy) < core.quorum_has(*group);
            let mut senders: Vec<_> = senders.iter().collect();
            senders
                .sort_by_key(|(_, sender)| (sender.copies.iter().any(is_behind), sender.latency));
            let mut requested = BTreeSet::new();
            for (place, sender) in senders {
                quickest.push((*group, place.clone(), sender.latency));
                requested.extend(&sender.copies);
                if membership.is_write_quorum(&requested) {
                    break;
                }
            }
        }
        quickest
    }

    fn wake_sender(&mut self, group: GroupIndex, place: &SegmentNodeAddress) {
        if let Some(last) = self.logs.get(&group).map(GroupResendBuffer::last)
            && let Some(sender) = self.sender(group, place)
        {
            sender.send_up_to(last);
        }
    }

    pub(super) fn sender(
        &mut self,
        group: GroupIndex,
        place: &SegmentNodeAddress,
    ) -> Option<&mut RecordSenderHandle> {
        self.senders.get_mut(&group)?.get_mut(place)
    }

    pub(super) fn note_latency(
        &mut self,
        group: GroupIndex,
        place: &SegmentNodeAddress,
        took: Duration,
    ) {
        if let Some(sender) = self.sender(group, place) {
            sender.latency = (sender.latency * 7 + took) / 8;
        }
    }

    /// Records a copy's acknowledged position (SCL). True if the volume's durable LSN advances.
    pub(super) fn reached(&mut self, group: GroupIndex, copy: u32, scl: Lsn) -> bool {
        let rises = self.core.reached(group, copy, scl);
        if let Some(log) = self.logs.get_mut(&group) {
            log.trim(self.core.all_have(group), self.core.quorum_has(group));
            if log.bytes() == 0 {
                self.logs.remove(&group);
            }
        }
        rises
    }
}
