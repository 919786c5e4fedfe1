//! `wait`: until a region has all its nodes and copies.

use std::time::{Duration, Instant};

use anyhow::bail;

use quorate_base::NodeId;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_views::status::region_status;

use crate::cli::WaitArgs;
use crate::output::say;

const POLL_EVERY: Duration = Duration::from_millis(250);
/// How long the region must stay healthy. Longer than a lease: a node that has just stopped counts as alive until its lease ends.
const HEALTHY_FOR: Duration = Duration::from_secs(3);

/// Returns when every region of the data folder can lose a zone again.
pub(crate) async fn wait(args: WaitArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    layout.pick_region(None)?;
    let regions = GatewayInternalRpcClients::follow_all(&layout)?;
    let began = Instant::now();
    let own: Vec<NodeId> = regions
        .iter()
        .flat_map(|region| layout.nodes(region.name()))
        .collect();
    let counts = |node: Option<&NodeId>| !args.own || node.is_some_and(|node| own.contains(node));
    let mut healthy_since = None;
    loop {
        let lacks = lacks(&regions, &counts).await;
        if lacks.is_empty() {
            if healthy_since.get_or_insert_with(Instant::now).elapsed() >= HEALTHY_FOR {
                say(if args.own {
                    "This host's nodes are up, and their copies are in sync."
                } else {
                    "All nodes are up, and all copies are in sync."
                });
                return Ok(());
            }
        } else if began.elapsed() >= Duration::from_secs(args.timeout) {
            let lacks = lacks.join("\n  ");
            bail!(
                "the region is not fully redundant after {} s:\n  {lacks}",
                args.timeout
            );
        } else {
            healthy_since = None;
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

async fn lacks(
    regions: &[GatewayInternalRpcClients],
    counts: &dyn Fn(Option<&NodeId>) -> bool,
) -> Vec<String> {
    let mut lacks = Vec::new();
    for region in regions {
        let name = region.name();
        match region_status(
            name,
            &region.remote,
            Some(&region.partition_status_client()),
        )
        .await
        {
            Ok(status) => {
                let joined = |id| status.nodes.iter().any(|node| node.node == id);
                let voters = region.identity.map.voters();
                let absent =
                    voters.filter(|voter| !joined(voter.id.clone()) && counts(Some(&voter.id)));
                lacks.extend(absent.map(|voter| format!("The node {} has not joined.", voter.id)));
                lacks.extend(status.missing_redundancy_on(counts));
            }
            Err(why) => lacks.push(format!("{name} does not answer: {why:#}.")),
        }
    }
    lacks
}
