//! The catalog record of the simulation's single database.

use std::cell::RefCell;
use std::collections::VecDeque;

use quorate_base::{Epoch, NodeId, RegionName, UnixMillis};
use quorate_control::{CatalogEntry, CatalogKeyValueMap, Record, StoredRecord};
use quorate_rds::model::{InstanceTopology, QueuedInstanceOperation};
use serde::{Deserialize, Serialize};

/// The simulated database's identifier, which also serves as its resource id.
pub(crate) const ID: &str = "db";
/// The catalog key of the simulated database's record.
const KEY: &str = "rds/instance/db";
/// The number of simulated nodes, one in each zone.
pub(crate) const NODES: usize = 3;

/// The simulated database's catalog record: those fields of `rds::Instance` that decisions about primaries and standbys depend on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DatabaseCatalogRecord {
    pub(crate) topology: InstanceTopology,
    pub(crate) order: Option<QueuedInstanceOperation>,
    /// Whether the requested failover is to a Multi-AZ cluster's second, asynchronous standby.
    #[serde(default)]
    pub(crate) names_second: bool,
}

impl Record for DatabaseCatalogRecord {
    const TABLE: &'static str = "rds/instance";
    const VERSION: u32 = 1;
}

impl DatabaseCatalogRecord {
    /// A database that was just placed: primary in zone a, no standby yet.
    pub(crate) fn placed() -> DatabaseCatalogRecord {
        let mut topology = InstanceTopology {
            epoch: Epoch::FIRST,
            primary: Some(node_id(0)),
            ..InstanceTopology::default()
        };
        topology.place(&node_id(0), UnixMillis(0));
        DatabaseCatalogRecord {
            topology,
            order: None,
            names_second: false,
        }
    }
}

/// The id of the simulated node with this index. Each zone has one node.
pub(crate) fn node_id(index: usize) -> NodeId {
    let region: RegionName = "us-east-1".parse().expect("a region's name");
    region.zone(['a', 'b', 'c'][index]).node(1)
}

/// The index of a node's zone.
pub(crate) fn index_of(node: &NodeId) -> usize {
    node.zone().letter() as usize - 'a' as usize
}

/// How many decoded versions of the database's record are cached: the newest, and those that lagging nodes still see.
const DECODED_MAX: usize = 8;

thread_local! {
    /// A cache of decoded database records, keyed by their bytes. Nodes' catalog views share it, and they are polled far more often
    /// than the record changes.
    static DECODED: RefCell<VecDeque<(CatalogEntry, StoredRecord<DatabaseCatalogRecord>)>> = const { RefCell::new(VecDeque::new()) };
}

/// Reads the database out of a catalog view.
pub(crate) fn database(view: &CatalogKeyValueMap) -> Option<StoredRecord<DatabaseCatalogRecord>> {
    let entry = view.get(KEY)?;
    DECODED.with_borrow_mut(|decoded| {
        let same = |(known, _): &&(CatalogEntry, StoredRecord<DatabaseCatalogRecord>)| {
            known.revision == entry.revision && known.value.as_ptr() == entry.value.as_ptr()
        };
        if let Some((_, stored)) = decoded.iter().find(same) {
            return Some(stored.clone());
        }
        let stored: StoredRecord<DatabaseCatalogRecord> =
            view.read(ID).expect("the world writes what it can read")?;
        decoded.truncate(DECODED_MAX - 1);
        decoded.push_front((entry.clone(), stored.clone()));
        Some(stored)
    })
}
