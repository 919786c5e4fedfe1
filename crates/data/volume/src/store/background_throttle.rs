//! Background work yields to commits.
//!
//! A node has a greater share of the processors than engines have, so the scheduler would let its background work go first. That
//! work sleeps between short steps instead, for as long as the log takes writes.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::log_entry::AppendedLogEnd;
use super::segment_store::SegmentStore;

/// How long throttled background work runs between two sleeps.
const STEP: Duration = Duration::from_micros(500);
/// Throttled background work sleeps for this multiple of the time that it worked.
const REST_FACTOR: u32 = 4;
/// Maximum sleep of throttled background work. A long step mostly waited for the disk, and needs no long sleep.
const REST_MAX: Duration = Duration::from_millis(20);
/// The log counts as idle after this long without writes. It exceeds the interval between batches to a node outside the fastest
/// quorum.
const QUIET_AFTER: Duration = Duration::from_millis(100);

/// Throttles one background task.
pub(super) struct BackgroundThrottle<'a> {
    store: &'a SegmentStore,
    step_began: Instant,
    log_end: AppendedLogEnd,
    busy_until: Instant,
}

/// A guard that suspends the throttling of background work.
#[must_use]
pub struct BackgroundThrottleSuspension<'a>(&'a AtomicUsize);

impl SegmentStore {
    /// Suspends throttling while a caller waits for background work.
    pub fn suspend_throttling(&self) -> BackgroundThrottleSuspension<'_> {
        let hurried = &self.log().hurried;
        hurried.fetch_add(1, Ordering::Relaxed);
        BackgroundThrottleSuspension(hurried)
    }

    pub(super) fn pace(&self) -> BackgroundThrottle<'_> {
        let now = Instant::now();
        BackgroundThrottle {
            store: self,
            step_began: now,
            log_end: self.log().queue().end(),
            busy_until: now,
        }
    }
}

impl Drop for BackgroundThrottleSuspension<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl BackgroundThrottle<'_> {
    /// Sleeps if throttling requires it. The caller must hold no lock that commits or reads need.
    pub(super) fn rest(&mut self) {
        let worked = self.step_began.elapsed();
        if worked < STEP {
            return;
        }
        if self.yields() {
            std::thread::sleep(REST_MAX.min(worked * REST_FACTOR));
        }
        self.step_began = Instant::now();
    }

    /// Whether background work is throttled in favour of commits. It is not once the log outgrows its usual length, as in a bulk
    /// load.
    pub(super) fn yields(&mut self) -> bool {
        let log = self.store.log();
        let now = Instant::now();
        let end = log.queue().end();
        if std::mem::replace(&mut self.log_end, end) != end {
            self.busy_until = now + QUIET_AFTER;
        }
        now < self.busy_until
            && log.hurried.load(Ordering::Relaxed) == 0
            && self.store.log_bytes() < log.options.log_bytes_kept * 3 / 2
    }
}
