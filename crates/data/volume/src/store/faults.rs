//! Disk fault injection, for tests and drills.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// The faults injected into one store.
#[derive(Debug, Default)]
pub struct InjectedFaults {
    syncs_fail: AtomicBool,
    writes_fail: AtomicBool,
    /// A countdown of a log truncation's steps until an injected failure; 0 if no failure is injected.
    steps_left: AtomicU32,
}

impl InjectedFaults {
    /// Injects a fault: makes the log's fsyncs fail.
    pub fn fail_syncs(&self) {
        self.syncs_fail.store(true, Ordering::SeqCst);
    }

    /// Injects a fault: makes the log's writes fail.
    pub fn fail_writes(&self) {
        self.writes_fail.store(true, Ordering::SeqCst);
    }

    /// Injects a fault: the next log truncation fails before its step number `step`, counted from 1.
    pub fn stop_truncation_at(&self, step: u32) {
        self.steps_left.store(step, Ordering::SeqCst);
    }

    pub(super) fn before_sync(&self) -> io::Result<()> {
        fail_if(&self.syncs_fail, "a sync was made to fail")
    }

    pub(super) fn before_write(&self) -> io::Result<()> {
        fail_if(&self.writes_fail, "a write was made to fail")
    }

    pub(super) fn before_step(&self) -> io::Result<()> {
        let left = self.steps_left.load(Ordering::SeqCst);
        self.steps_left
            .store(left.saturating_sub(1), Ordering::SeqCst);
        if left == 1 {
            return Err(io::Error::other("a truncation was made to stop"));
        }
        Ok(())
    }
}

fn fail_if(broken: &AtomicBool, why: &'static str) -> io::Result<()> {
    match broken.load(Ordering::SeqCst) {
        true => Err(io::Error::other(why)),
        false => Ok(()),
    }
}
