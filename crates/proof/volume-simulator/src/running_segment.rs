//! One copy of a protection group on a running node: the real `SegmentStateMachine`, with an in-memory store of records and pages.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use quorate_volume::protocol::{
    ChangesToPersist, GossipPullMessage, Lsn, PageId, RedoRecord, RedoRecordHeader,
    SealedSegmentReport, SegmentPageSourceDecision, SegmentProtocolState, SegmentStateMachine,
    WriterRequestEpochs,
};

use crate::disk::{SegmentLogEntry, SegmentStateFromDisk};
use crate::injected_bugs::InjectedBugs;
use crate::message::{GossipReply, PageReadReply, PageReadRequest};

/// The simulated volume's page size in bytes.
pub(crate) const PAGE_BYTES: usize = 16;

/// A segment's pages, each with the LSN of its last log record.
pub(crate) type SegmentPages = BTreeMap<PageId, (Lsn, Bytes)>;

#[derive(Debug)]
pub(crate) struct RunningSegment {
    pub(crate) segment: SegmentStateMachine,
    pub(crate) base: Lsn,
    pages: SegmentPages,
    pub(crate) is_log_only: bool,
    pub(crate) records: BTreeMap<Lsn, RedoRecord>,
    pub(crate) read_point: Lsn,
    /// The segment's protocol state as the store last persisted it.
    written: SegmentProtocolState,
}

impl RunningSegment {
    pub(crate) fn start(content: SegmentStateFromDisk) -> RunningSegment {
        let headers = content.records.values().map(|record| record.header);
        RunningSegment {
            segment: SegmentStateMachine::restore(content.state.clone(), content.base, headers),
            base: content.base,
            pages: content.pages,
            is_log_only: content.is_log_only,
            records: content.records,
            read_point: Lsn(0),
            written: content.state,
        }
    }

    /// Applies to the simulated store the changes that the segment's protocol decided to persist. Returns the log entries to sync.
    pub(crate) fn store(
        &mut self,
        stored: &ChangesToPersist,
        incoming: &[RedoRecord],
        rules: InjectedBugs,
    ) -> Vec<SegmentLogEntry> {
        let mut entries = Vec::new();
        let discard = if rules.keeps_void_records {
            Vec::new()
        } else {
            stored.discard.clone()
        };
        for (at, epoch) in &discard {
            self.records
                .retain(|lsn, record| *lsn <= *at || record.header.epoch >= *epoch);
        }
        if stored.state && !rules.forgets_state {
            self.written = self.segment.state().clone();
            entries.push(SegmentLogEntry::State {
                state: self.written.clone(),
                discard,
            });
        }
        for record in stored.records.iter().filter_map(|i| incoming.get(*i)) {
            self.records.insert(record.header.lsn, record.clone());
            entries.push(SegmentLogEntry::Record(record.clone()));
        }
        entries
    }

    /// Coalesces records into pages, where no reader needs the older versions.
    pub(crate) fn coalesce(&mut self, rules: InjectedBugs) -> Option<SegmentLogEntry> {
        let base = self.segment.coalescible(self.read_point);
        if base <= self.base {
            return None;
        }
        let changed: Vec<PageId> = self.records.range(..=base).map(|(_, r)| r.page).collect();
        for page in changed {
            let (last, bytes) = self.build(page, base);
            self.pages.insert(page, (last, bytes));
        }
        Some(self.rest_on(base, rules))
    }

    /// Makes this copy log-only: drops its pages, and the records that the node's page-holding copy has coalesced.
    pub(crate) fn rely_on(
        &mut self,
        base: Lsn,
        page_holder: &SegmentProtocolState,
        rules: InjectedBugs,
    ) -> Vec<SegmentLogEntry> {
        if self.is_log_only && base <= self.base {
            return Vec::new();
        }
        let history = (!rules.relies_without_history).then_some(&page_holder.history);
        let stored = self.segment.pulled(history, [], page_holder.complete);
        let mut entries = self.store(&stored, &[], rules);
        entries.extend([self.clear_pages(rules), self.rest_on(base, rules)]);
        entries
    }

    fn clear_pages(&mut self, rules: InjectedBugs) -> SegmentLogEntry {
        (self.is_log_only, self.pages) = (true, SegmentPages::new());
        self.rest_on(self.base, rules)
    }

    fn rest_on(&mut self, base: Lsn, rules: InjectedBugs) -> SegmentLogEntry {
        self.segment.rebase(base);
        self.base = base;
        self.records = self.records.split_off(&base.next());
        if !rules.pages_without_state {
            self.written = self.segment.state().clone();
        }
        SegmentLogEntry::Pages {
            state: self.written.clone(),
            base,
            pages: (!self.is_log_only).then(|| self.pages.clone()),
        }
    }

    /// The reply that the segment would give to a recovery's `Seal` request. The segment is unchanged, and promises no new epoch.
    pub(crate) fn as_sealed(&self) -> Option<SealedSegmentReport> {
        let state = self.segment.state();
        let epochs = WriterRequestEpochs {
            epoch: state.promised,
            membership: state.membership,
        };
        let reported = self.segment.clone().seal(epochs);
        reported.ok().map(|(sealed, _)| sealed)
    }

    pub(crate) fn followers(
        &self,
        pull: GossipPullMessage,
        wants_pages: bool,
        records_max: usize,
    ) -> GossipReply {
        let above = pull.scl.max(self.base).next();
        let records = self.records.range(above..).take(records_max);
        GossipReply {
            history: self.segment.history_for(pull),
            records: records.map(|(_, record)| record.clone()).collect(),
            complete: self.segment.complete(),
            pages: (!self.is_log_only && (wants_pages || pull.scl < self.base))
                .then(|| (self.base, self.pages.clone())),
        }
    }

    pub(crate) fn pulled(
        &mut self,
        followers: GossipReply,
        duty: SegmentPageSourceDecision,
        rules: InjectedBugs,
    ) -> Vec<SegmentLogEntry> {
        let headers: Vec<RedoRecordHeader> = followers.records.iter().map(|r| r.header).collect();
        let stored = self.segment.pulled(
            followers.history.as_ref(),
            headers.iter(),
            followers.complete,
        );
        let mut entries = self.store(&stored, &followers.records, rules);
        let is_of_use = |(base, _): &(Lsn, SegmentPages)| match duty {
            SegmentPageSourceDecision::Coalesce => *base > self.segment.scl(),
            SegmentPageSourceDecision::Fetch => *base >= self.base && !rules.stays_without_pages,
            SegmentPageSourceDecision::RelyOn(_) | SegmentPageSourceDecision::Wait => false,
        };
        if let Some((base, pages)) = followers.pages.filter(is_of_use) {
            if !rules.without_page_holders {
                // A crash here may interrupt the segment's rebuild from a peer.
                entries.push(self.clear_pages(rules));
            }
            (self.is_log_only, self.pages) = (false, pages);
            entries.push(self.rest_on(base, rules));
        }
        entries
    }

    pub(crate) fn read(&self, read: &PageReadRequest, rules: InjectedBugs) -> PageReadReply {
        let of_view = RedoRecordHeader {
            lsn: read.at,
            previous: Lsn(0),
            epoch: read.epoch,
            consistency_point: true,
        };
        if !rules.shows_overruled && self.segment.state().history.is_void(&of_view) {
            return PageReadReply::Overruled;
        }
        if self.is_log_only || !self.segment.reaches(read.need) {
            return PageReadReply::Behind;
        }
        let at = if rules.reads_above_tail {
            read.at
        } else {
            read.need
        };
        if self.pages.get(&read.page).is_some_and(|(lsn, _)| *lsn > at) {
            return PageReadReply::TooOld;
        }
        PageReadReply::Value(self.build(read.page, at).1)
    }

    /// Builds a page as of the LSN `at`. Also returns the LSN of the page's last log record.
    pub(crate) fn build(&self, page: PageId, at: Lsn) -> (Lsn, Bytes) {
        let (mut last, mut bytes) = match self.pages.get(&page) {
            Some((lsn, bytes)) => (*lsn, BytesMut::from(bytes.as_ref())),
            None => (Lsn(0), BytesMut::zeroed(PAGE_BYTES)),
        };
        let above = self.base.next();
        if above <= at {
            for (lsn, record) in self.records.range(above..=at) {
                if record.page == page {
                    assert!(record.change.apply(&mut bytes), "changes lie within pages");
                    last = *lsn;
                }
            }
        }
        (last, bytes.freeze())
    }
}
