//! Approximate item counts and sizes of tables.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::messages::{PartitionResponse, PartitionRpcOperation};
use crate::model::{IndexNumber, PartitionNumber, TableNumber};
use crate::routing::{PartitionClient, PartitionRequestTarget};

/// How long cached statistics are served before the partitions are queried again.
const FRESH_FOR: Duration = Duration::from_secs(1);
/// The timeout for collecting a table's statistics from its partitions. A partition that has not replied keeps its last statistics.
const ASK_TIMEOUT: Duration = Duration::from_millis(250);
/// Maximum tables with cached statistics. Beyond it, stale entries are evicted.
const TABLES_MAX: usize = 1_000;

/// The API's source of tables' item counts and sizes.
pub trait TableStatsSource: Send + Sync {
    /// Refreshes a table's statistics from the partitions that reply in time. AWS's `ItemCount` and `TableSizeBytes` are hours
    /// old; these are a second old.
    fn refresh<'a>(&'a self, name: &'a str) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

    /// The item count and size in bytes of a table (`IndexNumber::TABLE`) or of one of its GSIs, as its partitions last reported
    /// them.
    fn figures(&self, table: TableNumber, index: IndexNumber) -> (u64, u64);
}

/// A stub that reports every table as empty.
#[derive(Debug, Clone, Copy, Default)]
pub struct EmptyTableStats;

impl TableStatsSource for EmptyTableStats {
    fn refresh<'a>(&'a self, _name: &'a str) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(std::future::ready(()))
    }

    fn figures(&self, _table: TableNumber, _index: IndexNumber) -> (u64, u64) {
        (0, 0)
    }
}

/// Table statistics, fetched from the partitions on demand.
pub struct PartitionStatsCache {
    calls: Arc<PartitionClient>,
    tables: Mutex<HashMap<TableNumber, CachedTableStats>>,
}

/// One partition's item count and size.
#[derive(Debug, Clone, Copy)]
struct PartitionItemStats {
    index: IndexNumber,
    items: u64,
    bytes: u64,
}

/// The cached item counts and sizes of a table's partitions.
#[derive(Debug)]
struct CachedTableStats {
    asked_at: Instant,
    partitions: HashMap<PartitionNumber, PartitionItemStats>,
}

impl PartitionStatsCache {
    /// Creates the statistics cache for the region that `calls` reaches.
    #[must_use]
    pub fn new(calls: Arc<PartitionClient>) -> PartitionStatsCache {
        PartitionStatsCache {
            calls,
            tables: Mutex::default(),
        }
    }

    /// Whether the table's cached statistics need a refresh. If so, the caller must do it, and other callers skip it for a while.
    fn is_due(&self, table: TableNumber) -> bool {
        let now = Instant::now();
        let mut tables = self.tables.lock().expect("no holder panics");
        if tables.len() >= TABLES_MAX {
            tables.retain(|_, held| now - held.asked_at < FRESH_FOR);
        }
        match tables.get_mut(&table) {
            Some(held) if now - held.asked_at < FRESH_FOR => false,
            Some(held) => {
                held.asked_at = now;
                true
            }
            None => {
                let held = CachedTableStats {
                    asked_at: now,
                    partitions: HashMap::new(),
                };
                tables.insert(table, held);
                true
            }
        }
    }

    async fn ask(&self, name: &str) {
        let Ok(Some(route)) = self.calls.table(name) else {
            return;
        };
        let record = &route.table.record;
        if !self.is_due(record.number) {
            return;
        }
        let global = record.global_indexes.iter().map(|index| index.number);
        let mut under_way = JoinSet::new();
        let mut current = Vec::new();
        for index in global.chain([IndexNumber::TABLE]) {
            for partition in route.all(index) {
                current.push(partition.number);
                let calls = self.calls.clone();
                let number = partition.number;
                under_way.spawn(async move {
                    let to = PartitionRequestTarget::Partition(number);
                    (
                        number,
                        index,
                        calls
                            .send_idempotent(&to, PartitionRpcOperation::Measure)
                            .await,
                    )
                });
            }
        }
        let deadline = tokio::time::Instant::now() + ASK_TIMEOUT;
        while let Ok(Some(joined)) = tokio::time::timeout_at(deadline, under_way.join_next()).await
        {
            if let Ok((number, index, Ok(PartitionResponse::Measured(measured)))) = joined {
                let counted = PartitionItemStats {
                    index,
                    items: measured.items,
                    bytes: measured.bytes,
                };
                self.note(record.number, number, counted);
            }
        }
        let mut tables = self.tables.lock().expect("no holder panics");
        if let Some(held) = tables.get_mut(&record.number) {
            held.partitions.retain(|number, _| current.contains(number));
        }
    }

    fn note(&self, table: TableNumber, partition: PartitionNumber, counted: PartitionItemStats) {
        let mut tables = self.tables.lock().expect("no holder panics");
        if let Some(held) = tables.get_mut(&table) {
            held.partitions.insert(partition, counted);
        }
    }
}

impl TableStatsSource for PartitionStatsCache {
    fn refresh<'a>(&'a self, name: &'a str) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(self.ask(name))
    }

    fn figures(&self, table: TableNumber, index: IndexNumber) -> (u64, u64) {
        let tables = self.tables.lock().expect("no holder panics");
        let held = tables.get(&table);
        let counted = held.into_iter().flat_map(|held| held.partitions.values());
        counted
            .filter(|counted| counted.index == index)
            .fold((0, 0), |(items, bytes), counted| {
                (items + counted.items, bytes + counted.bytes)
            })
    }
}
