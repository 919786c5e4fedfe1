//! The catalog: the product's `CatalogKeyValueMap` behind a leader that moves. Raft itself is taken as given: one log, and a
//! proposal that was accepted may be answered late or not at all.

use quorate_base::Revision;
use quorate_control::{CatalogKeyValueMap, NodeSessionTable, Txn, TxnOutcome};
use tokio::time::Instant;

use crate::database_record::{DatabaseCatalogRecord, ID, NODES, database, node_id};
use crate::node::{CatalogLeaderState, NodeClockTime};
use crate::simulation::{CatalogProposal, Simulation, SimulationEvent};

/// How long voters wait for a silent leader before they elect another.
const ELECTION_TIMEOUT_MS: u64 = 500;

/// The simulated catalog's committed state, and its Raft leader.
#[derive(Debug, Default)]
pub(crate) struct SimulatedCatalog {
    pub(crate) store: CatalogKeyValueMap,
    pub(crate) leader: Option<usize>,
    pub(crate) term: u64,
    /// Since when the leader has no quorum.
    failing_since: Option<u64>,
    last_index: u64,
    /// When a leader last had a renewal confirmed by a quorum.
    pub(crate) confirmed_at: u64,
}

impl Simulation {
    pub(crate) fn found_catalog(&mut self) {
        self.elect(0);
        let txn = Txn::new().insert(ID, &DatabaseCatalogRecord::placed());
        self.apply(&txn);
    }

    /// Whether this Raft voter is running, and can reach another running voter.
    pub(crate) fn has_quorum(&self, node: usize) -> bool {
        self.nodes[node].runs()
            && (0..NODES)
                .any(|other| other != node && self.nodes[other].runs() && self.linked(node, other))
    }

    /// The catalog's Raft leader, if it has a quorum to commit with.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.region.leader.filter(|leader| self.has_quorum(*leader))
    }

    pub(crate) fn elect(&mut self, node: usize) {
        let former = self.region.leader.replace(node);
        self.region.term += 1;
        self.region.failing_since = None;
        // A new Raft leader first appends a blank log entry.
        self.region.last_index += 1;
        self.region.store.advance(Revision(self.region.last_index));
        let at = self.instant(self.nodes[node].local(self.now));
        let mut table = NodeSessionTable::new(self.lease, at);
        if let Some(former) = former.filter(|former| *former != node) {
            let until = if self.rules.forget_former_leases {
                0
            } else {
                self.region.confirmed_at
            };
            table.shorten_grace(
                node_id(former).zone(),
                self.instant(self.nodes[node].local(until)),
            );
        }
        self.nodes[node].leading = Some(CatalogLeaderState {
            term: self.region.term,
            table,
            silent_since: [None; 3],
            busy_until: 0,
        });
        self.observed
            .note(self.now, || format!("{node} leads the catalog"));
    }

    pub(crate) fn election(&mut self) {
        self.after(100, SimulationEvent::Election);
        if self.leader().is_some() {
            self.region.failing_since = None;
            if self.should_inject_fault(3) {
                let node = self.pick(0, NODES as u64 - 1) as usize;
                if self.region.leader != Some(node) && self.has_quorum(node) {
                    self.elect(node);
                }
            }
        } else {
            let since = *self.region.failing_since.get_or_insert(self.now);
            let candidate = (0..NODES).find(|node| self.has_quorum(*node));
            if let Some(node) = candidate.filter(|_| self.now - since >= ELECTION_TIMEOUT_MS) {
                self.elect(node);
            }
        }
        // A deposed Raft leader steps down once it can reach the new leader.
        for node in 0..NODES {
            let deposed = self.nodes[node]
                .leading
                .as_ref()
                .is_some_and(|l| l.term < self.region.term);
            let hears = self
                .region
                .leader
                .is_some_and(|leader| self.linked(node, leader));
            if deposed && hears && self.nodes[node].runs() && self.pick(0, 3) == 0 {
                self.nodes[node].leading = None;
            }
        }
    }

    /// Converts a time on a simulated node's clock to an `Instant`, which the table of node leases requires.
    pub(crate) fn instant(&self, at: NodeClockTime) -> Instant {
        self.observed.origin + std::time::Duration::from_millis(at.0)
    }

    /// Delivers a proposal to the catalog, which commits it at once, late, or never.
    pub(crate) fn propose(&mut self, proposal: CatalogProposal) {
        let from = proposal.from;
        let Some(leader) = self.leader().filter(|leader| self.linked(from, *leader)) else {
            if self.now < proposal.until && self.nodes[from].boot == proposal.boot {
                self.after(50, SimulationEvent::Propose(proposal));
            }
            return;
        };
        if let Some(term) = proposal.term
            && (term != self.region.term || leader != from)
        {
            return;
        }
        if self.should_inject_fault(60) {
            // Simulate a slow quorum: the proposal is in the leader's log, but commits after its caller has given up.
            let later = self.pick(100, 4_000);
            self.after(later, SimulationEvent::Propose(proposal));
            return;
        }
        let outcome = self.apply(&proposal.txn);
        if self.nodes[from].boot != proposal.boot {
            return;
        }
        let answer = match proposal.turn {
            Some(turn) => SimulationEvent::Answered(from, turn, outcome, self.region.store.clone()),
            None => SimulationEvent::Decided(from),
        };
        self.send(leader, from, answer);
    }

    fn apply(&mut self, txn: &Txn) -> TxnOutcome {
        let before = database(&self.region.store).map(|stored| stored.record);
        self.region.last_index += 1;
        let revision = Revision(self.region.last_index);
        let (outcome, _) = self.region.store.apply(revision, txn);
        if matches!(outcome, TxnOutcome::Committed(_)) {
            self.observe_commit(before.as_ref());
            for node in 0..NODES {
                let delay = self.pick(1, 30);
                if !self.should_inject_fault(100)
                    && self.leader().is_some_and(|l| self.linked(l, node))
                {
                    self.after(
                        delay,
                        SimulationEvent::Watch(node, self.region.store.clone()),
                    );
                }
            }
            let delay = self.pick(1, 60);
            self.after(delay, SimulationEvent::Gateway(self.region.store.clone()));
        }
        outcome
    }

    pub(crate) fn ask_newest(&mut self, node: usize, boot: u32, turn: u64) {
        let Some(leader) = self.leader().filter(|leader| self.linked(node, *leader)) else {
            return;
        };
        if self.nodes[node].boot == boot {
            self.send(
                leader,
                node,
                SimulationEvent::Newest(node, turn, self.region.store.clone()),
            );
        }
    }

    /// Updates a node's view of the catalog, unless the given state is older.
    pub(crate) fn update_view(&mut self, node: usize, store: CatalogKeyValueMap) -> bool {
        let newer = store.revision() > self.nodes[node].view.revision()
            && !self.nodes[node].is_view_stalled;
        if newer {
            self.nodes[node].view = store;
        }
        newer
    }

    pub(crate) fn watched(&mut self, node: usize, store: CatalogKeyValueMap) {
        if self.update_view(node, store) {
            self.wake(node, 1);
        }
    }

    pub(crate) fn gateway_sees(&mut self, store: CatalogKeyValueMap) {
        if store.revision() > self.gateway.revision() {
            self.gateway = store;
        }
    }
}
