//! A model of the controller, which runs on a voter that leads the catalog or believes so. It applies the product's decisions to
//! its view.

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{StoredRecord, Txn};
use quorate_rds::decide::cluster_async_standby::{
    AsyncStandbyStepInputs, SecondStandbyStep, decide_second_standby,
};
use quorate_rds::decide::failover::{FailoverDecision, FailoverInputs, decide_failover};
use quorate_rds::decide::placement::{PlacementCandidate, decide_placement};
use quorate_rds::model::{DesiredInstanceState, QueuedInstanceOperation};

use crate::database_record::{DatabaseCatalogRecord, NODES, database, index_of, node_id};
use crate::simulation::{CatalogProposal, Simulation, SimulationEvent};

/// Interval between the controller's polls.
const POLL_EVERY_MS: u64 = 200;
/// How long a standby's zone may be unreachable before the standby is recreated in another zone.
const REPLACE_AFTER_MS: u64 = 6_000;
/// Timeout for committing a controller's decision to the catalog.
const COMMIT_TIMEOUT_MS: u64 = 1_500;

impl Simulation {
    pub(crate) fn control(&mut self, node: usize) {
        self.after(POLL_EVERY_MS, SimulationEvent::Control(node));
        if !self.nodes[node].up {
            return;
        }
        let now = self.now;
        let at = self.instant(self.nodes[node].local(now));
        let ended = self.ended.map(|ended| {
            let ended = ended.filter(|ended| *ended <= now)?;
            Some(self.instant(self.nodes[node].local(ended)))
        });
        let Some(leading) = self.nodes[node].leading.as_mut() else {
            return;
        };
        leading.table.poll(at);
        let mut alive = [false; NODES];
        for (index, alive) in alive.iter_mut().enumerate() {
            let session = leading.table.session(&node_id(index), at, ended[index]);
            *alive = session.alive;
            let silent = &mut leading.silent_since[index];
            *silent = if *alive { None } else { silent.or(Some(now)) };
        }
        if leading.busy_until > now {
            return;
        }
        let term = leading.term;
        let silent_since = leading.silent_since;
        let Some(stored) = database(&self.nodes[node].view) else {
            return;
        };
        let changed = self
            .plan_failover(&stored, alive)
            .or_else(|| self.plan_second(&stored, alive))
            .or_else(|| self.plan_standby(&stored, alive, silent_since));
        let Some(record) = changed else { return };
        if let Some(leading) = self.nodes[node].leading.as_mut() {
            leading.busy_until = now + COMMIT_TIMEOUT_MS;
        }
        let proposal = CatalogProposal {
            from: node,
            boot: self.nodes[node].boot,
            txn: Txn::new().replace(&stored, &record),
            turn: None,
            term: (!self.rules.forward_decisions).then_some(term),
            until: now + COMMIT_TIMEOUT_MS,
        };
        let delay = self.pick(1, 10);
        self.after(delay, SimulationEvent::Propose(proposal));
    }

    pub(crate) fn decided(&mut self, node: usize) {
        if let Some(leading) = self.nodes[node].leading.as_mut() {
            leading.busy_until = 0;
        }
    }

    fn plan_failover(
        &mut self,
        stored: &StoredRecord<DatabaseCatalogRecord>,
        alive: [bool; NODES],
    ) -> Option<DatabaseCatalogRecord> {
        let database = &stored.record;
        if let Some(node) = database.topology.better_predecessor() {
            let mut record = database.clone();
            record.topology.resume_with(node, UnixMillis(self.now));
            return Some(record);
        }
        let mut seen = database.topology.clone();
        seen.in_sync |= self.rules.promote_unsynced;
        let is_alive = |node| alive[index_of(node)];
        let decision = decide_failover(&FailoverInputs {
            topology: &seen,
            desired: DesiredInstanceState::Running,
            // Ignore a requested failover to a Multi-AZ DB cluster's asynchronous standby, until that has become the synchronous
            // standby.
            order: database.order.as_ref().filter(|_| !database.names_second),
            primary_alive: is_alive(seen.primary.as_ref()?),
            standby_alive: seen.standby().is_some_and(|(node, _)| is_alive(node)),
            only_standby_has_space: false,
            only_standby_is_intact: false,
            only_standby_stays: false,
        });
        let mut record = database.clone();
        match decision {
            FailoverDecision::Stay => return None,
            FailoverDecision::RestartPrimary => record.topology.restart_primary(),
            FailoverDecision::Promote { to, reason } => {
                record.topology.in_sync |= self.rules.promote_unsynced;
                let now = UnixMillis(self.now);
                record.topology.promote(&to, reason, now);
                if record.order == Some(QueuedInstanceOperation::RebootWithFailover) {
                    record.order = None;
                }
                record.names_second = false;
            }
        }
        Some(record)
    }

    /// Plans the second standby of a Multi-AZ DB cluster. Models `controller::cluster_async_standby`.
    fn plan_second(
        &mut self,
        stored: &StoredRecord<DatabaseCatalogRecord>,
        alive: [bool; NODES],
    ) -> Option<DatabaseCatalogRecord> {
        if !self.rules.two_standbys {
            return None;
        }
        let topology = &stored.record.topology;
        let is_alive = |node: Option<&NodeId>| node.is_some_and(|node| alive[index_of(node)]);
        let step = decide_second_standby(&AsyncStandbyStepInputs {
            topology,
            first_alive: is_alive(topology.standby().map(|(node, _)| node)),
            second_alive: is_alive(topology.second.as_ref()),
            is_next: stored.record.names_second && stored.record.order.is_some(),
            second_moves: false,
        });
        let mut record = stored.record.clone();
        match step {
            SecondStandbyStep::Exchange => {
                record.topology.exchange_standbys();
                record.names_second = false;
            }
            SecondStandbyStep::Place => {
                let free = |node: &NodeId| !topology.members.contains_key(node);
                let node = (0..NODES).map(node_id).find(free)?;
                let now = UnixMillis(self.now);
                is_alive(Some(&node)).then(|| record.topology.place(&node, now))?;
                record.topology.second = Some(node);
            }
            SecondStandbyStep::Keep | SecondStandbyStep::Move => return None,
        }
        Some(record)
    }

    fn plan_standby(
        &mut self,
        stored: &StoredRecord<DatabaseCatalogRecord>,
        alive: [bool; NODES],
        silent_since: [Option<u64>; NODES],
    ) -> Option<DatabaseCatalogRecord> {
        let topology = &stored.record.topology;
        let primary = topology.primary.as_ref()?;
        if topology.in_sync || !topology.is_serving() || topology.is_primary_behind() {
            return None;
        }
        let places: Vec<PlacementCandidate> = (0..NODES)
            .map(|index| PlacementCandidate {
                node: node_id(index),
                alive: alive[index],
                has_engine: true,
                members: usize::from(topology.members.contains_key(&node_id(index))),
            })
            .collect();
        let mut record = stored.record.clone();
        let mut avoid = vec![primary.zone()];
        avoid.extend(topology.second.iter().map(NodeId::zone));
        if let Some((standby, _)) = topology.standby() {
            if self.rules.two_standbys {
                // With two standbys, each of the three zones already has a database server. No zone is free for a replacement
                // standby.
                return None;
            }
            let silent_ms = silent_since[index_of(standby)].map_or(0, |since| self.now - since);
            if silent_ms < REPLACE_AFTER_MS {
                return None;
            }
            avoid.push(standby.zone());
            record.topology.members.remove(standby);
        }
        let to = decide_placement(&places, None, &avoid)?;
        record.topology.place(&to, UnixMillis(self.now));
        Some(record)
    }
}
