//! Delays the volume log's consistency points while a `write()` that the kernel split into FUSE requests is only partly received.
//!
//! A piece that begins at a page boundary and ends inside a page opens a *hold* on its file. No later write is a consistency point
//! until the rest has arrived, or is known not to come.
//!
//! The rest will not come once one of these happens:
//! - The writing thread does anything but read. A write from mapped memory may make it read.
//! - Another thread writes, truncates or syncs the file. These hold the kernel's inode lock throughout.
//! - [`HOLD_MS_MAX`] milliseconds have passed.
//!
//! A read, `stat` or `close` by another thread proves nothing, because these run concurrently with a write.
//!
//! Holds could overlap forever, and so block syncs. A new hold therefore opens only if holds have been open continuously for less
//! than [`CHAIN_MS_MAX`] milliseconds. Otherwise its write waits until none is open.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Maximum time that a partly received write delays consistency points, in milliseconds.
pub const HOLD_MS_MAX: u64 = 100;
/// Once overlapping partial writes have delayed consistency points for this many milliseconds, new ones must wait.
pub const CHAIN_MS_MAX: u64 = 20;

#[derive(Debug, Clone, Copy)]
struct KernelSplitWriteCall {
    /// The file offset at which the next piece of this split `write()` call is expected.
    next: u64,
    thread: u32,
    ends: Instant,
}

/// The `write()` calls that the kernel split and has only partly delivered. They delay consistency points in the volume's log.
#[derive(Debug, Default)]
pub(crate) struct PartlyReceivedWriteCalls {
    open: HashMap<u64, KernelSplitWriteCall>,
    /// Since when there has continuously been at least one `write()` call that is only partly received.
    since: Option<Instant>,
}

impl PartlyReceivedWriteCalls {
    pub(crate) fn none_open(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether a write from `from` to `to` may be the first piece of a larger `write()` that the kernel split.
    pub(crate) fn would_open(from: u64, to: u64, page_bytes: u64) -> bool {
        from.is_multiple_of(page_bytes) && !to.is_multiple_of(page_bytes)
    }

    /// Whether this write is the next piece of the file's partly received write.
    pub(crate) fn continues(&self, ino: u64, from: u64, thread: u32) -> bool {
        self.open
            .get(&ino)
            .is_some_and(|hold| hold.next == from && hold.thread == thread)
    }

    /// Whether partial writes have delayed consistency points for so long that a new one must wait.
    pub(crate) fn too_old(&self, now: Instant) -> bool {
        self.since
            .is_some_and(|since| now.duration_since(since) > Duration::from_millis(CHAIN_MS_MAX))
    }

    /// Records a FUSE write, which may start, continue or complete a `write()` that the kernel split into pieces.
    pub(crate) fn written(
        &mut self,
        ino: u64,
        (from, to): (u64, u64),
        thread: u32,
        page_bytes: u64,
        now: Instant,
    ) {
        let goes_on = self.continues(ino, from, thread) && !to.is_multiple_of(page_bytes);
        if goes_on {
            let hold = self.open.get_mut(&ino).expect("the hold was found");
            hold.next = to;
            return;
        }
        self.end(ino);
        if PartlyReceivedWriteCalls::would_open(from, to, page_bytes) {
            let ends = now + Duration::from_millis(HOLD_MS_MAX);
            let hold = KernelSplitWriteCall {
                next: to,
                thread,
                ends,
            };
            self.open.insert(ino, hold);
            self.since.get_or_insert(now);
        }
    }

    /// Stops waiting for the rest of the file's partly received write, if it has one.
    pub(crate) fn end(&mut self, ino: u64) {
        self.open.remove(&ino);
        self.ended();
    }

    /// Stops waiting for the rest of a thread's partly received writes, since it has started another operation.
    pub(crate) fn end_of_thread(&mut self, thread: u32) {
        self.open.retain(|_, hold| hold.thread != thread);
        self.ended();
    }

    /// Stops waiting for the partly received writes that have timed out.
    pub(crate) fn end_overdue(&mut self, now: Instant) {
        self.open.retain(|_, hold| hold.ends > now);
        self.ended();
    }

    /// When the next partly received write times out.
    pub(crate) fn next_end(&self) -> Option<Instant> {
        self.open.values().map(|hold| hold.ends).min()
    }

    fn ended(&mut self) {
        if self.open.is_empty() {
            self.since = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: u64 = 8192;

    #[test]
    fn half_a_page_opens_a_hold_and_its_rest_ends_it() {
        let mut holds = PartlyReceivedWriteCalls::default();
        let now = Instant::now();
        holds.written(5, (PAGE, PAGE + 4096), 1, PAGE, now);
        assert!(!holds.none_open());
        holds.written(5, (PAGE + 4096, PAGE + 5000), 1, PAGE, now);
        assert!(!holds.none_open());
        holds.written(5, (PAGE + 5000, 2 * PAGE), 1, PAGE, now);
        assert!(holds.none_open());
    }

    #[test]
    fn appends_inside_a_page_and_whole_pages_open_none() {
        let mut holds = PartlyReceivedWriteCalls::default();
        let now = Instant::now();
        holds.written(5, (100, 200), 1, PAGE, now);
        holds.written(5, (0, 2 * PAGE), 1, PAGE, now);
        assert!(holds.none_open());
    }

    #[test]
    fn another_thread_ends_nothing_but_the_same_one_does() {
        let mut holds = PartlyReceivedWriteCalls::default();
        let now = Instant::now();
        holds.written(5, (0, 100), 1, PAGE, now);
        holds.end_of_thread(2);
        assert!(!holds.none_open());
        holds.end_of_thread(1);
        assert!(holds.none_open());
    }

    #[test]
    fn time_ends_holds_and_old_chains_take_no_more() {
        let mut holds = PartlyReceivedWriteCalls::default();
        let now = Instant::now();
        holds.written(5, (0, 100), 1, PAGE, now);
        let later = now + Duration::from_millis(CHAIN_MS_MAX + 1);
        assert!(!holds.too_old(now));
        assert!(holds.too_old(later));
        holds.end_overdue(later);
        assert!(!holds.none_open());
        holds.end_overdue(now + Duration::from_millis(HOLD_MS_MAX));
        assert!(holds.none_open());
        assert!(!holds.too_old(later));
    }
}
