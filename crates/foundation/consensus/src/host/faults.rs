//! Network and disk fault injection, for tests and drills.

use std::collections::HashSet;
use std::io;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::single_group_types::VoterId;

/// The faults injected into one host.
#[derive(Debug, Default)]
pub struct InjectedFaults {
    cut: Mutex<HashSet<VoterId>>,
    syncs_fail: AtomicBool,
    commits_early: AtomicBool,
}

impl InjectedFaults {
    /// Injects a network partition: drops all Raft messages between this host and `peer`, in both directions.
    pub fn cut(&self, peer: VoterId) {
        self.cut.lock().expect("no holder panics").insert(peer);
    }

    /// Restores all network links that were cut.
    pub fn heal(&self) {
        self.cut.lock().expect("no holder panics").clear();
    }

    /// Injects a fault: makes the log's next fsync fail.
    pub fn fail_syncs(&self) {
        self.syncs_fail.store(true, Ordering::SeqCst);
    }

    /// Injects a bug: a leader commits without waiting for its own fsync. The simulator must catch that.
    pub fn commit_early(&self) {
        self.commits_early.store(true, Ordering::Relaxed);
    }

    pub(crate) fn commits_early(&self) -> bool {
        self.commits_early.load(Ordering::Relaxed)
    }

    pub(crate) fn is_cut(&self, peer: VoterId) -> bool {
        self.cut.lock().expect("no holder panics").contains(&peer)
    }

    pub(crate) fn before_sync(&self) -> io::Result<()> {
        if self.syncs_fail.load(Ordering::SeqCst) {
            return Err(io::Error::other("a sync was made to fail"));
        }
        Ok(())
    }
}
