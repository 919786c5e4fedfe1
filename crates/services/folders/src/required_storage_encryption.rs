//! The setting `require_sealed_storage`, which makes the APIs refuse encrypted resources if a node cannot encrypt its files.

use quorate_control::{CatalogError, NodeRecord, View};

use crate::REMEDY;

/// Why no encrypted resource may be created. Any node counts, since a member may move there.
///
/// # Errors
/// If the nodes' records cannot be read.
pub fn refusal(view: &View) -> Result<Option<String>, CatalogError> {
    let nodes = view.select(|node: &NodeRecord| node.refuses_encrypted)?;
    Ok(nodes.first().map(|node| {
        format!(
            "Node {} cannot encrypt files, and require_sealed_storage is set. {REMEDY}",
            node.id
        )
    }))
}
