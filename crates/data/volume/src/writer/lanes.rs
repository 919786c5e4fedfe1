//! The short way of a commit: the thread that syncs sends the records and reads the answers itself.
//!
//! It takes a node's lane only if that node has confirmed all that it was sent. It counts only an answer in which every copy has all
//! records. After any other outcome the node's sender sends them again, and deals with refusals and failures as always.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_region::transport::Lane;

use crate::calls::{APPEND, AppendTo, Reached};
use crate::layout::Place;
use crate::protocol::{Append, GroupIndex, Lsn};
use crate::writer::outgoing::Outgoing;
use crate::writer::volume::Shared;

/// More bytes of records might not fit into a socket's buffer.
const BYTES_MAX: usize = 48 << 10;
/// A lane costs its node a thread. It is opened for a group that has syncs, and closed after so long without one.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// Pause after an attempt to open one. A node of an earlier release refuses each.
const REOPEN_AFTER: Duration = Duration::from_secs(10);

/// One sender's lane.
#[derive(Default)]
pub(super) struct LaneSlot {
    pub(super) free: Option<Lane>,
    is_taken: bool,
    wanted_at: Option<Instant>,
    tried_at: Option<Instant>,
}

impl LaneSlot {
    /// Whether a sync has gone to this node lately.
    pub(super) fn was_wanted(&self, within: Duration) -> bool {
        self.wanted_at.is_some_and(|at| at.elapsed() < within)
    }

    /// Closes a lane that is idle. True if the caller is to open one.
    pub(super) fn tend(&mut self) -> bool {
        let is_wanted = self.was_wanted(IDLE_MAX);
        if !is_wanted {
            self.free = None;
        }
        let is_open = self.is_taken || self.free.is_some();
        let opens =
            is_wanted && !is_open && self.tried_at.is_none_or(|at| at.elapsed() >= REOPEN_AFTER);
        if opens {
            self.tried_at = Some(Instant::now());
        }
        opens
    }
}

/// Records on their way to one node.
pub(super) struct Trip {
    lane: Lane,
    place: Place,
    to: AppendTo,
    after: Lsn,
    last: Lsn,
}

impl Outgoing {
    /// Takes a node's lane, with the records that the node lacks. `None` if its sender has to send them.
    pub(super) fn begin_trip(&mut self, group: GroupIndex, place: &Place) -> Option<Trip> {
        let (core, log) = (&self.core, self.logs.get(&group)?);
        let sender = self.senders.get_mut(&group)?.get_mut(place)?;
        sender.lane.wanted_at = Some(Instant::now());
        let is_behind = |copy: &u32| core.reach_of(group, *copy) < sender.sent;
        if sender.lane.free.is_none() || sender.copies.iter().any(is_behind) {
            return None;
        }
        let (records, last) = (log.after(sender.sent, BYTES_MAX), log.last());
        if records.last()?.header.lsn < last {
            return None;
        }
        let append = Append {
            speaker: core.speaker(group)?,
            complete: core.complete(group),
            records,
        };
        let lane = sender.lane.free.take()?;
        sender.lane.is_taken = true;
        Some(Trip {
            lane,
            place: place.clone(),
            to: AppendTo {
                volume: self.volume.clone(),
                group,
                copies: sender.copies.clone(),
                append,
            },
            after: std::mem::replace(&mut sender.sent, last),
            last,
        })
    }

    /// True when VDL rises.
    fn end_trip(&mut self, trip: Trip, outcome: Outcome) -> bool {
        let group = trip.to.group;
        if let Some(sender) = self.sender(group, &trip.place) {
            sender.lane.is_taken = false;
            sender.lane.free = (outcome != Outcome::Broken).then_some(trip.lane);
            if outcome != Outcome::Confirmed {
                sender.sent = sender.sent.min(trip.after);
                sender.due = sender.due.max(trip.last);
                sender.bell.notify_one();
            }
        }
        let mut rises = false;
        if outcome == Outcome::Confirmed {
            for copy in trip.to.copies {
                rises |= self.reached(group, copy, trip.last);
            }
        }
        rises
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Confirmed,
    /// The answer is late, or a copy has not taken everything.
    Unconfirmed,
    Broken,
}

impl Trip {
    fn is_confirmed_by(&self, answers: &[Reached]) -> bool {
        let has_all = |answer: &Reached| answer.as_ref().is_ok_and(|scl| *scl >= self.last);
        answers.len() == self.to.copies.len() && answers.iter().all(has_all)
    }
}

impl Shared {
    /// Sends on all lanes, and then waits for their answers until `deadline`. Blocks.
    pub(super) fn make_trips(&self, mut trips: Vec<Trip>, deadline: Instant) {
        let begun = Instant::now();
        // The slowest node goes first.
        let asked: Vec<_> = trips
            .iter_mut()
            .rev()
            .map(|trip| trip.lane.ask(APPEND, &trip.to))
            .collect();
        for (mut trip, asked) in trips.into_iter().zip(asked.into_iter().rev()) {
            let outcome = match asked.and_then(|()| trip.lane.answer::<Vec<Reached>>(deadline)) {
                Ok(Some(answers)) if trip.is_confirmed_by(&answers) => Outcome::Confirmed,
                Ok(_) => Outcome::Unconfirmed,
                Err(error) => {
                    tracing::debug!(node = %trip.place.node, %error, "a lane is broken");
                    Outcome::Broken
                }
            };
            if outcome == Outcome::Confirmed {
                self.sent_bytes
                    .fetch_add(trip.to.payload_bytes(), Ordering::Relaxed);
            }
            let mut inner = self.lock();
            inner.note_latency(trip.to.group, &trip.place, begun.elapsed());
            if inner.end_trip(trip, outcome) {
                drop(inner);
                self.ring();
            }
        }
    }
}
