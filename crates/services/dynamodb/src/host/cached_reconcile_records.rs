//! A node's cache of the catalog's records.

use std::collections::BTreeSet;

use quorate_base::NodeId;
use quorate_consensus::VoterNodeAddress;
use quorate_control::{Catalog, CatalogError, DecodedTableCache, NodeRecord, StoredRecord};

use crate::model::{DynamoDbNodeRecord, PartitionNumber, PartitionRecord, TableRecord};

/// The newest format of items that this version reads.
pub(crate) const ITEMS_FORMAT: u32 = 4;

/// The partitions that a reconcile pass covers.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReconcileScope {
    All,
    /// The reconcile pass covers only the partitions of these tables.
    Tables(BTreeSet<String>),
}

/// A node's cached copy of the catalog records that it reconciles against.
#[derive(Default)]
pub(crate) struct NodeReconcileRecordCache {
    pub(crate) tables: DecodedTableCache<TableRecord>,
    pub(crate) partitions: DecodedTableCache<PartitionRecord>,
    nodes: DecodedTableCache<NodeRecord>,
    homes: DecodedTableCache<DynamoDbNodeRecord>,
    /// Whether the last reconcile pass left work undone.
    pub(crate) incomplete: bool,
    /// Whether records have changed since the last pass over all partitions.
    has_changed: bool,
}

impl NodeReconcileRecordCache {
    /// Refreshes from the catalog view, and returns the scope to reconcile. A change concerns only its table at first. The next
    /// routine pass covers all partitions once.
    pub(crate) fn refresh(
        &mut self,
        catalog: &Catalog,
        is_routine: bool,
    ) -> Result<ReconcileScope, CatalogError> {
        let view = catalog.view();
        let mut tables = BTreeSet::new();
        self.tables
            .refresh_with(view, |table| tables.extend([table.id.clone()]))?;
        self.partitions.refresh_with(view, |partition| {
            tables.extend([partition.record.table_name.clone()])
        })?;
        self.has_changed |= !tables.is_empty();
        let concerns_all = self.nodes.refresh(view)?
            | self.homes.refresh(view)?
            | std::mem::take(&mut self.incomplete);
        if concerns_all || (is_routine && self.has_changed) {
            self.has_changed = false;
            return Ok(ReconcileScope::All);
        }
        Ok(ReconcileScope::Tables(tables))
    }

    pub(crate) fn partitions_in(
        &self,
        scope: &ReconcileScope,
    ) -> Vec<&StoredRecord<PartitionRecord>> {
        match scope {
            ReconcileScope::All => self.partitions.iter().collect(),
            ReconcileScope::Tables(names) => names
                .iter()
                .flat_map(|name| self.partitions.indexed(name))
                .collect(),
        }
    }

    /// Whether every node of the region has reported that it reads a format of items.
    pub(crate) fn all_read(&self, format: u32) -> bool {
        let mut homes = self.nodes.iter().map(|node| self.homes.get(&node.id));
        homes.all(|home| home.is_some_and(|home| home.record.items_format >= format))
    }

    /// The cached catalog record of the partition with this number.
    pub(crate) fn partition(&self, number: PartitionNumber) -> Option<&PartitionRecord> {
        let stored = self.partitions.get(&number.record_id())?;
        Some(&stored.record)
    }

    /// The record of the table that a partition belongs to, unless the name is another table's.
    pub(crate) fn table_of(&self, record: &PartitionRecord) -> Option<&TableRecord> {
        self.stored_table_of(record).map(|stored| &stored.record)
    }

    /// The record of a partition's table, with its revision.
    pub(crate) fn stored_table_of(
        &self,
        record: &PartitionRecord,
    ) -> Option<&StoredRecord<TableRecord>> {
        let stored = self.tables.get(&record.table_name)?;
        (stored.record.number == record.table).then_some(stored)
    }

    /// Whether a replica of that partition belongs on the node. Either the partition's record lists the node, or a split or bulk
    /// load of a partition on the node is creating it.
    pub(crate) fn places(&self, number: PartitionNumber, node: &NodeId) -> bool {
        if let Some(record) = self.partition(number) {
            return record.places(node);
        }
        self.partitions.iter().any(|stored| {
            stored.record.pending_children().any(|made| made == number)
                && stored.record.places(node)
        })
    }

    /// The Raft voter identities of these nodes. Nodes that have never registered are left out.
    pub(crate) fn voters(&self, nodes: &[NodeId]) -> Vec<VoterNodeAddress> {
        nodes
            .iter()
            .filter_map(|node| {
                let stored = self.nodes.get(node.as_str())?;
                Some(VoterNodeAddress {
                    node: node.clone(),
                    address: stored.record.address,
                })
            })
            .collect()
    }
}
