//! Nodes that are being decommissioned.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};

use crate::error::CatalogError;
use crate::local_catalog_copy::View;
use crate::record::{Record, StoredRecord};

/// The catalog record of a node that is being drained, keyed by the node's id. Controllers place nothing new there, and move its
/// copies to other nodes while it still serves them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainingNode {
    /// When the node's decommissioning was requested.
    pub since: UnixMillis,
}

impl Record for DrainingNode {
    const TABLE: &'static str = "region/leaving";
    const VERSION: u32 = 1;
}

impl DrainingNode {
    /// The nodes that are being decommissioned.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn nodes(view: &View) -> Result<BTreeSet<NodeId>, CatalogError> {
        let leaving: Vec<StoredRecord<DrainingNode>> = view.list()?;
        Ok(leaving.iter().filter_map(|l| l.id.parse().ok()).collect())
    }
}
