//! A simulated storage node, whose segments share one log. A reply is sent only after all earlier log entries are synced.

use std::collections::{BTreeMap, VecDeque};

use quorate_volume::protocol::{
    AppendMessage, GroupIndex, GroupMembership, Lsn, SegmentPageSourceDecision, VolumeEpoch,
    WriterRequestEpochs,
};

use crate::disk::{SegmentDisk, SegmentLogEntry};
use crate::injected_bugs::InjectedBugs;
use crate::message::{ActorIndex, MessageBody, SegmentAddress, SegmentProgressReply};
use crate::rng::SeededRng;
use crate::running_segment::RunningSegment;

#[derive(Debug)]
pub(crate) struct SimulatedStorageNode {
    pub(crate) zone: usize,
    pub(crate) up: bool,
    /// The number of times that this simulated node has started.
    pub(crate) boot: u64,
    pub(crate) sync_ms: u64,
    pub(crate) disks: BTreeMap<SegmentAddress, SegmentDisk>,
    pub(crate) copies: BTreeMap<SegmentAddress, RunningSegment>,
    /// The node's possibly stale view of each protection group's set of copies.
    pub(crate) memberships: BTreeMap<GroupIndex, GroupMembership>,
    /// For each segment on this node, the highest writer epoch that it has confirmed in a reply. It must refuse lower epochs from
    /// then on.
    pub(crate) promised: BTreeMap<SegmentAddress, VolumeEpoch>,
    /// Log entries that are written but not yet synced.
    log: VecDeque<(SegmentAddress, SegmentLogEntry)>,
    handed: u64,
    synced: u64,
    is_syncing: bool,
    /// Queued replies, each with the log position that must be synced before it is sent.
    waiting: VecDeque<(u64, ActorIndex, MessageBody)>,
}

/// A simulated node's outgoing messages, each with its destination.
pub(crate) type OutgoingMessages = Vec<(ActorIndex, MessageBody)>;

impl SimulatedStorageNode {
    pub(crate) fn new(zone: usize, sync_ms: u64) -> SimulatedStorageNode {
        SimulatedStorageNode {
            zone,
            up: true,
            boot: 1,
            sync_ms,
            disks: BTreeMap::new(),
            copies: BTreeMap::new(),
            memberships: BTreeMap::new(),
            promised: BTreeMap::new(),
            log: VecDeque::new(),
            handed: 0,
            synced: 0,
            is_syncing: false,
            waiting: VecDeque::new(),
        }
    }

    pub(crate) fn place(&mut self, place: SegmentAddress) {
        let disk = SegmentDisk::default();
        if self.up {
            self.copies
                .insert(place, RunningSegment::start(disk.content()));
        }
        self.disks.insert(place, disk);
    }

    pub(crate) fn remove(&mut self, place: SegmentAddress) {
        self.copies.remove(&place);
        self.disks.remove(&place);
        self.promised.remove(&place);
    }

    /// Handles a message for one of the node's segments. Returns that segment, and how many of its records a log truncation
    /// dropped.
    pub(crate) fn handle(
        &mut self,
        from: ActorIndex,
        body: MessageBody,
        pull_records_max: usize,
        rules: InjectedBugs,
        out: &mut OutgoingMessages,
    ) -> Option<(SegmentAddress, usize)> {
        let place = match &body {
            MessageBody::Read { to, .. }
            | MessageBody::Pull {
                to,
                wants_pages: true,
                ..
            } => self.page_holder(*to),
            MessageBody::Append { to, .. }
            | MessageBody::Adopt { to, .. }
            | MessageBody::Seal { to, .. }
            | MessageBody::Pull { to, .. }
            | MessageBody::Pulled { to, .. }
            | MessageBody::Poll { to, .. } => *to,
            _ => return None,
        };
        let requested = MessageDestinationSegment {
            place,
            boot: self.boot,
            duty: self.duty(place),
        };
        let copy = self.copies.get_mut(&place)?;
        let before = copy.records.len();
        let (entries, answer) = respond(copy, requested, body, pull_records_max, rules);
        let added = entries
            .iter()
            .filter(|e| matches!(e, SegmentLogEntry::Record(_)));
        let voided = (before + added.count()).saturating_sub(copy.records.len());
        let voided = if entries
            .iter()
            .any(|e| matches!(e, SegmentLogEntry::Pages { .. }))
        {
            0
        } else {
            voided
        };
        self.hand(place, entries);
        if let Some(answer) = answer {
            self.leave(from, answer, rules, out);
        }
        Some((place, voided))
    }

    pub(crate) fn hand(&mut self, place: SegmentAddress, entries: Vec<SegmentLogEntry>) {
        self.handed += entries.len() as u64;
        self.log
            .extend(entries.into_iter().map(|entry| (place, entry)));
    }

    fn leave(
        &mut self,
        to: ActorIndex,
        answer: MessageBody,
        rules: InjectedBugs,
        out: &mut OutgoingMessages,
    ) {
        if rules.answers_before_sync || self.handed == self.synced {
            self.let_out(to, answer, out);
        } else {
            self.waiting.push_back((self.handed, to, answer));
        }
    }

    fn let_out(&mut self, to: ActorIndex, answer: MessageBody, out: &mut OutgoingMessages) {
        if let MessageBody::Sealed {
            from,
            epochs,
            result: Ok(_),
        } = &answer
        {
            let promised = self.promised.entry(*from).or_default();
            *promised = epochs.epoch.max(*promised);
        }
        out.push((to, answer));
    }

    /// Starts a simulated fsync if one is needed. Returns its duration, and the log position that it covers.
    pub(crate) fn begin_sync(&mut self) -> Option<(u64, u64)> {
        if !self.up || self.is_syncing || self.handed == self.synced {
            return None;
        }
        self.is_syncing = true;
        Some((self.sync_ms, self.handed))
    }

    pub(crate) fn end_sync(&mut self, up_to: u64, out: &mut OutgoingMessages) {
        self.is_syncing = false;
        while self.synced < up_to {
            let Some((place, entry)) = self.log.pop_front() else {
                break;
            };
            self.synced += 1;
            if let Some(disk) = self.disks.get_mut(&place) {
                disk.synced(entry);
            }
        }
        while self
            .waiting
            .front()
            .is_some_and(|(need, ..)| *need <= up_to)
        {
            if let Some((_, to, answer)) = self.waiting.pop_front() {
                self.let_out(to, answer, out);
            }
        }
    }

    /// Crashes the node. A prefix of the unsynced entries survives.
    pub(crate) fn crash(&mut self, chance: &mut SeededRng) {
        let kept = chance.below(self.log.len() + 1);
        for (place, entry) in self.log.drain(..).take(kept) {
            if let Some(disk) = self.disks.get_mut(&place) {
                disk.synced(entry);
            }
        }
        self.synced = self.handed;
        self.is_syncing = false;
        self.waiting.clear();
        self.copies.clear();
        self.up = false;
    }

    pub(crate) fn restart(&mut self) {
        self.up = true;
        self.boot += 1;
        let found = self.disks.iter();
        self.copies = found
            .map(|(place, disk)| (*place, RunningSegment::start(disk.content())))
            .collect();
    }
}

/// The volume segment that a message is addressed to.
#[derive(Clone, Copy)]
struct MessageDestinationSegment {
    place: SegmentAddress,
    boot: u64,
    duty: SegmentPageSourceDecision,
}

/// Handles a message for a volume segment. Returns the log entries to sync, and the reply.
fn respond(
    copy: &mut RunningSegment,
    MessageDestinationSegment { place, boot, duty }: MessageDestinationSegment,
    body: MessageBody,
    pull_records_max: usize,
    rules: InjectedBugs,
) -> (Vec<SegmentLogEntry>, Option<MessageBody>) {
    let reached = |epochs: WriterRequestEpochs, result| {
        MessageBody::Reached(SegmentProgressReply {
            from: place,
            epochs,
            boot,
            result,
        })
    };
    match body {
        MessageBody::Append {
            message,
            read_point,
            ..
        } => append(copy, &message, read_point, rules, reached),
        MessageBody::Adopt { message, .. } => match copy.segment.adopt(&message) {
            Ok(stored) => {
                let entries = copy.store(&stored, &[], rules);
                let answer = reached(message.epochs, Ok(copy.segment.scl()));
                (entries, Some(answer))
            }
            Err(refusal) => (Vec::new(), Some(reached(message.epochs, Err(refusal)))),
        },
        MessageBody::Seal { epochs, .. } => {
            let from = place;
            let (entries, result) = match copy.segment.seal(epochs) {
                Ok((sealed, stored)) => (copy.store(&stored, &[], rules), Ok(sealed)),
                Err(refusal) => (Vec::new(), Err(refusal)),
            };
            let answer = MessageBody::Sealed {
                from,
                epochs,
                result,
            };
            (entries, Some(answer))
        }
        MessageBody::Pull {
            asker,
            boot,
            pull,
            wants_pages,
            ..
        } => {
            let followers = copy.followers(pull, wants_pages, pull_records_max);
            let answer = MessageBody::Pulled {
                to: asker,
                boot,
                followers,
            };
            (Vec::new(), Some(answer))
        }
        // Drop a gossip reply if the requesting node has restarted since its request.
        MessageBody::Pulled {
            boot: of,
            followers,
            ..
        } if of == boot => (copy.pulled(followers, duty, rules), None),
        MessageBody::Poll { view, .. } => {
            let reported = copy.as_sealed().map(|sealed| MessageBody::Polled {
                from: place,
                view,
                sealed,
            });
            (Vec::new(), reported)
        }
        MessageBody::Read { read, .. } => {
            let page = copy.read(&read, rules);
            (Vec::new(), Some(MessageBody::ReadPage { read, page }))
        }
        _ => (Vec::new(), None),
    }
}

fn append(
    copy: &mut RunningSegment,
    message: &AppendMessage,
    read_point: Lsn,
    rules: InjectedBugs,
    reached: impl Fn(
        WriterRequestEpochs,
        Result<Lsn, quorate_volume::protocol::SegmentRejection>,
    ) -> MessageBody,
) -> (Vec<SegmentLogEntry>, Option<MessageBody>) {
    match copy.segment.append(message) {
        Ok(stored) => {
            let entries = copy.store(&stored, &message.records, rules);
            copy.read_point = copy.read_point.max(read_point);
            let answer = reached(message.epochs, Ok(copy.segment.scl()));
            (entries, Some(answer))
        }
        Err(refusal) => (Vec::new(), Some(reached(message.epochs, Err(refusal)))),
    }
}
