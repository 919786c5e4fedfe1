//! Connects a node's detection of disk rollbacks (its disk stamp) to the services whose copies depend on it
//! (`docs/design/damage.md`).

use std::path::Path;
use std::time::Duration;

use quorate_base::NodeId;
use quorate_control::{Catalog, CatalogRewriteDraft, DiskRollbackDetector, NodeLeaseHandle, View};
use quorate_elasticache::model::Cache;
use quorate_installation::config::InstallationConfig;
use quorate_rds::disk_rollback::note_rollback;
use quorate_rds::model::Instance;

use crate::node_keys_and_stores::NodeContext;

const RETRY: Duration = Duration::from_millis(200);

/// Checks whether the node's disk was rolled back, by comparing its counter with the catalog's. Retries until it succeeds.
pub(crate) async fn check_disk(
    folder: &Path,
    own: &NodeContext,
    config: &InstallationConfig,
    catalog: &Catalog,
    lease: &NodeLeaseHandle,
) -> DiskRollbackDetector {
    let node = &own.info.id;
    let owner = own.owner(config);
    let mark = |catalog: &mut CatalogRewriteDraft, rollback| {
        note_rollback(catalog, &owner, node, rollback)
    };
    loop {
        let checked = DiskRollbackDetector::check(folder, node, catalog, mark).await;
        let warning = checked
            .as_ref()
            .err()
            .map(|error| format!("No engine starts before the disk is checked: {error}."));
        lease.warn("disk-stamp", warning);
        match checked {
            Ok(stamper) => return stamper,
            Err(_) => tokio::time::sleep(RETRY).await,
        }
    }
}

/// Whether the node needs disk rollback detection, because it holds a copy of an instance or of a durable cache. Tables and
/// volumes have quorums instead.
pub(crate) fn needs_stamps(view: &View, node: &NodeId) -> bool {
    let mut is_needed = false;
    let instances = view.visit(|_, _, instance: &Instance| {
        is_needed |= instance.topology.members.contains_key(node)
    });
    let caches = view.visit(|_, _, cache: &Cache| {
        let mut members = cache
            .topology
            .shards
            .values()
            .flat_map(|shard| shard.members.values());
        is_needed |= cache.settings.durable().is_some()
            && members.any(|member| member.node.as_ref() == Some(node));
    });
    is_needed || instances.and(caches).is_err()
}
