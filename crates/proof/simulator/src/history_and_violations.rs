//! The client operations that a simulation records for its checkers, and the violations that they find.

use std::collections::{BTreeMap, BTreeSet};

use quorate_oracle::WriteId;
use quorate_oracle::durability::{
    DurabilityVerdict, WriteAttempt, WriteHistory, WriteOutcome, check_ledger,
};
use quorate_oracle::fencing::{
    FencingHistory, FencingViolation, PrimaryWriteAck, WritesHeldAtPromotion, check_fencing,
};
use quorate_oracle::promotion::{PromotionSnapshot, PromotionViolation, check_promotion};
use tokio::time::Instant;

use crate::database_record::{DatabaseCatalogRecord, database, index_of, node_id};
use crate::simulation::{Simulation, SimulationEvent};

/// How many lines of the event trace are kept.
const STORY_LINES_MAX: usize = 400;

/// For this long after a running node was taken for dead, the checker attributes a new primary's start to that mistake.
const WRONG_FOR_MS: u64 = 5_000;

/// A violated guarantee that the simulation found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InvariantViolation {
    /// The final primary's data does not match the acknowledged writes.
    Ledger(DurabilityVerdict),
    /// Epoch fencing was violated.
    Fencing(FencingViolation),
    /// A standby was promoted although it was not safe to promote.
    Promotion(PromotionViolation),
    /// Split brain: a primary in an unreachable zone was still running when its successor took over.
    ServesBeside {
        /// The node on which the replaced primary was still running.
        old: String,
        /// The epoch of the new primary that had taken over.
        epoch: u64,
    },
    /// A complete copy of the database was removed before its replacement was ready.
    ThrownAway {
        /// The node that held the copy.
        node: String,
    },
    /// A new copy of the database reuses an earlier copy's incarnation number, so stale catalog entries about the earlier copy
    /// apply to it.
    ReusedIncarnation {
        /// The node that made the copy.
        node: String,
        /// The reused incarnation number.
        incarnation: u32,
    },
    /// The catalog accepted a record update from a replaced primary. The update marked the old epoch as serving, or erased a
    /// failover that was still in progress.
    Outdated {
        /// The epoch of the current primary, which replaced the one that wrote.
        epoch: u64,
    },
    /// A needless failover: a primary was considered dead although its engine was running.
    Needless {
        /// The node of the primary that was wrongly considered dead.
        old: String,
    },
    /// The database did not come back after the faults had ended.
    Stuck(String),
}

/// The operation histories and the violations that a simulation has recorded so far.
#[derive(Debug)]
pub(crate) struct HistoryAndViolations {
    /// The instant that serves as time zero for the simulated nodes' clocks.
    pub(crate) origin: Instant,
    pub(crate) breaches: Vec<InvariantViolation>,
    pub(crate) story: Vec<String>,
    /// The number of writes accepted through the database's endpoint, as opposed to directly by an engine.
    pub(crate) endpoint_writes: u64,
    pub(crate) promotions: u64,
    attempts: BTreeMap<WriteId, WriteAttempt>,
    acknowledged: BTreeSet<WriteId>,
    fencing: FencingHistory,
    /// The node and incarnation number of every database copy that was created from scratch.
    incarnations: BTreeSet<(usize, u32)>,
    next: u64,
}

impl Default for HistoryAndViolations {
    fn default() -> HistoryAndViolations {
        HistoryAndViolations {
            origin: Instant::now(),
            breaches: Vec::new(),
            story: Vec::new(),
            endpoint_writes: 0,
            promotions: 0,
            attempts: BTreeMap::new(),
            acknowledged: BTreeSet::new(),
            fencing: FencingHistory::default(),
            incarnations: BTreeSet::new(),
            next: 0,
        }
    }
}

impl HistoryAndViolations {
    pub(crate) fn note(&mut self, now: u64, line: impl FnOnce() -> String) {
        if self.story.len() >= STORY_LINES_MAX {
            self.story.remove(0);
        }
        self.story.push(format!("{now:>7} {}", line()));
    }

    /// Records that a client begins a write, whose outcome is unknown until a reply arrives.
    pub(crate) fn attempt(&mut self, now: u64) -> u64 {
        self.next += 1;
        let id = WriteId(self.next);
        let attempt = WriteAttempt {
            id,
            start_us: now,
            end_us: now,
            outcome: WriteOutcome::Unknown,
        };
        self.attempts.insert(id, attempt);
        self.next
    }

    pub(crate) fn end(&mut self, now: u64, id: WriteId, outcome: WriteOutcome) {
        if let Some(attempt) = self.attempts.get_mut(&id) {
            attempt.end_us = now;
            attempt.outcome = outcome;
        }
    }

    pub(crate) fn acknowledge(&mut self, now: u64, node: usize, epoch: u64, write: u64) {
        let write = WriteId(write);
        self.end(now, write, WriteOutcome::Acknowledged);
        self.acknowledged.insert(write);
        let node = node_id(node).to_string();
        self.fencing.acknowledgements.push(PrimaryWriteAck {
            node,
            epoch,
            at: now,
            write,
        });
    }

    pub(crate) fn acknowledged(&self) -> u64 {
        self.acknowledged.len() as u64
    }
}

impl Simulation {
    fn holds(&self, node: usize) -> BTreeSet<WriteId> {
        let data = self.nodes[node].disk.data.as_ref();
        data.map(|data| data.log.iter().copied().map(WriteId).collect())
            .unwrap_or_default()
    }

    /// Observes a catalog commit, and checks any promotion in it.
    pub(crate) fn observe_commit(&mut self, before: Option<&DatabaseCatalogRecord>) {
        let Some(after) = database(&self.region.store).map(|stored| stored.record) else {
            return;
        };
        let topology = &after.topology;
        let now = self.now;
        let epoch = topology.epoch;
        let line = format!(
            "catalog: epoch {epoch} primary {:?} serving {:?} in_sync {} down {} members {:?}",
            topology.primary.as_ref().map(index_of),
            topology.serving.map(|e| e.0),
            topology.in_sync,
            topology.primary_down,
            topology.members.keys().map(index_of).collect::<Vec<_>>(),
        );
        self.observed.note(now, || line);
        let took_word = before.is_some_and(|before| {
            let before = &before.topology;
            let is_undone = before.is_primary_behind() && before.epoch < epoch;
            let forgot = before.failover.is_some() && topology.failover.is_none() && !is_undone;
            forgot || before.serving != topology.serving
        });
        if took_word && !topology.is_serving() {
            self.breach(InvariantViolation::Outdated { epoch: epoch.0 });
        }
        let Some(before) = before.filter(|before| before.topology.epoch < epoch) else {
            return;
        };
        let Some(node) = topology.primary.as_ref() else {
            return;
        };
        self.observed.promotions += 1;
        let old = before.topology.primary.as_ref().map(index_of);
        if let Some(old) = old.filter(|_| before.topology.primary_down) {
            let engine = self.nodes[old].engine.as_ref();
            if engine.is_some_and(|e| e.leads && e.epoch == before.topology.epoch.0) {
                let old = node_id(old).to_string();
                self.breach(InvariantViolation::Needless { old });
            }
        }
        // Do not check the promotion of a node whose disk has lost commits, which the catalog cannot know yet. Other checks, at an
        // engine's start, verify that this node never runs as the primary.
        if self.nodes[index_of(node)].has_older_disk || self.nodes[index_of(node)].has_short_log {
            return;
        }
        let promotion = PromotionSnapshot {
            at: now,
            epoch: epoch.0,
            node: node.to_string(),
            in_sync: before.topology.in_sync || topology.resumes,
            acknowledged: self.observed.acknowledged.clone(),
            holds: self.holds(index_of(node)),
        };
        if let Some(breach) = check_promotion(&promotion) {
            self.breach(InvariantViolation::Promotion(breach));
        }
    }

    /// Records that a node has made a new copy of the database, and checks that its incarnation number was never used before.
    pub(crate) fn observe_incarnation(&mut self, node: usize, incarnation: u32) {
        if !self.observed.incarnations.insert((node, incarnation)) {
            let node = node_id(node).to_string();
            self.breach(InvariantViolation::ReusedIncarnation { node, incarnation });
        }
    }

    /// Records that an engine starts as the primary of an epoch, for the fencing checks.
    pub(crate) fn observe_beginning(&mut self, node: usize, epoch: u64, silent: bool) {
        let beginning = WritesHeldAtPromotion {
            epoch,
            node: node_id(node).to_string(),
            at: self.now,
            holds: self.holds(node),
        };
        self.observed.fencing.beginnings.push(beginning);
        let beside = (0..self.nodes.len()).find(|other| {
            let runs = *other != node && self.nodes[*other].engine_runs();
            runs && self.nodes[*other]
                .engine
                .as_ref()
                .is_some_and(|e| e.leads && e.epoch < epoch)
        });
        let Some(old) = beside.filter(|_| silent) else {
            return;
        };
        if self.now - self.taken_for_ended[old] <= WRONG_FOR_MS {
            // The old primary's node was taken for dead without waiting for its lease to expire. So check only after one lease
            // period that the old primary has stopped.
            let lease = self.lease.lease_ms + self.lease.margin_ms;
            self.after(lease, SimulationEvent::Outlived(old, epoch));
        } else {
            self.observe_outlived(old, epoch);
        }
    }

    /// Records a split-brain violation if the node `old` still runs a primary of an epoch before `epoch`.
    pub(crate) fn observe_outlived(&mut self, old: usize, epoch: u64) {
        let engine = self.nodes[old].engine.as_ref();
        let leads = engine.is_some_and(|e| e.leads && e.epoch < epoch);
        if leads && self.nodes[old].engine_runs() {
            self.breach(InvariantViolation::ServesBeside {
                old: node_id(old).to_string(),
                epoch,
            });
        }
    }

    pub(crate) fn breach(&mut self, breach: InvariantViolation) {
        self.observed
            .note(self.now, || format!("BREACH {breach:?}"));
        self.observed.breaches.push(breach);
    }

    /// Runs the final checks on the data of the primary that the catalog names.
    pub(crate) fn verify(&mut self) {
        for breach in check_fencing(&self.observed.fencing) {
            self.breach(InvariantViolation::Fencing(breach));
        }
        let Some(primary) = database(&self.region.store).and_then(|d| d.record.topology.primary)
        else {
            return;
        };
        let data = self.nodes[index_of(&primary)]
            .disk
            .data
            .clone()
            .unwrap_or_default();
        let rows: Vec<WriteId> = data.log.into_iter().map(WriteId).collect();
        let attempts = self.observed.attempts.values().copied().collect();
        let verdict = check_ledger(&WriteHistory { attempts }, &rows);
        if !verdict.is_kept() {
            self.breach(InvariantViolation::Ledger(verdict));
        }
    }
}
