//! The fast path of a commit: the thread that syncs sends the records and reads the answers itself.
//!
//! The fast path uses a node's dedicated connection (lane) only if that node has confirmed all that it was sent. It counts only
//! an answer in which every copy has all records. After any other outcome the node's background sender task sends them again, and
//! deals with refusals and failures as always.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_region::transport::BlockingRpcClient;

use crate::protocol::{AppendMessage, GroupIndex, Lsn};
use crate::segment_layout::SegmentNodeAddress;
use crate::segment_rpc::{APPEND, AppendAck, AppendRequest};
use crate::writer::outgoing_records::WriterSendState;
use crate::writer::volume::SharedWriterState;

/// Maximum record bytes for the commit fast path. More might not fit into the socket's buffer.
const BYTES_MAX: usize = 48 << 10;
/// A fast-path connection is closed after this long without a sync, because it occupies a thread on its node.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// Backoff after trying to open a fast-path connection. Nodes of earlier releases refuse every attempt.
const REOPEN_AFTER: Duration = Duration::from_secs(10);

/// A node's dedicated connection (lane), on which committing threads send log records themselves.
#[derive(Default)]
pub(super) struct CommitFastPathConnection {
    pub(super) free: Option<BlockingRpcClient>,
    is_taken: bool,
    wanted_at: Option<Instant>,
    tried_at: Option<Instant>,
}

impl CommitFastPathConnection {
    /// Whether a commit has tried to use this node's dedicated fast-path connection within this time.
    pub(super) fn was_wanted(&self, within: Duration) -> bool {
        self.wanted_at.is_some_and(|at| at.elapsed() < within)
    }

    /// Closes an idle fast-path connection. True if the caller should open one.
    pub(super) fn reconcile(&mut self) -> bool {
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

/// An append in flight to one node, sent by the committing thread itself (the fast path).
pub(super) struct InFlightFastAppend {
    lane: BlockingRpcClient,
    place: SegmentNodeAddress,
    to: AppendRequest,
    after: Lsn,
    last: Lsn,
}

impl WriterSendState {
    /// Takes a node's fast-path connection, with the records that the node lacks. `None` if the background sender must send them
    /// instead.
    pub(super) fn begin_fast_append(
        &mut self,
        group: GroupIndex,
        place: &SegmentNodeAddress,
    ) -> Option<InFlightFastAppend> {
        let core = &self.core;
        let log = self.logs.get(&group)?;
        let sender = self.senders.get_mut(&group)?.get_mut(place)?;
        sender.lane.wanted_at = Some(Instant::now());
        let is_behind = |copy: &u32| core.reach_of(group, *copy) < sender.sent;
        if sender.lane.free.is_none() || sender.copies.iter().any(is_behind) {
            return None;
        }
        let records = log.after(sender.sent, BYTES_MAX);
        let last = log.last();
        if records.last()?.header.lsn < last {
            return None;
        }
        let append = AppendMessage {
            epochs: core.epochs(group)?,
            complete: core.complete(group),
            records,
        };
        let lane = sender.lane.free.take()?;
        sender.lane.is_taken = true;
        Some(InFlightFastAppend {
            lane,
            place: place.clone(),
            to: AppendRequest {
                volume: self.volume.clone(),
                group,
                copies: sender.copies.clone(),
                append,
            },
            after: std::mem::replace(&mut sender.sent, last),
            last,
        })
    }

    /// Processes the outcome of a fast-path append. True if the volume's durable LSN advances.
    fn end_fast_append(&mut self, trip: InFlightFastAppend, outcome: FastAppendOutcome) -> bool {
        let group = trip.to.group;
        if let Some(sender) = self.sender(group, &trip.place) {
            sender.lane.is_taken = false;
            sender.lane.free = (outcome != FastAppendOutcome::Broken).then_some(trip.lane);
            if !matches!(outcome, FastAppendOutcome::Confirmed(_)) {
                sender.sent = sender.sent.min(trip.after);
                sender.due = sender.due.max(trip.last);
                sender.wakeup.notify_one();
            }
        }
        let mut rises = false;
        if let FastAppendOutcome::Confirmed(scl) = outcome {
            for copy in trip.to.copies {
                rises |= self.reached(group, copy, scl);
            }
        }
        rises
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FastAppendOutcome {
    /// All of the node's copies have acknowledged up to this LSN. It may exceed this append's records if later ones arrived
    /// first, and only this reply reports that.
    Confirmed(Lsn),
    /// The append's reply is late, or some copy has not acknowledged all of its records.
    Unconfirmed,
    Broken,
}

impl FastAppendOutcome {
    /// Classifies a node's reply to an append that sent the records up to `last` to this many copies.
    fn of(answers: Vec<AppendAck>, copies: usize, last: Lsn) -> FastAppendOutcome {
        let reached: Vec<Lsn> = answers.into_iter().flatten().collect();
        match reached.iter().min() {
            Some(scl) if reached.len() == copies && *scl >= last => {
                FastAppendOutcome::Confirmed(*scl)
            }
            _ => FastAppendOutcome::Unconfirmed,
        }
    }
}

impl SharedWriterState {
    /// Sends the fast-path appends to all their nodes, then waits for the replies until `deadline`. Blocks.
    pub(super) fn send_fast_appends(&self, mut trips: Vec<InFlightFastAppend>, deadline: Instant) {
        let begun = Instant::now();
        // Send to the slowest node first.
        let request: Vec<_> = trips
            .iter_mut()
            .rev()
            .map(|trip| trip.lane.ask(APPEND, &trip.to))
            .collect();
        for (mut trip, request) in trips.into_iter().zip(request.into_iter().rev()) {
            let outcome = match request.and_then(|()| trip.lane.answer::<Vec<AppendAck>>(deadline))
            {
                Ok(Some(answers)) => {
                    FastAppendOutcome::of(answers, trip.to.copies.len(), trip.last)
                }
                Ok(None) => FastAppendOutcome::Unconfirmed,
                Err(error) => {
                    tracing::debug!(node = %trip.place.node, %error, "a lane is broken");
                    FastAppendOutcome::Broken
                }
            };
            if matches!(outcome, FastAppendOutcome::Confirmed(_)) {
                self.sent_bytes
                    .fetch_add(trip.to.payload_bytes(), Ordering::Relaxed);
            }
            let mut inner = self.lock();
            inner.note_latency(trip.to.group, &trip.place, begun.elapsed());
            if inner.end_fast_append(trip, outcome) {
                drop(inner);
                self.wake_waiters();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::segment_rpc::SegmentRpcError;

    #[test]
    fn an_answer_counts_as_far_as_every_copy_reaches() {
        let beside = |other| FastAppendOutcome::of(vec![Ok(Lsn(9)), other], 2, Lsn(5));
        assert_eq!(beside(Ok(Lsn(8))), FastAppendOutcome::Confirmed(Lsn(8)));
        assert_eq!(beside(Ok(Lsn(4))), FastAppendOutcome::Unconfirmed);
        assert_eq!(
            beside(Err(SegmentRpcError::Elsewhere)),
            FastAppendOutcome::Unconfirmed
        );
    }
}
