//! Injects faults into one host while all database copies are healthy: its disk is rolled back or damaged, or its catalog view stalls.

use crate::database_record::{NODES, database, index_of};
use crate::history_and_violations::InvariantViolation;
use crate::run::{RECOVERY_MS, is_complete, state_of};
use crate::simulation::Simulation;

/// While two hosts are healthy, writes must resume within this time.
const RESUME_MS: u64 = 10_000;
/// The time after which an unrenewed lease has certainly expired.
const LAPSED_MS: u64 = 3_000;

impl Simulation {
    /// Crashes all hosts, and restarts them in random order. One comes back with a rolled-back disk, perhaps from before a
    /// failover.
    pub(crate) fn roll_a_disk_back(&mut self) {
        let node = self.pick(0, NODES as u64 - 1) as usize;
        let older = self.nodes[node].disk.clone();
        if self.pick(0, 1) == 0 {
            self.order_failover();
        }
        self.run_for(1_000);
        self.run_until(RECOVERY_MS, is_complete);
        for any in 0..NODES {
            let lasts = self.pick(100, 6_000);
            self.kill(any, lasts);
        }
        self.observed
            .note(self.now, || format!("the disk of {node} is rolled back"));
        self.nodes[node].disk = older;
        self.nodes[node].has_older_disk = !self.rules.trust_older_disks;
        self.run_for(6_000);
        self.run_until(RECOVERY_MS, |world| {
            is_complete(world) && world.nodes.iter().all(|node| !node.has_older_disk)
        });
    }

    /// Crashes all hosts, and restarts them in random order. One comes back with only the beginning of its log.
    pub(crate) fn damage_a_log(&mut self) {
        let node = self.pick(0, NODES as u64 - 1) as usize;
        self.run_for(1_000);
        self.run_until(RECOVERY_MS, is_complete);
        for any in 0..NODES {
            let lasts = self.pick(100, 6_000);
            self.kill(any, lasts);
        }
        let lost = self.pick(1, 20) as usize;
        if let Some(data) = &mut self.nodes[node].disk.data {
            data.log.truncate(data.log.len().saturating_sub(lost));
            self.nodes[node].has_short_log = !self.rules.trust_short_logs;
            self.observed.note(self.now, || {
                format!("the log of {node} loses {lost} writes")
            });
        }
        self.run_for(6_000);
        self.run_until(RECOVERY_MS, |world| {
            is_complete(world) && world.nodes.iter().all(|node| !node.has_short_log)
        });
    }

    /// The primary's host stops receiving catalog changes, while its lease renewals still get through.
    pub(crate) fn stall_the_primarys_view(&mut self) {
        let Some(primary) =
            database(&self.region.store).and_then(|stored| stored.record.topology.primary)
        else {
            return;
        };
        let node = index_of(&primary);
        self.nodes[node].is_view_stalled = true;
        self.elect((node + 1) % NODES);
        self.run_for(LAPSED_MS);
        let before = self.observed.acknowledged();
        self.run_until(RESUME_MS - LAPSED_MS, |world| {
            world.observed.acknowledged() > before
        });
        self.nodes[node].is_view_stalled = false;
        self.watched(node, self.region.store.clone());
        self.run_until(RECOVERY_MS, is_complete);
    }

    fn run_for(&mut self, ms: u64) {
        let end = self.now + ms;
        while self.now < end {
            self.step();
        }
    }

    fn run_until(&mut self, within_ms: u64, holds: impl Fn(&Simulation) -> bool) {
        let deadline = self.now + within_ms;
        while !holds(self) {
            if self.now > deadline {
                return self.breach(InvariantViolation::Stuck(state_of(self)));
            }
            self.step();
        }
    }
}
