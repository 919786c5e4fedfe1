//! A simulated session of a volume's `WriterStateMachine`. It generates atomic groups of page changes, sends their log records
//! until a write quorum has them, and handles the segments' replies.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use quorate_volume::protocol::{
    AdoptTruncationsMessage, AppendMessage, ChangedByteRange, GroupIndex, Lsn, MembershipEpoch,
    PageChange, PageId, RedoRecord, SegmentRejection, VolumeEpoch, WriterStateMachine,
};

use crate::checks::InvariantViolation;
use crate::message::{MessageBody, SegmentAddress, SegmentProgressReply};
use crate::shared_state::SimulationState;

/// The most records that a writer may have in flight.
const WAITING_MAX: usize = 80;
/// The most records in one retransmitted message.
const RESENT_MAX: usize = 12;
/// The number of atomic writes that a writer makes after the faults have ended.
const QUIET_UNITS: u32 = 3;
/// The most copies of a group that may reject a writer's requests before it considers itself fenced.
const REFUSALS_MAX: usize = 2;

#[derive(Debug)]
pub(crate) struct WriterSession {
    pub(crate) writer: WriterStateMachine,
    pub(crate) is_fenced: bool,
    /// The log records that the writer may have to resend to segments, by protection group.
    buffer: BTreeMap<GroupIndex, VecDeque<RedoRecord>>,
    /// Whether the writer buffers records until every segment has them. Otherwise it drops them once they are durable, and lagging
    /// segments need gossip.
    keeps: bool,
    /// For each segment, the LSN up to which it was sent records, and the time of the last message to it.
    sent: BTreeMap<SegmentAddress, (Lsn, u64)>,
    boots: BTreeMap<SegmentAddress, u64>,
    refused: BTreeSet<SegmentAddress>,
    quiet_units: u32,
    /// For the injected bug of acknowledging at three copies: the records that three copies of their group do not have yet.
    early: VecDeque<(Lsn, GroupIndex, bool)>,
    early_reached: BTreeMap<SegmentAddress, Lsn>,
}

impl WriterSession {
    pub(crate) fn begin(writer: WriterStateMachine, keeps: bool) -> WriterSession {
        WriterSession {
            writer,
            is_fenced: false,
            buffer: BTreeMap::new(),
            keeps,
            sent: BTreeMap::new(),
            boots: BTreeMap::new(),
            refused: BTreeSet::new(),
            quiet_units: 0,
            early: VecDeque::new(),
            early_reached: BTreeMap::new(),
        }
    }

    pub(crate) fn epoch(&self) -> VolumeEpoch {
        self.writer.epoch()
    }

    /// Whether this writer has made all writes planned for the time after the injected faults, and all its writes are durable.
    pub(crate) fn is_done(&self) -> bool {
        self.quiet_units >= QUIET_UNITS && self.writer.vdl() == self.writer.last()
    }

    /// Describes the writer's state, to debug a stuck simulation.
    pub(crate) fn describe(&self) -> String {
        let writer = &self.writer;
        let reach = |group, copy| format!(" {copy}: {}", writer.reach_of(group, copy));
        let group = |group| {
            let copies = writer.membership(group).into_iter();
            let copies = copies.flat_map(|membership| membership.copies());
            let reaches: String = copies.map(|copy| reach(group, copy)).collect();
            format!("group {group}{reaches}; ")
        };
        let groups: String = writer.groups().map(group).collect();
        format!(
            "epoch {}: VDL {} VCL {} last {}, {groups}",
            writer.epoch(),
            writer.vdl(),
            writer.vcl(),
            writer.last()
        )
    }

    pub(crate) fn tick(&mut self, stage: &mut SimulationState) {
        if stage.is_quiet || stage.chance.percent(60) {
            self.poll_memberships(stage);
        }
        let waiting: usize = self.buffer.values().map(VecDeque::len).sum();
        let is_busy = waiting < WAITING_MAX && stage.chance.percent(40);
        if stage.is_quiet && self.quiet_units < QUIET_UNITS {
            self.quiet_units += 1;
            self.write_unit(stage, true);
        } else if !stage.is_quiet && is_busy {
            let ends = stage.chance.percent(80);
            self.write_unit(stage, ends);
        } else if self.writer.open().is_some() && (stage.is_quiet || stage.chance.percent(40)) {
            self.write(stage, PageId(0), PageChange::Mark, true);
        }
        let memberships: Vec<_> = self.writer.groups().collect();
        for group in memberships {
            self.send_group(group, stage);
        }
    }

    fn poll_memberships(&mut self, stage: &mut SimulationState) {
        let is_last = self.epoch() == stage.catalog.epoch;
        for (group, membership) in stage.catalog.groups.clone() {
            if !self.writer.has_group(group) && (is_last || stage.rules.uses_groups_of_others) {
                self.writer.add_group(group, membership.clone());
            }
            if self.writer.change_membership(group, membership) {
                self.acknowledge(stage);
            }
        }
    }

    fn write_unit(&mut self, stage: &mut SimulationState, ends: bool) {
        let pages = stage.pages_per_group * self.writer.groups().count() as u64;
        // Some writes go only to the last protection group, where the volume most recently grew.
        let first = if stage.chance.percent(25) {
            pages - stage.pages_per_group
        } else {
            0
        };
        let records = stage.chance.between(1, 5);
        for index in 1..=records {
            let page = PageId(stage.chance.between(first, pages - 1));
            let stamp = stage.counts.records + 1;
            let bytes = Bytes::copy_from_slice(&stamp.to_be_bytes()[4..]);
            let change = match stage.chance.below(12) {
                0 => PageChange::Discard,
                1 => PageChange::Image(bytes),
                2 => PageChange::Mark,
                of => PageChange::Spans(vec![ChangedByteRange {
                    offset: (of as u32 % 4) * 4,
                    bytes,
                }]),
            };
            self.write(stage, page, change, ends && index == records);
        }
    }

    fn write(
        &mut self,
        stage: &mut SimulationState,
        page: PageId,
        change: PageChange,
        point: bool,
    ) {
        let allocated = self.writer.allocate(page, point);
        let (group, header) = allocated.expect("every group has segments, and few records wait");
        let record = RedoRecord {
            header,
            page,
            change,
        };
        stage.counts.records += 1;
        if !stage.ledger.make(group, record.clone()) {
            stage.check(Err(InvariantViolation::Repeated(header.lsn)));
        }
        self.early.push_back((header.lsn, group, point));
        self.buffer.entry(group).or_default().push_back(record);
    }

    fn send_group(&mut self, group: GroupIndex, stage: &mut SimulationState) {
        let copies = self.writer.membership(group).map(|m| m.copies());
        let copies: Vec<u32> = copies.into_iter().flatten().collect();
        let reaches: Vec<Lsn> = copies
            .iter()
            .map(|copy| self.writer.reach_of(group, *copy))
            .collect();
        let fewest = reaches.iter().min().copied().unwrap_or_default();
        let vdl = self.writer.vdl();
        let settled = if self.keeps { vdl.min(fewest) } else { vdl };
        let buffer = self.buffer.entry(group).or_default();
        while buffer.front().is_some_and(|r| r.header.lsn <= settled)
            || (buffer.len() > WAITING_MAX && buffer.front().is_some_and(|r| r.header.lsn <= vdl))
        {
            buffer.pop_front();
        }
        for (copy, reach) in copies.into_iter().zip(reaches) {
            self.send_copy(SegmentAddress { group, copy }, reach, stage);
        }
    }

    fn send_copy(&mut self, to: SegmentAddress, reach: Lsn, stage: &mut SimulationState) {
        let (sent, when) = self.sent.get(&to).copied().unwrap_or_default();
        let Some(buffer) = self.buffer.get(&to.group) else {
            return;
        };
        let is_due = stage.now >= when + stage.chance.between(25, 60);
        let (after, most) = if is_due {
            (reach, RESENT_MAX)
        } else {
            (sent, usize::MAX)
        };
        let wanted = buffer.iter().filter(|r| r.header.lsn > after);
        let records: Vec<RedoRecord> = wanted.take(most).cloned().collect();
        let Some(epochs) = self.writer.epochs(to.group) else {
            return;
        };
        if records.is_empty() && !is_due {
            return;
        }
        let last = records.last().map_or(sent, |r| r.header.lsn);
        self.sent.insert(to, (last.max(sent), stage.now));
        let vdl = self.writer.vdl();
        let views = stage.views.values().min().copied();
        let message = AppendMessage {
            epochs,
            complete: self.writer.complete(to.group),
            records,
        };
        let body = MessageBody::Append {
            to,
            message,
            read_point: views.map_or(vdl, |view| view.min(vdl)),
        };
        stage.send(to, body);
    }

    pub(crate) fn reached(&mut self, reached: SegmentProgressReply, stage: &mut SimulationState) {
        let SegmentAddress { group, copy } = reached.from;
        if reached.epochs.epoch != self.epoch() {
            return;
        }
        match reached.result {
            Ok(scl) => self.took(reached, scl, stage),
            Err(SegmentRejection::NotAdopted) => {
                let Some(epochs) = self.writer.epochs(group) else {
                    return;
                };
                let message = AdoptTruncationsMessage {
                    epochs,
                    history: self.writer.history().clone(),
                    tail: self.writer.complete(group).tail,
                };
                let to = SegmentAddress { group, copy };
                stage.send(to, MessageBody::Adopt { to, message });
            }
            Err(SegmentRejection::Epoch(_)) => {
                self.refused.insert(reached.from);
                let of_group = self.refused.iter().filter(|place| place.group == group);
                self.is_fenced |= of_group.count() > REFUSALS_MAX;
            }
            Err(SegmentRejection::Membership(_)) => self.poll_memberships(stage),
        }
    }

    fn took(&mut self, reached: SegmentProgressReply, scl: Lsn, stage: &mut SimulationState) {
        let SegmentAddress { group, copy } = reached.from;
        let known = self.boots.entry(reached.from).or_insert(reached.boot);
        if reached.boot < *known {
            return;
        }
        if reached.boot > *known {
            *known = reached.boot;
            self.writer.fell_back(group, copy, scl);
        }
        self.early_reached.insert(reached.from, scl);
        if self.writer.reached(group, copy, scl) && !stage.rules.acknowledges_at_three {
            self.acknowledge(stage);
        }
        if stage.rules.acknowledges_at_three {
            self.acknowledge_early(stage);
        }
    }

    fn acknowledge(&mut self, stage: &mut SimulationState) {
        stage.acknowledge(self.epoch(), self.writer.vdl());
    }

    fn acknowledge_early(&mut self, stage: &mut SimulationState) {
        while let Some((lsn, group, point)) = self.early.front().copied() {
            let have = self.early_reached.iter();
            let have = have.filter(|(place, scl)| place.group == group && **scl >= lsn);
            if have.count() < 3 {
                return;
            }
            self.early.pop_front();
            if point {
                stage.acknowledge(self.epoch(), lsn);
            }
        }
    }

    /// Returns the membership epoch that the writer uses for this protection group, if the writer allows dropping the copy that is
    /// being replaced. With `must_be_filled`, it does so only once the new copy has caught up.
    pub(crate) fn allows_segment_drop(
        &self,
        group: GroupIndex,
        must_be_filled: bool,
    ) -> Option<MembershipEpoch> {
        let membership = self.writer.membership(group)?;
        let may_go = !must_be_filled || self.writer.is_filled(group);
        may_go.then_some(membership.epoch)
    }
}
