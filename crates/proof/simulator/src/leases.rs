//! Lease renewals. A node counts its lease from sending the request; the leader counts from receipt, once a quorum has confirmed
//! it.

use quorate_control::{CatalogKeyValueMap, EngineReportsByKey};

use crate::database_record::node_id;
use crate::engine::EngineExit;
use crate::node::NodeClockTime;
use crate::simulation::{Simulation, SimulationEvent};

impl Simulation {
    pub(crate) fn renew(&mut self, node: usize) {
        let every = self.lease.lease_ms / 6 * 1_000 / self.nodes[node].rate;
        self.after(every, SimulationEvent::Renew(node));
        if !self.nodes[node].up || (self.lags(node) && !self.rules.renew_without_view) {
            return;
        }
        let boot = self.nodes[node].boot;
        let sent = self.nodes[node].local(self.now);
        if let Some(leader) = self.region.leader {
            self.send(
                node,
                leader,
                SimulationEvent::Renewal(node, boot, sent, leader),
            );
        }
    }

    fn lags(&self, node: usize) -> bool {
        self.nodes[node].view.revision() < self.nodes[node].renewed_at
    }

    pub(crate) fn renewal(&mut self, node: usize, boot: u32, sent: NodeClockTime, to: usize) {
        let received = self.nodes[to].local(self.now);
        let Some(term) = self.nodes[to].leading.as_ref().map(|l| l.term) else {
            return;
        };
        let delay = self.pick(1, 20);
        self.after(
            delay,
            SimulationEvent::Confirm(node, boot, sent, to, received, term),
        );
    }

    pub(crate) fn confirm(
        &mut self,
        node: usize,
        boot: u32,
        sent: NodeClockTime,
        to: usize,
        (received, term): (NodeClockTime, u64),
    ) {
        let leads = self.leader() == Some(to) && self.region.term == term;
        let at = self.instant(received);
        let Some(leading) = self.nodes[to]
            .leading
            .as_mut()
            .filter(|l| leads && l.term == term)
        else {
            return;
        };
        leading
            .table
            .renew(node_id(node), at, EngineReportsByKey::new());
        self.region.confirmed_at = self.now;
        if self.nodes[node].boot == boot {
            self.send(
                to,
                node,
                SimulationEvent::Renewed(node, sent, self.region.store.clone()),
            );
        }
    }

    pub(crate) fn renewed(&mut self, node: usize, sent: NodeClockTime, store: CatalogKeyValueMap) {
        self.nodes[node].renewed_at = store.revision();
        self.watched(node, store);
        if self.lags(node) {
            return;
        }
        let until = NodeClockTime(sent.0 + self.lease.lease_ms);
        let lease = &mut self.nodes[node].lease_until;
        *lease = (*lease).max(Some(until));
        self.nodes[node].hand_on_lease();
        self.arm_watchdog(node);
    }

    /// Arms the watchdog (guard) timer that kills the engine when its node's lease expires.
    pub(crate) fn arm_watchdog(&mut self, node: usize) {
        let Some(engine) = self.nodes[node].engine.as_ref().filter(|e| e.fenced) else {
            return;
        };
        let run = engine.run;
        // Add one millisecond, so that rounding never fires the timer early.
        let at = engine.deadline.0 * 1_000 / self.nodes[node].rate + 1;
        self.after(
            at.saturating_sub(self.now),
            SimulationEvent::Guard(node, run),
        );
    }

    pub(crate) fn guard(&mut self, node: usize, run: u64) {
        let local = self.nodes[node].local(self.now);
        let lapsed = self.nodes[node]
            .engine
            .as_ref()
            .is_some_and(|e| e.run == run && e.fenced && local >= e.deadline);
        if lapsed && !self.rules.no_fence {
            self.observed
                .note(self.now, || format!("the guard of {node} ends its engine"));
            self.nodes[node].end_engine(EngineExit::Killed);
            self.wake(node, 1);
        }
    }
}
