//! The tasks that send log records: one for each protection group and node, each with several append RPCs in flight.
//!
//! A node responds with each copy's durable position (SCL). After a failure, a task resends from those positions, and segments
//! ignore duplicates.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use quorate_region::transport::RpcError;

use crate::page_device::PageIoError;
use crate::protocol::{
    AdoptTruncationsMessage, AppendMessage, GroupIndex, Lsn, SegmentId, SegmentRejection, VolumeId,
};
use crate::segment_layout::SegmentNodeAddress;
use crate::segment_rpc::{
    ADOPT, APPEND, AdoptTruncationsRequest, AppendAck, AppendRequest, SegmentRpcError,
};
use crate::writer::fast_path::CommitFastPathConnection;
use crate::writer::outgoing_records::RecordSenderHandle;
use crate::writer::volume::SharedWriterState;

/// Maximum append RPCs in flight to one node for one group.
const CALLS_MAX: usize = 6;
/// Maximum bytes of records in one append RPC.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The heartbeat interval when there are no records to send. A heartbeat announces the durable LSN, and returns the node's
/// position.
const HEARTBEAT: Duration = Duration::from_millis(250);
/// The longer heartbeat interval for a node that has all records and knows the durable LSN.
const IDLE_HEARTBEAT: Duration = Duration::from_millis(900);
/// The timeout of an RPC that appends log records to a node's segments.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The backoff after a failed attempt to send log records to a node.
const PAUSE: Duration = Duration::from_millis(100);

type AppendRpcResult = Result<Vec<AppendAck>, RpcError>;

/// An append's reply, and each copy's known position when the append was sent.
type AppendReplyWithPositions = (AppendRpcResult, Vec<Lsn>);

struct RecordSenderTask {
    shared: Arc<SharedWriterState>,
    volume: VolumeId,
    group: GroupIndex,
    place: SegmentNodeAddress,
    copies: Vec<u32>,
    wakeup: Arc<Notify>,
    /// The durable LSN (VDL) announced in the last RPC, and its time. None after a failure.
    announced: Option<(Lsn, Instant)>,
}

/// Keeps one task that sends log records for each protection group and node. Stops a task if its node's set of copies has changed.
pub(super) fn arrange(shared: &Arc<SharedWriterState>) {
    let layout = shared.reading.layout();
    let mut inner = shared.lock();
    for (group, places) in &layout.groups {
        let wanted = places.by_node();
        let senders = inner.senders.entry(*group).or_default();
        senders.retain(|place, sender| {
            let stays = wanted.get(place) == Some(&sender.copies);
            if !stays {
                sender.task.abort();
            }
            stays
        });
        for (place, copies) in wanted {
            senders.entry(place.clone()).or_insert_with(|| {
                let wakeup = Arc::new(Notify::new());
                let task = RecordSenderTask {
                    shared: shared.clone(),
                    volume: layout.volume.clone(),
                    group: *group,
                    place,
                    copies: copies.clone(),
                    wakeup: wakeup.clone(),
                    announced: None,
                };
                let task = tokio::spawn(task.run()).abort_handle();
                RecordSenderHandle {
                    copies,
                    wakeup,
                    task,
                    due: Lsn(0),
                    sent: Lsn(0),
                    lane: CommitFastPathConnection::default(),
                    latency: Duration::ZERO,
                }
            });
        }
    }
}

impl RecordSenderTask {
    async fn run(mut self) {
        let mut calls: JoinSet<AppendReplyWithPositions> = JoinSet::new();
        let mut opening = JoinSet::new();
        let mut beat = tokio::time::interval(HEARTBEAT);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.rewind();
        loop {
            while calls.len() < CALLS_MAX
                && let Some(append) = self.next(false)
            {
                self.send(&mut calls, append);
            }
            tokio::select! {
                Some(answer) = calls.join_next(), if !calls.is_empty() => {
                    let answer = answer.expect("a call neither panics nor is ended");
                    if !self.on_append_response(answer, calls.is_empty()).await {
                        calls = JoinSet::new();
                        self.announced = None;
                        self.rewind();
                        tokio::time::sleep(PAUSE).await;
                    }
                }
                () = self.wakeup.notified() => {}
                _ = beat.tick() => {
                    self.reconcile_lane(&mut opening);
                    if calls.is_empty()
                        && !self.is_up_to_date()
                        && let Some(append) = self.next(true)
                    {
                        self.send(&mut calls, append);
                    }
                }
            }
        }
    }

    /// Makes the next append RPC resend from the position that this node's copies have confirmed.
    fn rewind(&self) {
        let stand = self.lowest_scl();
        if let Some(sender) = self.shared.lock().sender(self.group, &self.place) {
            sender.sent = stand;
        }
    }

    fn reconcile_lane(&self, opening: &mut JoinSet<()>) {
        if !self
            .shared
            .lock()
            .sender(self.group, &self.place)
            .is_some_and(|sender| sender.lane.reconcile())
        {
            return;
        }
        let shared = self.shared.clone();
        let group = self.group;
        let place = self.place.clone();
        *opening = JoinSet::new();
        opening.spawn(async move {
            match shared.caller.open_lane(&place.node, place.address).await {
                Ok(lane) => {
                    if let Some(sender) = shared.lock().sender(group, &place) {
                        sender.lane.free = Some(lane);
                    }
                }
                Err(error) => tracing::debug!(node = %place.node, %error, "no lane was opened"),
            }
        });
    }

    /// The lowest end of a gapless log (SCL) among this node's copies.
    fn lowest_scl(&self) -> Lsn {
        let inner = self.shared.lock();
        let reached = self
            .copies
            .iter()
            .map(|c| inner.core.reach_of(self.group, *c));
        reached.min().unwrap_or_default()
    }

    /// Whether the node has all records and knows the durable LSN, so that a heartbeat would carry nothing new.
    fn is_up_to_date(&self) -> bool {
        let complete = self.shared.lock().core.complete(self.group);
        let sent = self
            .shared
            .lock()
            .sender(self.group, &self.place)
            .map_or(Lsn(0), |sender| sender.sent);
        self.announced
            .is_some_and(|(vdl, at)| vdl == complete.vdl && at.elapsed() < IDLE_HEARTBEAT)
            && self.lowest_scl() >= complete.tail.max(sent)
    }

    /// Builds the next append RPC for this node. With `even_empty`, builds one even without records, as a heartbeat.
    fn next(&mut self, even_empty: bool) -> Option<AppendRequest> {
        let inner = &mut *self.shared.lock();
        let log = inner.logs.get(&self.group);
        let sender = inner.senders.get_mut(&self.group)?.get_mut(&self.place)?;
        let records = match log {
            Some(log) if sender.sent < sender.due.min(log.last()) => {
                log.after(sender.sent, BATCH_BYTES_MAX)
            }
            _ if even_empty => Vec::new(),
            _ => return None,
        };
        if let Some(last) = records.last() {
            sender.sent = last.header.lsn;
        }
        Some(AppendRequest {
            volume: self.volume.clone(),
            group: self.group,
            copies: self.copies.clone(),
            append: AppendMessage {
                epochs: inner.core.epochs(self.group)?,
                complete: inner.core.complete(self.group),
                records,
            },
        })
    }

    fn send(&mut self, calls: &mut JoinSet<AppendReplyWithPositions>, append: AppendRequest) {
        self.announced = Some((append.append.complete.vdl, Instant::now()));
        let shared = self.shared.clone();
        let place = self.place.clone();
        let payload = append.payload_bytes();
        let reach_of = |copy: &u32| shared.lock().core.reach_of(self.group, *copy);
        let before = self.copies.iter().map(reach_of).collect();
        calls.spawn(async move {
            let call =
                shared
                    .caller
                    .call(&place.node, place.address, APPEND, &append, CALL_TIMEOUT);
            let begun = Instant::now();
            let answer: AppendRpcResult = call.await;
            if answer.is_ok() && payload > 0 {
                shared
                    .lock()
                    .note_latency(append.group, &place, begun.elapsed());
            }
            // Count only delivered bytes, or retries to a node that is down would inflate the metric.
            if answer.is_ok() {
                shared.sent_bytes.fetch_add(payload, Ordering::Relaxed);
            }
            (answer, before)
        });
    }

    /// Processes a node's response to an append RPC. `alone` says that no other RPC was in flight. Returns false if sending must
    /// restart from the acknowledged position.
    async fn on_append_response(
        &self,
        (answer, before): AppendReplyWithPositions,
        alone: bool,
    ) -> bool {
        let answers = match answer {
            Ok(answers) if answers.len() == self.copies.len() => answers,
            Ok(_) => return false,
            Err(e) => {
                tracing::debug!(group = %self.group, error = %e, "records were not accepted");
                return false;
            }
        };
        let mut is_intact = true;
        for ((copy, before), reached) in self.copies.iter().zip(before).zip(answers) {
            match reached {
                // Replies can arrive out of order. A copy has lost records only if it reports an LSN below the one known before the
                // RPC was sent.
                Ok(scl) => self.reached(*copy, scl, alone && scl < before),
                Err(SegmentRpcError::Refused(SegmentRejection::Epoch(_))) => {
                    self.shared.end(PageIoError::Fenced);
                }
                Err(SegmentRpcError::Refused(SegmentRejection::NotAdopted)) => {
                    is_intact = false;
                    self.have_adopted(*copy).await;
                }
                Err(e) => {
                    tracing::debug!(group = %self.group, copy, error = %e, "records were not accepted");
                    is_intact = false;
                }
            }
        }
        is_intact
    }

    fn reached(&self, copy: u32, scl: Lsn, has_lost: bool) {
        let mut inner = self.shared.lock();
        if has_lost {
            inner.core.fell_back(self.group, copy, scl);
        }
        if inner.reached(self.group, copy, scl) {
            drop(inner);
            self.shared.wake_waiters();
        }
    }

    async fn have_adopted(&self, copy: u32) {
        let adopt = {
            let inner = self.shared.lock();
            let Some(epochs) = inner.core.epochs(self.group) else {
                return;
            };
            AdoptTruncationsMessage {
                epochs,
                history: inner.core.history().clone(),
                tail: inner.core.complete(self.group).tail,
            }
        };
        let segment = SegmentId {
            volume: self.volume.clone(),
            group: self.group,
            copy,
        };
        let question = AdoptTruncationsRequest { segment, adopt };
        let SegmentNodeAddress { node, address } = &self.place;
        let call = self
            .shared
            .caller
            .call(node, *address, ADOPT, &question, CALL_TIMEOUT);
        match call.await {
            Ok(AppendAck::Ok(scl)) => self.reached(copy, scl, false),
            Ok(AppendAck::Err(SegmentRpcError::Refused(SegmentRejection::Epoch(_)))) => {
                self.shared.end(PageIoError::Fenced);
            }
            Ok(AppendAck::Err(e)) => tracing::debug!(copy, error = %e, "a history was not adopted"),
            Err(e) => tracing::debug!(copy, error = %e, "a history was not adopted"),
        }
    }
}
