//! An agent's updates of the database's catalog record: it reads the latest version, and writes with compare-and-set.

use std::net::SocketAddr;

use quorate_base::{Epoch, UnixMillis};
use quorate_control::{
    CatalogKeyValueMap, DiskRollback, DiskRollbackCounter, StoredRecord, Txn, TxnOutcome,
};
use quorate_rds::model::{CopyDataLossEvidence, InstanceMemberLifecycle};

use crate::agent_effects::{AgentEffect, PATIENCE_MS};
use crate::database_record::{DatabaseCatalogRecord, database, node_id};
use crate::simulation::{CatalogProposal, Simulation, SimulationEvent};

/// Maximum attempts at a compare-and-set of the catalog record, when other writers keep coming first.
const CHANGE_ATTEMPTS_MAX: u32 = 16;
/// A node's update of the database's catalog record, conditional on the version that it read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConditionalRecordUpdate {
    State(InstanceMemberLifecycle),
    Address,
    /// Rewrites the catalog record unchanged, so that every pending compare-and-set on an older revision fails.
    Claim,
    /// Gives a standby a new incarnation number, which marks its data as a new copy of the database. Does nothing if the catalog
    /// lists that standby as promotable.
    Anew,
    RolledBack,
    ShortLog,
    Serving(u64),
    Followable(u64),
    Down(u64),
    InSync(u64, (usize, u32)),
    NotInSync(u64),
}

impl Simulation {
    /// Handles the reply to a linearizable catalog read, by proposing the node's pending update on the state that was read.
    pub(crate) fn newest(&mut self, node: usize, turn: u64, store: CatalogKeyValueMap) {
        if self.nodes[node].agent.turn != turn {
            return;
        }
        self.update_view(node, store);
        let Some(effect) = self.nodes[node].agent.queue.front().copied() else {
            return;
        };
        let AgentEffect::Change(change) = effect else {
            return self.proceed(node);
        };
        let Some(stored) = database(&self.nodes[node].view) else {
            return self.proceed(node);
        };
        let record = changed(&stored, node, change, UnixMillis(self.now));
        let insists = match change {
            ConditionalRecordUpdate::Claim => true,
            ConditionalRecordUpdate::NotInSync(_) => !self.rules.forget_unknown_declaration,
            _ => false,
        };
        if record == stored.record && !insists {
            return self.proceed(node);
        }
        let txn = Txn::new().replace(&stored, &record);
        let turn = self.next_turn(node);
        let boot = self.nodes[node].boot;
        let proposal = CatalogProposal {
            from: node,
            boot,
            txn,
            turn: Some(turn),
            term: None,
            until: 0,
        };
        match (change, self.region.leader) {
            (ConditionalRecordUpdate::InSync(_, (standby, _)), Some(_))
                if self.should_inject_fault(80) =>
            {
                let late = self.inject_at_sync_declaration(node, standby);
                self.after(late, SimulationEvent::Propose(proposal));
            }
            (_, Some(leader)) => self.send(node, leader, SimulationEvent::Propose(proposal)),
            (_, None) => {}
        }
        self.after(PATIENCE_MS, SimulationEvent::GiveUp(node, turn));
    }

    fn next_turn(&mut self, node: usize) -> u64 {
        self.nodes[node].agent.turn += 1;
        self.nodes[node].agent.turn
    }

    /// Completes the current atomic action of a node's agent, and schedules the next one.
    fn proceed(&mut self, node: usize) {
        let turn = self.next_turn(node);
        match self.nodes[node].agent.queue.pop_front() {
            Some(AgentEffect::Change(ConditionalRecordUpdate::RolledBack)) => {
                self.nodes[node].has_older_disk = false
            }
            Some(AgentEffect::Change(ConditionalRecordUpdate::ShortLog)) => {
                self.nodes[node].has_short_log = false
            }
            _ => {}
        }
        self.after(1, SimulationEvent::Act(node, turn));
    }

    pub(crate) fn answered(
        &mut self,
        node: usize,
        turn: u64,
        outcome: TxnOutcome,
        store: CatalogKeyValueMap,
    ) {
        self.update_view(node, store);
        if self.nodes[node].agent.turn != turn {
            return;
        }
        if matches!(outcome, TxnOutcome::Committed(_)) {
            return self.proceed(node);
        }
        self.nodes[node].agent.attempts += 1;
        if self.nodes[node].agent.attempts > CHANGE_ATTEMPTS_MAX {
            return self.abandon(node);
        }
        let turn = self.next_turn(node);
        self.after(1, SimulationEvent::Act(node, turn));
    }
}

/// The database's catalog record after applying a node's update to it.
fn changed(
    stored: &StoredRecord<DatabaseCatalogRecord>,
    node: usize,
    change: ConditionalRecordUpdate,
    now: UnixMillis,
) -> DatabaseCatalogRecord {
    let mut record = stored.record.clone();
    let topology = &mut record.topology;
    let own = node_id(node);
    match change {
        ConditionalRecordUpdate::State(state) => topology.set_state(&own, state, now),
        ConditionalRecordUpdate::Address => {
            let port = 5_000 + u16::try_from(node).unwrap_or_default();
            topology.set_address(&own, SocketAddr::from(([127, 0, 0, 1], port)));
        }
        ConditionalRecordUpdate::Claim => {}
        ConditionalRecordUpdate::ShortLog => topology.fall_behind(&own, CopyDataLossEvidence::Log),
        ConditionalRecordUpdate::RolledBack => {
            let found = DiskRollbackCounter::default();
            topology.note_rollback(
                &own,
                DiskRollback {
                    found,
                    expected: DiskRollbackCounter { count: 1, ..found },
                },
            );
        }
        ConditionalRecordUpdate::Anew => {
            let present = topology.members.get(&own).map(|m| m.incarnation);
            if let Some(present) = present {
                topology.begin_incarnation(&own, present, now);
            }
        }
        ConditionalRecordUpdate::Serving(epoch) => {
            topology.serve(&own, Epoch(epoch));
        }
        ConditionalRecordUpdate::Followable(epoch) => topology.become_followable(Epoch(epoch)),
        ConditionalRecordUpdate::Down(epoch) => topology.report_down(&own, Epoch(epoch)),
        ConditionalRecordUpdate::InSync(epoch, (standby, incarnation)) => {
            let boot = (&node_id(standby), incarnation);
            topology.declare_in_sync(&own, Epoch(epoch), boot);
        }
        ConditionalRecordUpdate::NotInSync(epoch) => topology.withdraw_in_sync(Epoch(epoch)),
    }
    record
}
