//! Small page reads on lanes: the reading thread asks a node itself, and one thread of that node answers.
//!
//! An ordinary call wakes several tasks on each side, which costs more than reading a page. A lane gets one attempt. After any
//! other outcome than the pages, the caller makes a hedged read, which deals with failures.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::runtime::Handle;

use quorate_region::transport::{BlockingRpcClient, RpcClient};

use crate::segment_layout::SegmentNodeAddress;
use crate::segment_rpc::{PageReadRequest, PageReadResponse, READ};

/// The most bytes of pages in one read. A larger answer might not fit into the socket's buffer.
pub(crate) const BYTES_MAX: usize = 64 << 10;
/// Each lane occupies a thread of its node, until it has been idle for a minute.
const LANES_MAX: usize = 8;
/// One more lane is opened after this many reads have found none free, so that occasional reads open none.
const READS_PER_OPENING: u32 = 16;
/// The pause after a failed opening. Nodes of earlier releases refuse every attempt.
const REOPEN_AFTER: Duration = Duration::from_secs(10);

/// The lanes for page reads, by node.
#[derive(Clone, Default)]
pub(crate) struct ReadLanes(Arc<Mutex<BTreeMap<SegmentNodeAddress, NodeReadLanes>>>);

#[derive(Default)]
struct NodeReadLanes {
    /// The lane that was used last comes last: its thread is the likeliest to be in a processor's cache.
    free: Vec<BlockingRpcClient>,
    /// The lanes that are free, in use or being opened.
    count: usize,
    reads_without: u32,
    failed_at: Option<Instant>,
}

impl NodeReadLanes {
    /// Counts a read that found no free lane. True if the caller should open one.
    fn wants_another(&mut self) -> bool {
        self.reads_without = self.reads_without.saturating_add(1);
        let opens = self.reads_without >= READS_PER_OPENING
            && self.count < LANES_MAX
            && self.failed_at.is_none_or(|at| at.elapsed() >= REOPEN_AFTER);
        if opens {
            self.reads_without = 0;
            self.count += 1;
        }
        opens
    }
}

/// The result of a page read's one attempt on a lane.
pub(crate) enum LaneReadOutcome {
    Pages(Vec<Bytes>),
    /// No lane was free, or it had been closed.
    NoLane,
    /// The segment refused the read, or did not answer in time.
    SegmentFailed,
}

impl ReadLanes {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<SegmentNodeAddress, NodeReadLanes>> {
        self.0.lock().expect("no holder panics")
    }

    /// Reads pages on a free lane to `place`, and blocks for at most `within`. Opens lanes in the background as they are needed.
    pub(crate) fn read(
        &self,
        (caller, runtime): (&Arc<RpcClient>, &Handle),
        place: &SegmentNodeAddress,
        request: &PageReadRequest,
        within: Duration,
    ) -> LaneReadOutcome {
        let mut lane = {
            let mut all = self.lock();
            let lanes = all.entry(place.clone()).or_default();
            let Some(lane) = lanes.free.pop() else {
                if lanes.wants_another() {
                    runtime.spawn(self.clone().open(caller.clone(), place.clone()));
                }
                return LaneReadOutcome::NoLane;
            };
            lane
        };
        let deadline = Instant::now() + within;
        let answer = lane
            .ask(READ, request)
            .and_then(|()| lane.answer::<PageReadResponse>(deadline));
        // A lane with a late answer is closed: the next read on it would wait behind that one.
        let is_usable = matches!(answer, Ok(Some(_)));
        self.give_back(place, is_usable.then_some(lane));
        match answer {
            Ok(Some(Ok(pages))) if pages.len() == request.pages.len() => {
                LaneReadOutcome::Pages(pages)
            }
            Ok(_) => LaneReadOutcome::SegmentFailed,
            Err(error) => {
                tracing::debug!(node = %place.node, %error, "a lane for reads is broken");
                LaneReadOutcome::NoLane
            }
        }
    }

    async fn open(self, caller: Arc<RpcClient>, place: SegmentNodeAddress) {
        let opened = caller.open_lane(&place.node, place.address).await;
        if let Err(error) = &opened {
            tracing::debug!(node = %place.node, %error, "no lane for reads was opened");
            self.lock().entry(place.clone()).or_default().failed_at = Some(Instant::now());
        }
        self.give_back(&place, opened.ok());
    }

    /// Makes a counted lane free, or stops counting one that is gone.
    fn give_back(&self, place: &SegmentNodeAddress, lane: Option<BlockingRpcClient>) {
        let mut all = self.lock();
        let lanes = all.entry(place.clone()).or_default();
        match lane {
            Some(lane) => lanes.free.push(lane),
            None => lanes.count -= 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lanes_are_opened_for_frequent_reads_up_to_their_limit() {
        let mut lanes = NodeReadLanes::default();
        let mut opened = |reads| (0..reads).filter(|_| lanes.wants_another()).count();
        assert_eq!(opened(READS_PER_OPENING - 1), 0);
        assert_eq!(opened(1), 1);
        assert_eq!(opened(10_000), LANES_MAX - 1);
        lanes.count = 0;
        lanes.failed_at = Some(Instant::now());
        assert!(!lanes.wants_another());
    }
}
