//! The format in which a region's volumes may be written.

use quorate_control::{CatalogError, NodeRecord, View};
use quorate_volume::VOLUME_FORMAT;

/// The newest Aurora volume format that every node of the region can read. Any node may get a segment, archive the log, or restore
/// from it.
pub(crate) fn common_format(view: &View) -> Result<u32, CatalogError> {
    let nodes = view.list::<NodeRecord>()?;
    Ok(nodes
        .iter()
        .map(|node| node.record.volume_format)
        .fold(VOLUME_FORMAT, u32::min))
}
