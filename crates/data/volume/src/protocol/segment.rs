//! The state machine of one segment: its gapless log, its promised epoch, and which requests it accepts. Pure.
//!
//! The state machine works on record headers; the records are in the store. Its driver persists what `ChangesToPersist` lists, and responds
//! only once the store has synced everything queued before.
//!
//! Invariants
//! - `promised` and the truncation history's epoch never fall; a record is accepted only from the writer whose history is
//!   adopted.
//! - The segment holds no record that a known log truncation has invalidated.
//! - `scl` is the end of the unbroken chain of previous LSNs that begins at `base`.
//! - `base` is at or below the durable LSN (VDL) that a writer announced, so coalesced records are never truncated.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::messages::{
    AdoptTruncationsMessage, AnnouncedDurablePoint, AppendMessage, GossipPullMessage,
    SealedSegmentReport, SegmentRejection, WriterRequestEpochs,
};
use super::{Lsn, MembershipEpoch, RedoRecordHeader, TruncationHistory, VolumeEpoch};

/// A segment's persistent state, besides its records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentProtocolState {
    /// The highest writer epoch promised. The segment rejects records of lower epochs.
    pub promised: VolumeEpoch,
    /// The log truncations that past recoveries of the volume decided, as far as this segment has adopted them.
    pub history: TruncationHistory,
    /// Requests with an older membership epoch are rejected.
    pub membership: MembershipEpoch,
    /// The last durable LSN (VDL) and last durable record of the group that a writer announced, as of the last write of this
    /// state.
    pub complete: AnnouncedDurablePoint,
}

/// The changes that a segment must persist before it responds to a request.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ChangesToPersist {
    /// Whether the segment's persistent state (`SegmentStateMachine::state`) has changed, and must be stored.
    pub state: bool,
    /// Log truncations to apply. For each pair, drop the stored records above the LSN whose epoch is lower. A later recovery may
    /// make some valid again.
    pub discard: Vec<(Lsn, VolumeEpoch)>,
    /// The log records that the segment must store, as indices into the message that brought them.
    pub records: Vec<usize>,
}

/// The protocol state machine of one segment, which is one copy of a protection group.
#[derive(Debug, Clone)]
pub struct SegmentStateMachine {
    state: SegmentProtocolState,
    base: Lsn,
    held: BTreeMap<Lsn, RedoRecordHeader>,
    /// The records received after a gap, keyed by their predecessor's LSN.
    beyond: BTreeMap<Lsn, Lsn>,
    scl: Lsn,
    /// The highest LSN that the protection group's log is known to contain.
    tail: Lsn,
}

impl SegmentStateMachine {
    /// Restores a segment from its persisted state, the LSN `base` up to which its pages are current, and its record headers.
    /// Ignores headers that are below `base` or truncated, since the store may not have dropped them yet.
    #[must_use]
    pub fn restore(
        state: SegmentProtocolState,
        base: Lsn,
        headers: impl IntoIterator<Item = RedoRecordHeader>,
    ) -> SegmentStateMachine {
        let mut segment = SegmentStateMachine {
            tail: state.complete.tail,
            state,
            base,
            held: BTreeMap::new(),
            beyond: BTreeMap::new(),
            scl: base,
        };
        for header in headers {
            segment.take(header);
        }
        segment
    }

    /// The state that must be persisted.
    #[must_use]
    pub fn state(&self) -> &SegmentProtocolState {
        &self.state
    }

    /// The segment complete LSN (SCL): the end of the segment's gapless log.
    #[must_use]
    pub fn scl(&self) -> Lsn {
        self.scl
    }

    /// The latest durable LSN (VDL) that the writer has announced, with the group's last record at or below it.
    #[must_use]
    pub fn complete(&self) -> AnnouncedDurablePoint {
        self.state.complete
    }

    /// Whether this segment knows that it is missing log records.
    #[must_use]
    pub fn lacks_records(&self) -> bool {
        self.scl < self.tail || !self.beyond.is_empty()
    }

    /// Whether this segment can serve pages as of its group's record `need`. Reads must use `need`, not the volume's VDL: a
    /// segment that missed the last recovery may hold truncated records between the two.
    #[must_use]
    pub fn reaches(&self, need: Lsn) -> bool {
        self.scl >= need
    }

    /// Accepts log records from the volume's writer.
    ///
    /// # Errors
    /// When the sender is not the writer whose log truncations the segment has adopted, or has an older membership epoch.
    pub fn append(
        &mut self,
        message: &AppendMessage,
    ) -> Result<ChangesToPersist, SegmentRejection> {
        self.listen(message.epochs)?;
        if self.state.history.epoch() != message.epochs.epoch {
            return Err(SegmentRejection::NotAdopted);
        }
        let mut stored = self.agree(message.epochs);
        for (index, record) in message.records.iter().enumerate() {
            if self.take(record.header) {
                stored.records.push(index);
            }
        }
        self.learn(message.complete);
        Ok(stored)
    }

    /// Promises to reject lower epochs, and reports the segment's records and state.
    ///
    /// # Errors
    /// When the segment has promised a higher epoch, or the sender has an older membership epoch.
    pub fn seal(
        &mut self,
        epochs: WriterRequestEpochs,
    ) -> Result<(SealedSegmentReport, ChangesToPersist), SegmentRejection> {
        self.listen(epochs)?;
        let stored = self.agree(epochs);
        Ok((self.has(), stored))
    }

    /// Reports the segment's records and state as `seal` does, but without fencing older writers.
    ///
    /// # Errors
    /// When the requester has an older membership epoch.
    pub fn survey(
        &self,
        membership: MembershipEpoch,
    ) -> Result<SealedSegmentReport, SegmentRejection> {
        if membership < self.state.membership {
            return Err(SegmentRejection::Membership(self.state.membership));
        }
        Ok(self.has())
    }

    fn has(&self) -> SealedSegmentReport {
        let complete = self.state.complete;
        let above = (
            std::ops::Bound::Excluded(complete.vdl),
            std::ops::Bound::Unbounded,
        );
        SealedSegmentReport {
            scl: self.scl,
            history: self.state.history.clone(),
            complete,
            headers: self.held.range(above).map(|(_, header)| *header).collect(),
        }
    }

    /// Adopts a new writer's history of log truncations, and drops the records that it voids.
    ///
    /// # Errors
    /// As `append`.
    pub fn adopt(
        &mut self,
        message: &AdoptTruncationsMessage,
    ) -> Result<ChangesToPersist, SegmentRejection> {
        self.listen(message.epochs)?;
        let mut stored = self.agree(message.epochs);
        self.take_over(&message.history, &mut stored);
        self.tail = self.tail.max(message.tail);
        Ok(stored)
    }

    /// The LSN up to which records may be coalesced into pages: the last durable record of the gapless chain at or below
    /// `read_point`.
    #[must_use]
    pub fn coalescible(&self, read_point: Lsn) -> Lsn {
        let up_to = read_point.min(self.state.complete.vdl).min(self.scl);
        let last = self.held.range(..=up_to).next_back();
        last.map_or(self.base, |(lsn, _)| *lsn)
    }

    /// The protection group's last record at or below the durable LSN `lsn`; none if this segment cannot tell.
    #[must_use]
    pub fn tail_at(&self, lsn: Lsn) -> Option<Lsn> {
        if lsn > self.state.complete.vdl || self.scl < self.state.complete.tail {
            return None;
        }
        let last = self.held.range(..=lsn).next_back();
        let last = last.map(|(lsn, _)| *lsn);
        last.or((self.base <= lsn).then_some(self.base))
    }

    /// The LSN up to which records are coalesced into pages.
    #[must_use]
    pub fn base(&self) -> Lsn {
        self.base
    }

    /// The gossip request for the records that this segment lacks.
    #[must_use]
    pub fn pull(&self) -> GossipPullMessage {
        GossipPullMessage {
            history: self.state.history.epoch(),
            scl: self.scl,
        }
    }

    /// The history of log truncations, if the requesting peer's is older.
    #[must_use]
    pub fn history_for(&self, pull: GossipPullMessage) -> Option<TruncationHistory> {
        let history = &self.state.history;
        (history.epoch() > pull.history).then(|| history.clone())
    }

    /// Applies a peer's gossip reply: first a newer truncation history, then the records that it does not void. `reached` is the
    /// durable point that the peer knows. The request must date from after this segment's last restart: the peer omits what the
    /// requester had, which a restart may have lost.
    pub fn pulled<'a>(
        &mut self,
        history: Option<&TruncationHistory>,
        headers: impl IntoIterator<Item = &'a RedoRecordHeader>,
        reached: AnnouncedDurablePoint,
    ) -> ChangesToPersist {
        let mut stored = ChangesToPersist::default();
        if let Some(history) = history {
            self.take_over(history, &mut stored);
        }
        for (index, header) in headers.into_iter().enumerate() {
            let is_known = header.epoch <= self.state.history.epoch();
            if is_known && self.take(*header) {
                stored.records.push(index);
            }
        }
        self.learn(reached);
        stored
    }

    /// Records that the pages include everything up to `base`, and drops the headers at or below it. Copying a peer's pages may
    /// raise it above this segment's gapless log. Store the state with the pages: a segment that restarts with a base above its
    /// known VDL cannot report the records between.
    pub fn rebase(&mut self, base: Lsn) {
        self.base = self.base.max(base);
        self.held = self.held.split_off(&self.base.next());
        if self.scl < self.base {
            self.scl = self.base;
        }
        self.relink();
    }

    /// Drops the records above `intact`, the last intact LSN, after corruption was found.
    pub fn forget_above(&mut self, intact: Lsn) {
        self.held.split_off(&intact.next());
        self.relink();
    }

    fn listen(&self, epochs: WriterRequestEpochs) -> Result<(), SegmentRejection> {
        if epochs.epoch < self.state.promised {
            return Err(SegmentRejection::Epoch(self.state.promised));
        }
        if epochs.membership < self.state.membership {
            return Err(SegmentRejection::Membership(self.state.membership));
        }
        Ok(())
    }

    fn agree(&mut self, epochs: WriterRequestEpochs) -> ChangesToPersist {
        let changed =
            epochs.epoch > self.state.promised || epochs.membership > self.state.membership;
        self.state.promised = epochs.epoch;
        self.state.membership = epochs.membership;
        ChangesToPersist {
            state: changed,
            ..ChangesToPersist::default()
        }
    }

    fn take_over(&mut self, history: &TruncationHistory, stored: &mut ChangesToPersist) {
        let own = self.state.history.epoch();
        if history.epoch() <= own {
            return;
        }
        assert!(
            history.last().is_none_or(|cut| cut.at >= self.base),
            "what is coalesced was complete, and no recovery cuts it off"
        );
        self.state.history = history.clone();
        self.state.promised = self.state.promised.max(history.epoch());
        stored.state = true;
        let before = self.held.len();
        self.held.retain(|_, header| !history.is_void(header));
        if self.held.len() < before {
            let new = history.cuts().iter().filter(|cut| cut.epoch > own);
            stored.discard.extend(new.map(|cut| (cut.at, cut.epoch)));
            self.relink();
        }
        // Recompute the known end of the protection group's log. The newly adopted truncations may have removed records that the
        // segment had heard of.
        let last = self.held.keys().next_back().copied();
        self.tail = self.state.complete.tail.max(last.unwrap_or_default());
    }

    fn learn(&mut self, complete: AnnouncedDurablePoint) {
        if complete.vdl > self.state.complete.vdl {
            self.state.complete = complete;
        }
        self.tail = self.tail.max(complete.tail);
    }

    /// Adds a log record's header to the segment. False if the record is a duplicate, was truncated by a recovery, or is otherwise
    /// not needed.
    fn take(&mut self, header: RedoRecordHeader) -> bool {
        let is_new = header.lsn > self.base && !self.held.contains_key(&header.lsn);
        if !is_new || self.state.history.is_void(&header) {
            return false;
        }
        self.hold(header);
        true
    }

    fn hold(&mut self, header: RedoRecordHeader) {
        self.held.insert(header.lsn, header);
        self.tail = self.tail.max(header.lsn);
        if header.lsn > self.scl {
            self.beyond.insert(header.previous, header.lsn);
            self.advance();
        }
    }

    fn advance(&mut self) {
        while let Some(next) = self.beyond.remove(&self.scl) {
            self.scl = next;
        }
    }

    /// Follows the records' back-links to recompute the end of the segment's gapless log.
    fn relink(&mut self) {
        self.scl = self.base;
        self.beyond = self
            .held
            .values()
            .map(|header| (header.previous, header.lsn))
            .collect();
        self.advance();
        let scl = self.scl;
        self.beyond.retain(|_, lsn| *lsn > scl);
    }
}

#[cfg(test)]
mod tests {
    use super::super::LogTruncation;
    use super::*;

    fn history(cuts: &[(u64, u64, u64)]) -> TruncationHistory {
        let cut = |(epoch, at, start): &(u64, u64, u64)| LogTruncation {
            epoch: VolumeEpoch(*epoch),
            at: Lsn(*at),
            start: Lsn(*start),
        };
        cuts.iter()
            .fold(TruncationHistory::default(), |history, of| {
                history.with(cut(of))
            })
    }

    fn header(lsn: u64, previous: u64, epoch: u64) -> RedoRecordHeader {
        RedoRecordHeader {
            lsn: Lsn(lsn),
            previous: Lsn(previous),
            epoch: VolumeEpoch(epoch),
            consistency_point: true,
        }
    }

    fn state(history: TruncationHistory) -> SegmentProtocolState {
        SegmentProtocolState {
            promised: history.epoch(),
            history,
            ..SegmentProtocolState::default()
        }
    }

    #[test]
    fn a_history_of_a_peer_ends_the_search_for_what_it_made_void() {
        let first = state(history(&[(1, 0, 1)]));
        let mut segment =
            SegmentStateMachine::restore(first, Lsn(0), [header(1, 0, 1), header(3, 2, 1)]);
        assert!(segment.lacks_records());
        let second = history(&[(1, 0, 1), (2, 1, 100)]);
        let stored = segment.pulled(Some(&second), [], AnnouncedDurablePoint::default());
        assert_eq!(stored.discard, [(Lsn(1), VolumeEpoch(2))]);
        assert_eq!(segment.scl(), Lsn(1));
        assert!(!segment.lacks_records());
    }

    #[test]
    fn a_store_that_is_behind_with_dropping_brings_nothing_back() {
        let second = state(history(&[(1, 0, 1), (2, 2, 100)]));
        let left = [header(1, 0, 1), header(2, 1, 1), header(3, 2, 1)];
        let segment = SegmentStateMachine::restore(second, Lsn(1), left);
        assert_eq!(segment.scl(), Lsn(2));
        assert_eq!(segment.coalescible(Lsn(9)), Lsn(1));
        assert!(!segment.lacks_records());
    }
}
