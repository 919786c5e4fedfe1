//! The routing table: tables by name, their partitions by hash position.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, RwLock};

use quorate_base::{NodeId, Revision};
use quorate_control::{CatalogError, DecodedTableCache, NodeRecord, StoredRecord, View};
use quorate_wire::call_permissions::{Policy, PolicyKind};

use crate::model::{HashRange, IndexNumber, PartitionNumber, PartitionRecord, TableRecord};

/// The number of consecutive eventually consistent reads sent to one replica. Concurrent reads then share system calls, and two
/// of three nodes can sleep.
const READS_IN_A_ROW: usize = 16;

/// A replica's node and RPC address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaAddress {
    /// The node that hosts the partition's replica.
    pub node: NodeId,
    /// The node's RPC address.
    pub address: SocketAddr,
}

/// The routing entry of one DynamoDB partition: its hash range, its replicas, and its presumed leader.
#[derive(Debug)]
pub struct PartitionRoute {
    /// The partition's number.
    pub number: PartitionNumber,
    /// The partition's hash range.
    pub range: HashRange,
    /// The partition's replicas whose nodes have registered an address.
    pub replicas: Vec<ReplicaAddress>,
    /// The index of the replica that is believed to lead.
    leader: AtomicUsize,
    /// Selects the replica for the next eventually consistent read.
    reader: AtomicUsize,
}

impl PartitionRoute {
    /// The index in `replicas` of the presumed leader.
    #[must_use]
    pub fn believed_leader(&self) -> usize {
        self.leader.load(Ordering::Relaxed) % self.replicas.len().max(1)
    }

    /// Caches this node as the partition's leader.
    pub fn cache_leader(&self, node: &NodeId) {
        if let Some(at) = self.replicas.iter().position(|t| t.node == *node) {
            self.leader.store(at, Ordering::Relaxed);
        }
    }

    /// After the replica at index `tried` failed as the leader, presumes that the next replica leads.
    pub fn presume_next_leader(&self, tried: usize) {
        // Advance only if no other caller has changed the cached leader meanwhile.
        let next = (tried + 1) % self.replicas.len().max(1);
        let _ = self
            .leader
            .compare_exchange(tried, next, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// The replica that an eventually consistent read tries first: round-robin, a few reads at a time.
    #[must_use]
    pub fn next_reader(&self) -> usize {
        let turn = self.reader.fetch_add(1, Ordering::Relaxed) / READS_IN_A_ROW;
        turn % self.replicas.len().max(1)
    }
}

/// The routing entry of one DynamoDB table: its catalog record, and the partitions of the table and its GSIs.
#[derive(Debug, Clone)]
pub struct TableRoute {
    /// The table's catalog record.
    pub table: Arc<StoredRecord<TableRecord>>,
    policy: OnceLock<Arc<Policy>>,
    partitions: BTreeMap<IndexNumber, Vec<Arc<PartitionRoute>>>,
}

impl TableRoute {
    /// The table's resource policy, parsed at its first use.
    pub(crate) fn policy(&self) -> Option<Arc<Policy>> {
        let text = self.table.record.resource_policy.as_ref()?;
        Some(
            self.policy
                .get_or_init(|| Arc::new(Policy::stored(text, PolicyKind::Resource)))
                .clone(),
        )
    }

    /// The partition of the table, or of one of its global indexes, that has this hash position.
    #[must_use]
    pub fn at(&self, index: IndexNumber, position: u64) -> Option<&Arc<PartitionRoute>> {
        let partitions = self.partitions.get(&index)?;
        let at = partitions.partition_point(|p| p.range.last < position);
        partitions.get(at).filter(|p| p.range.contains(position))
    }

    /// All partitions of the table or of one GSI, in the order of their hash ranges.
    #[must_use]
    pub fn all(&self, index: IndexNumber) -> &[Arc<PartitionRoute>] {
        self.partitions.get(&index).map_or(&[], Vec::as_slice)
    }
}

/// The routing table's state: the routes, and the catalog records that they were built from.
#[derive(Default)]
struct RoutingTableState {
    revision: Revision,
    tables: HashMap<String, Arc<TableRoute>>,
    partitions: HashMap<PartitionNumber, Arc<PartitionRoute>>,
    table_records: DecodedTableCache<TableRecord>,
    partition_records: DecodedTableCache<PartitionRecord>,
    nodes: DecodedTableCache<NodeRecord>,
    /// The ids of records whose routes have to be rebuilt. They outlast a refresh that fails.
    stale_tables: BTreeSet<String>,
    stale_partitions: BTreeSet<String>,
}

/// The routing table of one region.
pub struct RoutingTable {
    view: View,
    state: RwLock<RoutingTableState>,
}

impl RoutingTable {
    /// Creates a DynamoDB routing table that is built from this catalog view.
    #[must_use]
    pub fn new(view: View) -> RoutingTable {
        RoutingTable {
            view,
            state: RwLock::default(),
        }
    }

    /// The table of that name, from the current catalog view.
    ///
    /// # Errors
    /// `Unreadable` when this build cannot read a record.
    pub fn table(&self, name: &str) -> Result<Option<Arc<TableRoute>>, CatalogError> {
        self.read(|state| state.tables.get(name).cloned())
    }

    /// The routing entry of the partition with this number.
    ///
    /// # Errors
    /// As `table`.
    pub fn partition(
        &self,
        number: PartitionNumber,
    ) -> Result<Option<Arc<PartitionRoute>>, CatalogError> {
        self.read(|state| state.partitions.get(&number).cloned())
    }

    fn read<T>(&self, read: impl FnOnce(&RoutingTableState) -> T) -> Result<T, CatalogError> {
        let state = self.state.read().expect("no holder panics");
        if state.revision == self.view.revision() {
            return Ok(read(&state));
        }
        drop(state);
        let mut state = self.state.write().expect("no holder panics");
        state.refresh(&self.view)?;
        Ok(read(&state))
    }
}

impl RoutingTableState {
    fn refresh(&mut self, view: &View) -> Result<(), CatalogError> {
        let revision = view.revision();
        self.table_records.refresh_with(view, |table| {
            self.stale_tables.insert(table.id.clone());
        })?;
        let mut mark = |partition: &StoredRecord<PartitionRecord>| {
            self.stale_partitions.insert(partition.id.clone());
            self.stale_tables
                .insert(partition.record.table_name.clone());
        };
        self.partition_records.refresh_with(view, &mut mark)?;
        if self.nodes.refresh(view)? {
            self.partition_records.iter().for_each(mark);
        }
        while let Some(id) = self.stale_partitions.pop_first() {
            self.rebuild_partition(&id);
        }
        while let Some(name) = self.stale_tables.pop_first() {
            self.rebuild_table(name);
        }
        self.revision = revision;
        Ok(())
    }

    fn rebuild_partition(&mut self, id: &str) {
        let Some(number) = PartitionNumber::of_record_id(id) else {
            return;
        };
        let earlier = self.partitions.remove(&number);
        if let Some(stored) = self.partition_records.get(id) {
            let route = route_of(number, &stored.record, &self.nodes, earlier.as_deref());
            self.partitions.insert(number, Arc::new(route));
        }
    }

    fn rebuild_table(&mut self, name: String) {
        let Some(table) = self.table_records.shared(&name) else {
            self.tables.remove(&name);
            return;
        };
        let mut partitions: BTreeMap<IndexNumber, Vec<Arc<PartitionRoute>>> = BTreeMap::new();
        for stored in self.partition_records.indexed(&name) {
            let route = PartitionNumber::of_record_id(&stored.id)
                .and_then(|number| self.partitions.get(&number));
            partitions
                .entry(stored.record.index)
                .or_default()
                .extend(route.cloned());
        }
        for of_index in partitions.values_mut() {
            of_index.sort_by_key(|p| p.range);
        }
        self.tables.insert(
            name,
            Arc::new(TableRoute {
                table,
                policy: OnceLock::new(),
                partitions,
            }),
        );
    }
}

fn route_of(
    number: PartitionNumber,
    record: &PartitionRecord,
    nodes: &DecodedTableCache<NodeRecord>,
    earlier: Option<&PartitionRoute>,
) -> PartitionRoute {
    // Include a replica that is still joining: it may lead already.
    let joins = record.moving.iter().map(|moving| &moving.joins);
    let joins = joins.filter(|node| !record.replicas.contains(node));
    let replicas: Vec<ReplicaAddress> = record
        .replicas
        .iter()
        .chain(joins)
        .filter_map(|node| {
            let stored = nodes.get(node.as_str())?;
            Some(ReplicaAddress {
                node: node.clone(),
                address: stored.record.address,
            })
        })
        .collect();
    let route = PartitionRoute {
        number,
        range: record.range,
        replicas,
        leader: AtomicUsize::new(0),
        reader: AtomicUsize::new(
            usize::try_from(number.0)
                .unwrap_or(0)
                .wrapping_mul(READS_IN_A_ROW),
        ),
    };
    let leader = earlier
        .and_then(|e| e.replicas.get(e.believed_leader()))
        .map_or(&record.preferred, |t| &t.node);
    route.cache_leader(leader);
    route
}
