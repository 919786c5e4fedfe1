//! One round of the controller: plans the changes that are due to tables and their partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{
    CatalogError, ChangedKeys, Controller, DecodedTableCache, NodeRoster, PlannedCatalogChange,
    StoredRecord, Txn, View,
};

use crate::controller::placement::ReplicaPlacer;
use crate::controller::replica_replacement::{
    MOVES_MAX, NodeLiveness, ObservedNode, ObservedNodes, decide_move,
};
use crate::controller::tables::decide_table;
use crate::model::{
    DataFolderId, DynamoDbNodeRecord, PartitionRecord, TableNumberCounters, TableRecord, TtlStatus,
    is_deleted,
};

/// The table controller's longest polling interval. Node leases expire without a notification, and some table changes wait for a
/// deadline.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// The most deleted tables that are kept for their streams. Each keeps its replicas running, and test suites delete thousands.
const DELETED_MAX: usize = 200;

/// The table controller's configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ControllerConfig {
    /// How long a node may be down before its replicas are rebuilt on other nodes.
    pub replace_after: Duration,
    /// How long a stream that was switched off can still be read.
    pub stream_retention_ms: u64,
}

/// Decides about tables, and where the replicas of their partitions are.
pub struct TableController {
    config: ControllerConfig,
    tables: DecodedTableCache<TableRecord>,
    partitions: DecodedTableCache<PartitionRecord>,
    homes: DecodedTableCache<DynamoDbNodeRecord>,
    /// The nodes' liveness at the controller's last poll, if that found no work. Polls are then skipped until something changes.
    /// None after a poll that made a change.
    settled: Option<ObservedNodes>,
}

impl TableController {
    /// Creates a table controller with this configuration.
    #[must_use]
    pub fn new(config: ControllerConfig) -> TableController {
        TableController {
            config,
            tables: DecodedTableCache::default(),
            partitions: DecodedTableCache::default(),
            homes: DecodedTableCache::default(),
            settled: None,
        }
    }

    fn refresh(&mut self, view: &View) -> Result<bool, CatalogError> {
        Ok(self.tables.refresh(view)?
            | self.partitions.refresh(view)?
            | self.homes.refresh(view)?)
    }

    fn placement(&self, nodes: &ObservedNodes) -> ReplicaPlacer {
        let all = self.partitions.iter().map(|p| &p.record);
        ReplicaPlacer::new(&placeable(nodes), all).with_homes(homes(nodes))
    }

    /// Each node's liveness. A node that is being decommissioned already counts as permanently down, so its replicas move while it
    /// still serves.
    fn nodes(&self, roster: &NodeRoster) -> ObservedNodes {
        let presence = |node: &NodeId, alive: bool| match alive {
            _ if roster.leaves(node) => NodeLiveness::Gone,
            true => NodeLiveness::Here,
            false if roster.downtime(node) >= self.config.replace_after => NodeLiveness::Gone,
            false => NodeLiveness::Away,
        };
        let seen = roster.nodes().map(|(node, alive)| {
            let presence = presence(node, alive);
            let home = self.homes.get(node.as_str());
            let home = home.map(|stored| stored.record.home);
            (node.clone(), ObservedNode { presence, home })
        });
        seen.collect()
    }

    /// Plans each table's next lifecycle change. Only one table at a time gets new partitions, because their numbers come from
    /// one counter.
    fn plan_tables<'t>(
        &self,
        view: &View,
        tables: impl Iterator<Item = &'t StoredRecord<TableRecord>>,
        placement: &ReplicaPlacer,
        plans: &mut Vec<PlannedCatalogChange>,
    ) -> Result<(), CatalogError> {
        let counter = view.read::<TableNumberCounters>(TableNumberCounters::ID)?;
        let mut numbered = false;
        for table in tables {
            let named = self.partitions.indexed(&table.id);
            let partitions: Vec<_> = named
                .filter(|p| p.record.table == table.record.number)
                .cloned()
                .collect();
            let decision = decide_table(table, &partitions, placement, UnixMillis::now());
            if decision.is_empty() || (numbered && decision.places()) {
                continue;
            }
            numbered |= decision.places();
            plans.push(PlannedCatalogChange {
                txn: decision.txn(table, counter.as_ref()),
                what: format!("{}: the table's next step", table.id),
            });
        }
        Ok(())
    }

    /// Plans the removal of streams that are past retention, and of the oldest deleted tables' streams beyond the limit.
    fn plan_streams(&self) -> Vec<PlannedCatalogChange> {
        let before = UnixMillis(
            UnixMillis::now()
                .0
                .saturating_sub(self.config.stream_retention_ms),
        );
        let deleted = self.tables.iter().filter(|table| is_deleted(&table.id));
        let ended =
            |table: &TableRecord| Some((table.taps.streams().last()?.ended_at, table.number));
        let deleted: BTreeSet<_> = deleted.filter_map(|table| ended(&table.record)).collect();
        let surplus = deleted.into_iter().rev().skip(DELETED_MAX);
        let surplus: BTreeSet<_> = surplus.map(|(_, number)| number).collect();
        let plan = |table: &StoredRecord<TableRecord>| {
            let mut taps = table.record.taps.clone();
            let is_surplus = surplus.contains(&table.record.number);
            let before = if is_surplus {
                UnixMillis(u64::MAX)
            } else {
                before
            };
            taps.forget_streams(before).then(|| PlannedCatalogChange {
                txn: Txn::new().replace(
                    table,
                    &TableRecord {
                        taps,
                        ..table.record.clone()
                    },
                ),
                what: format!("{}: an old stream is forgotten", table.id),
            })
        };
        self.tables.iter().filter_map(plan).collect()
    }

    /// Plans moving partitions' replicas to other nodes, or rebuilding them on the same node.
    fn plan_moves(
        &self,
        nodes: &ObservedNodes,
        placement: &mut ReplicaPlacer,
        plans: &mut Vec<PlannedCatalogChange>,
    ) {
        let partitions = || self.partitions.iter();
        let mut under_way = partitions().filter(|p| p.record.moving.is_some()).count();
        for stored in partitions() {
            if let Some(record) = rehomed(&stored.record, nodes) {
                plans.push(PlannedCatalogChange {
                    txn: Txn::new().replace(stored, &record),
                    what: format!("partition {}: a lost node is back", stored.id),
                });
                continue;
            }
            let may_begin = under_way < MOVES_MAX;
            let Some(moving) = decide_move(&stored.record, nodes, placement, may_begin) else {
                continue;
            };
            under_way += usize::from(stored.record.moving.is_none());
            let what = match &moving {
                Some(moving) => {
                    format!("the replica of {} moves to {}", moving.leaves, moving.joins)
                }
                None => String::from("a replica stays where it is"),
            };
            let mut record = stored.record.clone();
            record.moving = moving;
            plans.push(PlannedCatalogChange {
                txn: Txn::new().replace(stored, &record),
                what: format!("partition {}: {what}", stored.id),
            });
        }
    }
}

impl Controller for TableController {
    fn plans(
        &mut self,
        view: &View,
        roster: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        // Clear the note that the last poll found no work. If anything below fails, the next poll then makes a full pass.
        let settled = self.settled.take();
        let records_changed = self.refresh(view)?;
        let nodes = self.nodes(&roster);
        if !records_changed && settled.as_ref() == Some(&nodes) {
            self.settled = settled;
            return Ok(self.plan_streams());
        }
        let mut placement = self.placement(&nodes);
        let mut plans = Vec::new();
        self.plan_tables(view, self.tables.iter(), &placement, &mut plans)?;
        self.plan_moves(&nodes, &mut placement, &mut plans);
        let waits = self.tables.iter().any(|t| waits_for_time(&t.record));
        if plans.is_empty() && !waits {
            self.settled = Some(nodes);
        }
        Ok(plans)
    }

    fn plans_for(
        &mut self,
        view: &View,
        roster: NodeRoster,
        changed: &ChangedKeys,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        self.settled = None;
        self.refresh(view)?;
        let of_partitions = self
            .partitions
            .among(changed)
            .map(|p| &*p.record.table_name);
        let names: BTreeSet<&str> = changed.ids::<TableRecord>().chain(of_partitions).collect();
        let tables = names.into_iter().filter_map(|name| self.tables.get(name));
        let mut plans = Vec::new();
        self.plan_tables(
            view,
            tables,
            &self.placement(&self.nodes(&roster)),
            &mut plans,
        )?;
        Ok(plans)
    }

    fn inputs(&self) -> Vec<String> {
        vec![String::from("dynamodb/")]
    }

    fn rest(&self) -> Duration {
        POLL_EVERY
    }
}

/// Updates a partition's record for a node that was declared lost, and has returned with a new data folder. The node's replica is
/// not a Raft voter, so it can rejoin at once. None if the partition has no such node.
fn rehomed(record: &PartitionRecord, nodes: &ObservedNodes) -> Option<PartitionRecord> {
    let mut lost = record
        .joined
        .iter()
        .filter(|node| record.homes.get(node) == Some(&DataFolderId::LOST));
    let (node, home) = lost.find_map(|node| {
        Some((
            node,
            nodes
                .get(node)?
                .home
                .filter(|home| *home != DataFolderId::LOST)?,
        ))
    })?;
    let mut record = record.clone();
    record.homes.insert(node.clone(), home);
    Some(record)
}

/// Whether the table's next step is triggered by time rather than by a catalog change.
fn waits_for_time(table: &TableRecord) -> bool {
    let switch = table.ttl.as_ref().map(|ttl| ttl.status);
    matches!(switch, Some(TtlStatus::Enabling | TtlStatus::Disabling))
}

fn homes(nodes: &ObservedNodes) -> BTreeMap<NodeId, DataFolderId> {
    let homes = nodes.iter().filter_map(|(node, seen)| {
        let home = seen.home?;
        Some((node.clone(), home))
    });
    homes.collect()
}

/// The nodes that may get replicas of a new partition: live ones, and those of a zone without a live node. The latter catch up when
/// they return.
///
/// Each node's data folder id must be known, so that the node cannot mistake a lost replica for a new one. Placement waits for a
/// late id and skips no node, because a partition keeps its initial number of replicas.
fn placeable(nodes: &ObservedNodes) -> Vec<NodeId> {
    let begins = |seen: &ObservedNode| seen.presence == NodeLiveness::Here && seen.home.is_none();
    let lost = nodes
        .iter()
        .filter(|(_, seen)| seen.home == Some(DataFolderId::LOST));
    // Place no new partition while nodes in two zones are declared lost. With two of its initial replicas on those nodes, it would
    // never have a quorum.
    let lost_zones: BTreeSet<_> = lost.map(|(node, _)| node.zone()).collect();
    if nodes.values().any(begins) || lost_zones.len() > 1 {
        return Vec::new();
    }
    let known = || nodes.iter().filter(|(_, seen)| seen.home.is_some());
    let here = known().filter(|(_, seen)| seen.presence == NodeLiveness::Here);
    let mut placeable: Vec<NodeId> = here.map(|(node, _)| node.clone()).collect();
    let served: BTreeSet<_> = placeable.iter().map(NodeId::zone).collect();
    let others = known().filter(|(node, _)| !served.contains(&node.zone()));
    placeable.extend(others.map(|(node, _)| node.clone()));
    placeable
}
