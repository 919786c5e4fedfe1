//! A reader: opens a read view, from a writer or from three copies of each group, holds it for some time and reads pages of it.

use std::collections::BTreeMap;

use quorate_volume::protocol::{
    GroupIndex, GroupMembership, Lsn, PageId, ProtectionGroupPageCounts, SealedSegmentReport,
    TruncationHistory, WriterStateMachine, find,
};

use crate::checks::{InvariantViolation, page_is_right};
use crate::message::{MessageBody, PageReadReply, PageReadRequest, SegmentAddress};
use crate::shared_state::SimulationState;

#[derive(Debug)]
struct ReaderOpenAttempt {
    memberships: BTreeMap<GroupIndex, GroupMembership>,
    answers: BTreeMap<GroupIndex, BTreeMap<u32, SealedSegmentReport>>,
    /// The highest LSN that was acknowledged before the reader began to open its snapshot (view) of the volume. That snapshot must
    /// include it.
    acknowledged: Lsn,
    /// The count of damaged segments when the reader began to query them. None if one was unrepaired: a read quorum may then miss
    /// acknowledged writes.
    damaged: Option<u64>,
    gives_up: u64,
    /// The highest volume durable LSN (VDL) that the segments reported when the reader last polled them.
    known: Option<Lsn>,
}

#[derive(Debug)]
struct OpenReadView {
    at: Lsn,
    history: TruncationHistory,
    tails: BTreeMap<GroupIndex, Lsn>,
    of_writer: bool,
    /// Whether the protocol's guarantees apply to this read view.
    is_sure: bool,
    ends: u64,
}

#[derive(Debug, Default)]
enum ReaderPhase {
    #[default]
    Idle,
    Looking(ReaderOpenAttempt),
    Viewing(OpenReadView),
}

#[derive(Debug, Default)]
pub(crate) struct SimulatedReader {
    role: ReaderPhase,
    /// The read view's id; replies for other views are ignored.
    view: u64,
}

impl SimulatedReader {
    /// Advances the simulated volume reader by one step. `number` is an unused id for a snapshot (view).
    pub(crate) fn tick(
        &mut self,
        number: u64,
        writer: Option<&WriterStateMachine>,
        stage: &mut SimulationState,
    ) {
        match &self.role {
            ReaderPhase::Idle if stage.is_quiet || stage.chance.percent(30) => {
                self.view = number;
                match writer.filter(|_| stage.chance.percent(60)) {
                    Some(writer) => self.view_of(writer, stage),
                    None => self.poll(stage),
                }
            }
            ReaderPhase::Idle => {}
            ReaderPhase::Looking(poll) if stage.now >= poll.gives_up => {
                self.role = ReaderPhase::Idle
            }
            ReaderPhase::Looking(_) => {}
            ReaderPhase::Viewing(view) if stage.now >= view.ends => self.end(stage),
            ReaderPhase::Viewing(_) => self.ask(stage),
        }
    }

    fn end(&mut self, stage: &mut SimulationState) {
        stage.views.remove(&self.view);
        self.role = ReaderPhase::Idle;
    }

    fn view_of(&mut self, writer: &WriterStateMachine, stage: &mut SimulationState) {
        let tails = writer.groups().map(|g| (g, writer.complete(g).tail));
        stage.views.insert(self.view, writer.vdl());
        self.role = ReaderPhase::Viewing(OpenReadView {
            at: writer.vdl(),
            history: writer.history().clone(),
            tails: tails.collect(),
            of_writer: true,
            is_sure: true,
            ends: stage.now + stage.chance.between(20, 300),
        });
    }

    fn poll(&mut self, stage: &mut SimulationState) {
        let memberships = stage.catalog.groups.clone();
        ask_all(self.view, &memberships, stage);
        let is_intact = stage.damaged.is_empty();
        self.role = ReaderPhase::Looking(ReaderOpenAttempt {
            memberships,
            answers: BTreeMap::new(),
            acknowledged: stage.ledger.acknowledged_max(),
            damaged: is_intact.then_some(stage.counts.damaged),
            gives_up: stage.now + 60,
            known: None,
        });
    }

    fn ask(&self, stage: &mut SimulationState) {
        let ReaderPhase::Viewing(view) = &self.role else {
            return;
        };
        let pages = stage.pages_per_group * view.tails.len() as u64;
        let page = PageId(stage.chance.between(0, pages - 1));
        let group = ProtectionGroupPageCounts::even(stage.pages_per_group).group_of(page);
        let places = stage.members(group);
        let Some(to) = stage.chance.pick(&places) else {
            return;
        };
        let read = PageReadRequest {
            view: self.view,
            page,
            need: view.tails.get(&group).copied().unwrap_or_default(),
            at: view.at,
            epoch: view.history.epoch(),
        };
        stage.send(to, MessageBody::Read { to, read });
    }

    pub(crate) fn handle(&mut self, body: MessageBody, stage: &mut SimulationState) {
        match body {
            MessageBody::Polled { from, view, sealed } if view == self.view => {
                self.polled(from, sealed, stage);
            }
            MessageBody::ReadPage { read, page } if read.view == self.view => {
                self.read(&read, page, stage);
            }
            _ => {}
        }
    }

    fn polled(
        &mut self,
        from: SegmentAddress,
        sealed: SealedSegmentReport,
        stage: &mut SimulationState,
    ) {
        let ReaderPhase::Looking(poll) = &mut self.role else {
            return;
        };
        let group = poll.answers.entry(from.group).or_default();
        group.insert(from.copy, sealed);
        let is_quorum = poll.memberships.iter().all(|(group, membership)| {
            let answers = poll.answers.get(group);
            let copies = answers.into_iter().flatten().map(|(copy, _)| *copy);
            membership.is_read_quorum(&copies.collect())
        });
        if !is_quorum {
            return;
        }
        // Give up if a protection group's set of copies has changed: the former copies may lack later writes.
        if poll.memberships != stage.catalog.groups {
            self.role = ReaderPhase::Idle;
            return;
        }
        // A protection group that replied early may lack records below a durable LSN that another group reported later. A query
        // sent after that report finds them.
        let reported = poll.answers.values().flat_map(BTreeMap::values);
        let known = reported.map(|sealed| sealed.complete.vdl).max();
        if poll.known != known && !stage.rules.polls_once {
            poll.known = known;
            poll.answers.clear();
            self.view += 1;
            ask_all(self.view, &poll.memberships, stage);
            return;
        }
        let answers = poll.answers.iter();
        let answers = answers.map(|(group, of)| (*group, of.values().collect()));
        let found = find(&answers.collect());
        let was_intact = poll.damaged == Some(stage.counts.damaged);
        let acknowledged = poll.acknowledged;
        if was_intact && found.vdl < acknowledged {
            let view = found.vdl;
            stage.check(Err(InvariantViolation::ViewBehind { acknowledged, view }));
        }
        stage.counts.found_views += 1;
        self.role = ReaderPhase::Viewing(OpenReadView {
            at: found.vdl,
            history: found.history,
            tails: found.tails,
            of_writer: false,
            is_sure: was_intact,
            ends: stage.now + stage.chance.between(20, 300),
        });
    }

    fn read(&mut self, read: &PageReadRequest, page: PageReadReply, stage: &mut SimulationState) {
        let ReaderPhase::Viewing(view) = &self.role else {
            return;
        };
        match page {
            PageReadReply::Value(_) if !view.is_sure => {}
            PageReadReply::Value(value) => {
                stage.counts.reads += 1;
                let history = view.history.clone();
                let at = view.at;
                let checked = page_is_right(&stage.ledger, read.page, &history, at, &value);
                stage.check(checked);
            }
            PageReadReply::Overruled if view.of_writer => {
                let text = format!("the view of {} at {} is overruled", read.epoch, read.at);
                stage.check(Err(InvariantViolation::Overruled(text)));
            }
            PageReadReply::Overruled | PageReadReply::TooOld => self.end(stage),
            PageReadReply::Behind => {}
        }
    }
}

/// Asks every segment for its complete LSN, to open a snapshot (view) of the volume.
fn ask_all(
    view: u64,
    memberships: &BTreeMap<GroupIndex, GroupMembership>,
    stage: &mut SimulationState,
) {
    for (group, membership) in memberships {
        for copy in membership.copies() {
            let to = SegmentAddress {
                group: *group,
                copy,
            };
            stage.send(to, MessageBody::Poll { to, view });
        }
    }
}
