//! Draining and removing nodes: the services first move a node's data to other nodes.

use std::time::Duration;

use anyhow::{Context, ensure};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{DrainingNode, NodeRecord, Txn};
use quorate_dynamodb::model::DynamoDbNodeRecord;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_installation::wait_for_quorum::retry_until_quorum;
use quorate_region::ProcessRole;

use crate::cli::RegionAndFolderOptions;
use crate::commands::region_hosts::admin_folder::{NodeSessionStatuses, RegionAdminFolder};
use crate::commands::region_hosts::decommission_blockers::left_on;
use crate::output::say;

/// The polling interval while a node drains.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// Cancels a drain, so that resources can be placed on the node again.
pub(super) async fn cancel_drain(
    options: &RegionAndFolderOptions,
    node: &NodeId,
) -> anyhow::Result<()> {
    let region = RegionAdminFolder::open(options)?.reach()?;
    let catalog = region.remote.catalog();
    let txn = Txn::new().discard::<DrainingNode>(node.as_str());
    retry_until_quorum(|| catalog.commit(txn.clone())).await?;
    say(&format!(
        "{node} stays in the region. Resources that have already moved do not move back automatically."
    ));
    Ok(())
}

/// Drains a node: moves its database and cache members, volume segments and table partitions to other nodes. Returns when none is
/// left.
pub(super) async fn drain(options: &RegionAndFolderOptions, node: &NodeId) -> anyhow::Result<()> {
    let (admin, region) = RegionAdminFolder::connect(options).await?;
    empty(&admin, &region, node).await
}

async fn empty(
    admin: &RegionAdminFolder,
    region: &GatewayInternalRpcClients,
    node: &NodeId,
) -> anyhow::Result<()> {
    let name = &admin.map.region;
    admin
        .map
        .node(node)
        .with_context(|| format!("{name} has no node {node}"))?;
    let catalog = region.remote.catalog();
    let leaving = retry_until_quorum(|| catalog.list::<DrainingNode>()).await?;
    let leaves = |other: &NodeId| leaving.iter().any(|l| l.id == other.as_str());
    if !leaves(node) {
        let heard = NodeSessionStatuses::from(region).await?;
        let mut others = admin.map.nodes.iter().filter(|other| other.id != *node);
        ensure!(
            others.any(|other| {
                let id = &other.id;
                id.zone() == node.zone() && heard.session(id).is_some() && !leaves(id)
            }),
            "{} has no other node to take over: add one first with `quorate region add`",
            node.zone()
        );
        let since = UnixMillis::now();
        let txn = Txn::new().put(node.as_str(), &DrainingNode { since });
        retry_until_quorum(|| catalog.commit(txn.clone())).await?;
    }
    say(&format!(
        "Draining {node}. Draining continues if you stop this command; `--undo` cancels it."
    ));
    let mut reported = Vec::new();
    loop {
        let heard = NodeSessionStatuses::from(region).await;
        let is_down = heard.is_ok_and(|heard| heard.session(node).is_none());
        let left = retry_until_quorum(|| left_on(&catalog, node, is_down)).await?;
        if left.is_empty() {
            say(&format!("Nothing is left on {node}."));
            return Ok(());
        }
        if left != reported {
            say(&format!("left: {}", left.join("; ")));
            reported = left;
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// Takes a node out of the region once it holds nothing.
pub(super) async fn remove(options: &RegionAndFolderOptions, node: &NodeId) -> anyhow::Result<()> {
    let (mut admin, region) = RegionAdminFolder::connect(options).await?;
    let Some(known) = admin.map.node(node) else {
        // An earlier attempt already removed the node.
        say(&format!("{node} is not in the region."));
        return Ok(());
    };
    ensure!(
        !known.voter,
        "{node} votes in the catalog. `quorate region replace` gives its place to another host"
    );
    ensure!(
        region.identity.role != ProcessRole::gateway_of(node),
        "{node} would refuse itself: run this command on another host"
    );
    empty(&admin, &region, node).await?;

    let refuse = |directory: &mut quorate_region::AddressAndRevocationRecord| {
        admin.refuse_host(directory, node);
        directory.nodes.remove(node);
    };
    admin.change(&region, refuse).await?;
    let id = node.as_str();
    let txn = Txn::new()
        .discard::<NodeRecord>(id)
        .discard::<quorate_rds::model::HostEngineList>(id)
        .discard::<quorate_elasticache::model::HostEngineList>(id)
        .discard::<DynamoDbNodeRecord>(id)
        .discard::<quorate_control::DiskRollbackCounter>(id)
        .discard::<DrainingNode>(id);
    let catalog = region.remote.catalog();
    retry_until_quorum(|| catalog.commit(txn.clone())).await?;
    admin.map.nodes.retain(|known| known.id != *node);
    admin.save()?;
    say(&format!(
        "{node} was removed from the region, and its calls are refused. Stop it, and delete its folder."
    ));
    Ok(())
}
