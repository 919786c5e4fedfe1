//! Decides the next step of a table's lifecycle.
//!
//! ```text
//! CREATING --place--> (partitions Creating) --all serve--> ACTIVE <--> UPDATING
//! ACTIVE/UPDATING --DeleteTable--> DELETING --replicas left, backups ended, partitions removed--> record removed
//!
//! global index: CREATING --place--> --all serve--> backfilling --all base partitions have filled it--> ACTIVE
//!               DELETING --partitions removed--> gone
//! ```
//!
//! Each decision is one step that can be repeated: it depends on nothing but the records, and its transaction holds only
//! while they are as they were read. Invariant: a table's record goes only after its last partition's.

use std::collections::BTreeSet;

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};

use crate::controller::placement::{ReplicaPlacer, partition_count};
use crate::model::{
    GsiCatalogDefinition, HashRange, IndexNumber, IndexStatus, PartitionRecord, PartitionState,
    TableNumberCounters, TableOrIndexThroughput, TableRecord, TableStatus, TtlStatus, deleted_id,
    is_deleted,
};

/// How long enabling or disabling TTL takes. AWS says up to an hour. Here it need only outlast the cached table settings of the
/// tasks that delete expired items.
const TTL_SWITCH_MS: u64 = 1_000;

/// One change that the DynamoDB table controller makes to the catalog.
#[derive(Debug, Clone, PartialEq)]
pub enum TableControllerAction {
    /// Replaces the table's catalog record with the given record.
    Replace(Box<TableRecord>),
    /// The table is deleted, but this table record and these partitions stay, so that its streams remain readable.
    KeepStreams(Box<TableRecord>, Vec<StoredRecord<PartitionRecord>>),
    /// Removes the table's catalog record.
    Remove,
    /// Adds a partition's catalog record. The transaction allocates the partition's number.
    Place(PartitionRecord),
    /// Removes a partition's catalog record.
    RemovePartition(StoredRecord<PartitionRecord>),
}

/// The catalog changes that the controller has decided on for one DynamoDB table. They are committed atomically.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TableControllerPlan {
    /// The catalog changes for the table; empty when there is nothing to do.
    pub changes: Vec<TableControllerAction>,
}

impl TableControllerPlan {
    /// Whether the decision changes nothing in the catalog.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Whether the decision creates partitions, which need numbers from the region's counter.
    #[must_use]
    pub fn places(&self) -> bool {
        let mut changes = self.changes.iter();
        changes.any(|change| matches!(change, TableControllerAction::Place(_)))
    }

    /// Builds the catalog transaction for the decided changes. It commits only if the table, its partitions and the id counter are
    /// unchanged since they were read.
    pub fn txn(
        &self,
        table: &StoredRecord<TableRecord>,
        counter: Option<&StoredRecord<TableNumberCounters>>,
    ) -> Txn {
        let mut txn = Txn::new();
        let mut numbers = counter.map(|c| c.record.clone()).unwrap_or_default();
        let before = numbers.clone();
        let mut held = false;
        for change in &self.changes {
            txn = match change {
                TableControllerAction::Replace(record) => {
                    held = true;
                    txn.replace(table, record)
                }
                TableControllerAction::Remove => {
                    held = true;
                    txn.remove(table)
                }
                TableControllerAction::KeepStreams(record, partitions) => {
                    held = true;
                    let id = deleted_id(&table.id, record.number);
                    let txn = txn.remove(table).insert(&id, record.as_ref());
                    partitions.iter().fold(txn, |txn, partition| {
                        let mut moved = partition.record.clone();
                        moved.table_name.clone_from(&id);
                        txn.replace(partition, &moved)
                    })
                }
                TableControllerAction::Place(partition) => {
                    txn.insert(&numbers.next_partition().record_id(), partition)
                }
                TableControllerAction::RemovePartition(partition) => txn.remove(partition),
            };
        }
        if !held {
            txn = txn.require(table);
        }
        match counter {
            _ if numbers == before => txn,
            Some(read) => txn.replace(read, &numbers),
            None => txn.insert(TableNumberCounters::ID, &numbers),
        }
    }
}

/// Decides the next step of a table: `partitions` are all of this table's and of its indexes', `placement` the live nodes with
/// their load.
#[must_use]
pub fn decide_table(
    table: &StoredRecord<TableRecord>,
    partitions: &[StoredRecord<PartitionRecord>],
    placement: &ReplicaPlacer,
    now: UnixMillis,
) -> TableControllerPlan {
    let mut step = TablePlanner {
        table,
        partitions,
        placement: placement.clone(),
        changes: Vec::new(),
        record: table.record.clone(),
    };
    match table.record.status {
        TableStatus::Deleting => step.take_apart(now),
        TableStatus::Creating => step.create(),
        TableStatus::Updating | TableStatus::Active => step.update(now),
    }
    if step.record != table.record {
        let record = Box::new(step.record);
        step.changes.push(TableControllerAction::Replace(record));
    }
    TableControllerPlan {
        changes: step.changes,
    }
}

/// The controller's working state while it decides one DynamoDB table's next catalog changes.
struct TablePlanner<'a> {
    table: &'a StoredRecord<TableRecord>,
    partitions: &'a [StoredRecord<PartitionRecord>],
    placement: ReplicaPlacer,
    changes: Vec<TableControllerAction>,
    record: TableRecord,
}

impl TablePlanner<'_> {
    fn take_apart(&mut self, now: UnixMillis) {
        if self.record.global.is_some() {
            // A global table needs running partitions before it is deleted, even if it was just created. They must confirm that the
            // other regions have all writes.
            self.serves_or_place(IndexNumber::TABLE, &self.table.record.throughput);
            return;
        }
        if self.record.taps.is_backed_up() {
            return;
        }
        if !self.record.taps.streams().is_empty() && self.has_partitions(IndexNumber::TABLE) {
            if !is_deleted(&self.table.id) {
                self.keep_streams(now);
            }
            return;
        }
        if self.partitions.is_empty() {
            self.changes.push(TableControllerAction::Remove);
        }
        let all = self.partitions.iter().cloned();
        self.changes
            .extend(all.map(TableControllerAction::RemovePartition));
    }

    /// Keeps a deleted table's partitions until its streams expire, so that lagging stream readers still get the last changes.
    fn keep_streams(&mut self, now: UnixMillis) {
        let all = self.partitions.iter().cloned();
        let (own, of_indexes): (Vec<_>, Vec<_>) =
            all.partition(|p| p.record.index == IndexNumber::TABLE);
        let record = Box::new(self.record.for_streams(now));
        self.changes
            .push(TableControllerAction::KeepStreams(record, own));
        self.changes.extend(
            of_indexes
                .into_iter()
                .map(TableControllerAction::RemovePartition),
        );
    }

    fn create(&mut self) {
        let table = &self.table.record;
        let own = [(IndexNumber::TABLE, &table.throughput)];
        let indexes = table.global_indexes.iter();
        let indexes = indexes.map(|index| (index.number, &index.throughput));
        let mut serving = true;
        for (number, throughput) in own.into_iter().chain(indexes) {
            serving &= self.serves_or_place(number, throughput);
        }
        if serving && table.filling.is_none() {
            self.record.activate();
        }
    }

    fn update(&mut self, now: UnixMillis) {
        let mut gone = BTreeSet::new();
        let mut busy = false;
        for (at, index) in self.table.record.global_indexes.iter().enumerate() {
            match index.status {
                IndexStatus::Creating => busy |= self.fill(at, index),
                IndexStatus::Updating => {
                    self.record.global_indexes[at].status = IndexStatus::Active;
                }
                IndexStatus::Deleting => {
                    busy |= self.remove_index(index);
                    if !self.has_partitions(index.number) {
                        gone.insert(index.number);
                    }
                }
                IndexStatus::Active => {}
            }
        }
        if !gone.is_empty() {
            let stays = |index: &GsiCatalogDefinition| !gone.contains(&index.number);
            self.record.global_indexes.retain(stays);
            self.record.prune_attributes();
        }
        if !busy && self.record.status == TableStatus::Updating {
            self.record.status = TableStatus::Active;
        }
        self.switch_ttl(now);
    }

    /// Advances the creation of a GSI. Returns whether the table must stay `UPDATING`, which it need not during the backfill.
    fn fill(&mut self, at: usize, index: &GsiCatalogDefinition) -> bool {
        if !self.serves_or_place(index.number, &index.throughput) {
            return true;
        }
        let view = &mut self.record.global_indexes[at];
        if !index.backfilling {
            view.backfilling = true;
            return false;
        }
        let mut base = of_index(self.partitions, IndexNumber::TABLE);
        if base.all(|p| p.record.backfilled.contains(&index.number)) {
            view.status = IndexStatus::Active;
            view.backfilling = false;
        }
        false
    }

    /// Removes the partitions of an index. Whether there were any.
    fn remove_index(&mut self, index: &GsiCatalogDefinition) -> bool {
        let partitions = of_index(self.partitions, index.number).cloned();
        let before = self.changes.len();
        self.changes
            .extend(partitions.map(TableControllerAction::RemovePartition));
        self.changes.len() > before
    }

    fn has_partitions(&self, index: IndexNumber) -> bool {
        of_index(self.partitions, index).next().is_some()
    }

    /// Whether all partitions of the table or index are serving. If it has no partitions yet, this places new ones on nodes.
    fn serves_or_place(&mut self, index: IndexNumber, throughput: &TableOrIndexThroughput) -> bool {
        if self.has_partitions(index) {
            let mut all = of_index(self.partitions, index);
            return all.all(|p| p.record.state != PartitionState::Creating);
        }
        for range in HashRange::cut(partition_count(throughput)) {
            let Some((replicas, preferred)) = self.placement.take() else {
                break;
            };
            self.changes
                .push(TableControllerAction::Place(PartitionRecord {
                    table_name: self.table.id.clone(),
                    table: self.table.record.number,
                    index,
                    range,
                    homes: self.placement.homes_of(&replicas),
                    founders: Vec::new(),
                    joined: BTreeSet::new(),
                    moving: None,
                    replicas,
                    preferred,
                    state: PartitionState::Creating,
                    split_off: None,
                    successors: Vec::new(),
                    stored_under: None,
                    began_with: None,
                    backfilled: BTreeSet::new(),
                }));
        }
        false
    }

    fn switch_ttl(&mut self, now: UnixMillis) {
        let Some(ttl) = &mut self.record.ttl else {
            return;
        };
        if now.millis_since(ttl.changed_at) < TTL_SWITCH_MS {
            return;
        }
        ttl.status = match ttl.status {
            TtlStatus::Enabling | TtlStatus::Enabled => TtlStatus::Enabled,
            TtlStatus::Disabling | TtlStatus::Disabled => TtlStatus::Disabled,
        };
    }
}

fn of_index(
    partitions: &[StoredRecord<PartitionRecord>],
    index: IndexNumber,
) -> impl Iterator<Item = &StoredRecord<PartitionRecord>> {
    partitions.iter().filter(move |p| p.record.index == index)
}

#[cfg(test)]
mod tests;
