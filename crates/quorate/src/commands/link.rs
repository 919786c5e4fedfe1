//! `link`: lists and changes the links between regions.

use anyhow::ensure;
use serde::Serialize;

use quorate_base::RegionName;
use quorate_control::{RegionLink, StoredRecord};
use quorate_installation::region_link_setup;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;

use crate::cli::{LinkFaultCommand, LinkFaultRegionArgs};
use crate::output::{print_json, print_table};

#[derive(Serialize)]
struct LinkRow {
    from: RegionName,
    to: String,
    state: &'static str,
    delay_ms: u64,
}

/// Lists links, or changes one.
pub(crate) async fn link(command: LinkFaultCommand) -> anyhow::Result<()> {
    match command {
        LinkFaultCommand::List(args) => show(&args.follow_regions()?, args.json).await,
        LinkFaultCommand::Cut(ends) => change(&ends, |link| link.is_cut = true).await,
        LinkFaultCommand::Delay { delay_ms, ends } => {
            change(&ends, |link| link.delay_ms = delay_ms).await
        }
        LinkFaultCommand::Restore(ends) => {
            change(&ends, |link| (link.is_cut, link.delay_ms) = (false, 0)).await
        }
    }
}

async fn change(
    ends: &LinkFaultRegionArgs,
    change: impl Fn(&mut RegionLink),
) -> anyhow::Result<()> {
    let layout = ends.data.layout()?;
    let mut regions = vec![GatewayInternalRpcClients::follow(&layout, &ends.from)?];
    if !ends.one_way {
        ensure!(
            layout.regions().contains(&ends.to),
            "{} is not in {}: if it runs elsewhere, use --one-way here and there",
            ends.to,
            layout.root().display()
        );
        regions.push(GatewayInternalRpcClients::follow(&layout, &ends.to)?);
    }
    for (from, to) in regions.iter().zip([&ends.to, &ends.from]) {
        region_link_setup::change(from, to, &change).await?;
    }
    show(&regions, ends.json).await
}

async fn show(regions: &[GatewayInternalRpcClients], json: bool) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for region in regions {
        for StoredRecord { id, record, .. } in region.remote.catalog().list::<RegionLink>().await? {
            let state = match (record.token, record.is_cut) {
                (None, _) => "given up",
                (_, true) => "cut",
                (_, false) => "open",
            };
            rows.push(LinkRow {
                from: region.name().clone(),
                to: id,
                state,
                delay_ms: record.delay_ms,
            });
        }
    }
    if json {
        return print_json(&rows);
    }
    let cells = |row: LinkRow| {
        [
            row.from.to_string(),
            row.to,
            row.state.to_owned(),
            format!("{} ms", row.delay_ms),
        ]
    };
    print_table(
        ["FROM", "TO", "STATE", "DELAY"],
        rows.into_iter().map(cells).collect(),
    );
    Ok(())
}
