//! A node's queue for heavy work, such as database copies and snapshots, shared by all its agents. Promotions bypass it.
//!
//! Work waits only for work that is at least as urgent. A permit blocks others for `BLOCKS_MAX` at most, so a copy that takes hours
//! or hangs cannot stop the node.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

const BLOCKS_MAX: Duration = Duration::from_secs(20);
/// The polling interval: no notification is sent when a permit times out.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// The status detail that a member reports while it waits in the node's queue for heavy work.
pub const QUEUED: &str = "it is queued behind other work on its node";

/// Kinds of heavy work, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HeavyWorkKind {
    /// Starting an engine that clients wait for.
    Recovery,
    /// Creating, copying, rewinding or starting a database copy that no client waits for.
    Build,
    /// Taking a snapshot.
    Snapshot,
    /// A trial restore.
    Trial,
}

/// A node's priority queue that limits concurrent heavy work, such as database copies and snapshots. Cheap to clone.
#[derive(Debug, Clone)]
pub struct HeavyWorkQueue(Arc<HeavyWorkQueueState>);

#[derive(Debug)]
struct HeavyWorkQueueState {
    slots: usize,
    queue: Mutex<HeavyWorkTicketTable>,
    released: Notify,
}

#[derive(Debug, Default)]
struct HeavyWorkTicketTable {
    issued: u64,
    /// All tickets of the heavy-work queue, in order of priority and arrival, each with the time at which it was granted.
    turns: BTreeMap<(HeavyWorkKind, u64), Option<Instant>>,
}

/// A ticket in a node's heavy-work queue. Dropping it lets the next job run.
#[derive(Debug)]
pub struct HeavyWorkTicket {
    turns: HeavyWorkQueue,
    place: (HeavyWorkKind, u64),
}

impl Default for HeavyWorkQueue {
    /// A heavy-work queue whose concurrency leaves half of the processors to the running databases.
    fn default() -> HeavyWorkQueue {
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        HeavyWorkQueue::with_slots(processors.div_ceil(2))
    }
}

impl HeavyWorkQueue {
    fn with_slots(slots: usize) -> HeavyWorkQueue {
        HeavyWorkQueue(Arc::new(HeavyWorkQueueState {
            slots,
            queue: Mutex::default(),
            released: Notify::new(),
        }))
    }

    /// Joins the queue.
    #[must_use]
    pub fn join(&self, work: HeavyWorkKind) -> HeavyWorkTicket {
        let mut queue = self.queue();
        queue.issued += 1;
        let place = (work, queue.issued);
        queue.turns.insert(place, None);
        HeavyWorkTicket {
            turns: self.clone(),
            place,
        }
    }

    /// Keeps the ticket `held` in the heavy-work queue for `work`, or releases it if there is no work. Returns true if the caller
    /// may go ahead.
    ///
    /// Reconcile loops use this instead of waiting, so that they still see a failover while they are queued.
    pub fn admits(&self, held: &mut Option<HeavyWorkTicket>, work: Option<HeavyWorkKind>) -> bool {
        if held.as_ref().map(|turn| turn.place.0) != work {
            *held = work.map(|work| self.join(work));
        }
        held.as_ref().is_none_or(HeavyWorkTicket::is_granted)
    }

    fn queue(&self) -> MutexGuard<'_, HeavyWorkTicketTable> {
        self.0.queue.lock().expect("no holder of the lock panics")
    }
}

impl HeavyWorkTicket {
    fn is_granted(&self) -> bool {
        let turns = &mut self.turns.queue().turns;
        if turns[&self.place].is_some() {
            return true;
        }
        let mut ahead = turns
            .range(..self.place)
            .filter(|(_, granted)| granted.is_none_or(|at| at.elapsed() < BLOCKS_MAX));
        let is_free = ahead.nth(self.turns.0.slots - 1).is_none();
        turns.insert(self.place, is_free.then(Instant::now));
        is_free
    }

    /// Waits until the node's heavy-work queue grants this ticket.
    pub async fn granted(&self) {
        loop {
            let released = self.turns.0.released.notified();
            if self.is_granted() {
                return;
            }
            tokio::select! {
                () = released => {}
                () = tokio::time::sleep(POLL_EVERY) => {}
            }
        }
    }

    /// Waits until the ticket `held` in the heavy-work queue is granted; forever if it is not queued.
    pub async fn wait_for_grant(held: Option<&HeavyWorkTicket>) {
        match held.filter(|turn| turn.turns.queue().turns[&turn.place].is_none()) {
            Some(turn) => turn.granted().await,
            None => std::future::pending().await,
        }
    }
}

impl Drop for HeavyWorkTicket {
    fn drop(&mut self) {
        self.turns.queue().turns.remove(&self.place);
        self.turns.0.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_goes_by_urgency_and_then_by_arrival() {
        let turns = HeavyWorkQueue::with_slots(1);
        let running = turns.join(HeavyWorkKind::Build);
        assert!(running.is_granted());
        let queued = [
            HeavyWorkKind::Trial,
            HeavyWorkKind::Build,
            HeavyWorkKind::Build,
        ]
        .map(|work| turns.join(work));
        assert_eq!(
            queued.each_ref().map(HeavyWorkTicket::is_granted),
            [false; 3]
        );
        assert!(turns.join(HeavyWorkKind::Recovery).is_granted());
        drop(running);
        assert_eq!(
            queued.each_ref().map(HeavyWorkTicket::is_granted),
            [false, true, false]
        );
    }

    #[test]
    fn a_driver_keeps_its_place_until_its_work_changes() {
        let turns = HeavyWorkQueue::with_slots(1);
        let [mut first, mut second] = [None, None];
        for _ in 0..2 {
            assert!(turns.admits(&mut first, Some(HeavyWorkKind::Build)));
            assert!(!turns.admits(&mut second, Some(HeavyWorkKind::Build)));
        }
        assert!(turns.admits(&mut first, None));
        assert!(turns.admits(&mut second, Some(HeavyWorkKind::Build)));
    }

    #[tokio::test(start_paused = true)]
    async fn work_that_hangs_blocks_others_for_a_bounded_time() {
        let turns = HeavyWorkQueue::with_slots(1);
        let began = Instant::now();
        let hanging = turns.join(HeavyWorkKind::Build);
        hanging.granted().await;
        turns.join(HeavyWorkKind::Build).granted().await;
        assert!((BLOCKS_MAX..=BLOCKS_MAX + POLL_EVERY).contains(&began.elapsed()));
    }
}
