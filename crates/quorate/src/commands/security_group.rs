//! `security-group`: says which sources are in each group.

use serde_json::json;

use quorate_installation::network_settings::read_status;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_network::{NetworkStatus, SecurityGroupChange, SecurityGroupStatusRow};

use crate::cli::{RegionOutputArgs, SecurityGroupCommand, SecurityGroupSelector};
use crate::output::{print_json, print_table, say};

/// Changes or lists security groups.
pub(crate) async fn security_group(command: SecurityGroupCommand) -> anyhow::Result<()> {
    match command {
        SecurityGroupCommand::Allow { group, sources } => {
            change(group, SecurityGroupChange::Allow(sources)).await
        }
        SecurityGroupCommand::Revoke { group, sources } => {
            change(group, SecurityGroupChange::Revoke(sources)).await
        }
        SecurityGroupCommand::Delete(group) => change(group, SecurityGroupChange::Delete).await,
        SecurityGroupCommand::List(args) => list(args).await,
    }
}

async fn change(
    SecurityGroupSelector { id, data, region }: SecurityGroupSelector,
    change: SecurityGroupChange,
) -> anyhow::Result<()> {
    let layout = data.layout()?;
    let region = GatewayInternalRpcClients::follow(&layout, &layout.pick_region(region)?)?;
    let group = change.commit(&region.remote.catalog(), &id).await?;
    let status = read_status(&region.remote).await?;
    for node in &status.unreached {
        eprintln!(
            "{node} is down or cut off. If it still runs, it admits the former sources until it is back."
        );
    }
    let Some(group) = group else {
        say(&format!("{id} is no longer defined."));
        show_open(&status);
        return Ok(());
    };
    let own = status.security_groups.iter().find(|it| it.id == id);
    let bound = match own.map(resources).filter(|it| !it.is_empty()) {
        Some(resources) => format!("It binds {resources}."),
        None => String::from("No resource names it yet."),
    };
    say(&format!(
        "The sources of {id}: {}. {bound}",
        group.describe()
    ));
    Ok(())
}

async fn list(args: RegionOutputArgs) -> anyhow::Result<()> {
    let mut regions = Vec::new();
    for region in args.follow_regions()? {
        let status = read_status(&region.remote).await?;
        if args.json {
            regions.push(json!({
                "region": region.name(),
                "security_groups": status.security_groups,
                "open_to_all": status.open_to_all,
            }));
            continue;
        }
        say(&format!("{}\n", region.name()));
        print_table(
            ["GROUP", "SOURCES", "RESOURCES"],
            status.security_groups.iter().map(row).collect(),
        );
        show_open(&status);
    }
    match args.json {
        true => print_json(&json!({"regions": regions})),
        false => Ok(()),
    }
}

fn row(group: &SecurityGroupStatusRow) -> [String; 3] {
    let sources = match &group.sources {
        None => String::from("not defined: no effect"),
        Some(sources) if sources.is_empty() => String::from("only the region's hosts"),
        Some(sources) => Vec::from_iter(sources.iter().map(ToString::to_string)).join("\n"),
    };
    [group.id.clone(), sources, resources(group)]
}

fn resources(group: &SecurityGroupStatusRow) -> String {
    Vec::from_iter(group.resources.iter().cloned()).join(", ")
}

/// Names the resources that no group restricts.
pub(super) fn show_open(status: &NetworkStatus) {
    if !status.open_to_all.is_empty() {
        say(&format!(
            "\nopen to all who reach a host: {}",
            status.open_to_all.join(", ")
        ));
    }
}
