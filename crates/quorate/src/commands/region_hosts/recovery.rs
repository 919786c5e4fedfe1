//! `region survive`, `region archive-key` and `region adopt-archive`.

use anyhow::ensure;

use quorate_base::{NodeId, ZoneName};
use quorate_installation::config::InstallationConfig;
use quorate_installation::data_key::RootKeys;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::model::reported_name;
use quorate_recovery::{ExpectedResourceRecovery, SurvivingZonePlan, adopt, protect};

use crate::cli::RegionAndFolderOptions;
use crate::commands::region_hosts::admin_folder::RegionAdminFolder;
use crate::output::{print_table, say};

/// Warns of possible data loss, asks for confirmation, and reduces the region to its surviving zone.
pub(super) async fn survive(
    layout: &DataFolder,
    config: &InstallationConfig,
    zone: &ZoneName,
    is_confirmed: bool,
) -> anyhow::Result<()> {
    let _lock = layout.take_lock()?;
    let plan = SurvivingZonePlan::plan(layout, RootKeys::of(config)?, zone).await?;
    let row = |ExpectedResourceRecovery { kind, fate }: &ExpectedResourceRecovery| {
        let as_of = fate
            .as_of
            .map(|at| format!(", as of {at}"))
            .unwrap_or_default();
        [
            kind.clone(),
            reported_name(&fate.id).to_owned(),
            format!("{}{as_of}", fate.source),
        ]
    };
    if !plan.resources.is_empty() {
        print_table(
            ["KIND", "ID", "GOES ON FROM"],
            plan.resources.iter().map(row).collect(),
        );
    }
    let lost: Vec<&str> = plan.lost.iter().map(NodeId::as_str).collect();
    say(&format!(
        "\nThis is all as far as {zone} knows. If it was down or cut off, it lacks what happened since.\n\
         So replicas in other regions may have more. They keep their data, and stop following.\n\
         These nodes are shut out for good, with all that only they have: {}.",
        lost.join(", ")
    ));
    if !is_confirmed {
        say(&format!("Type {zone} to go on:"));
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer)?;
        ensure!(
            answer.trim() == zone.as_str(),
            "not confirmed. Nothing was changed"
        );
    }
    let hostless = plan.carry_out().await?;
    if hostless.is_empty() {
        say(
            "Done. Start the region with `quorate up`. It has three zones again when `quorate wait` returns.",
        );
    } else {
        say(
            "Done. Run this command on the zone's other hosts, if it has any. Then start its nodes, and give each lost node a new host:",
        );
    }
    for node in hostless {
        say(&format!(
            "  quorate region replace --node {node} --out {node}.token"
        ));
    }
    Ok(())
}

pub(super) async fn archive_key(options: &RegionAndFolderOptions) -> anyhow::Result<()> {
    let layout = options.data.layout()?;
    let region = RegionAdminFolder::open(options)?.reach()?;
    protect(&layout, &region).await?;
    say(&format!(
        "{} is the key of {}. Keep a copy elsewhere: `quorate restore` needs it.",
        layout.archive_key().display(),
        region.name()
    ));
    Ok(())
}

pub(super) async fn adopt_archive(options: &RegionAndFolderOptions) -> anyhow::Result<()> {
    let layout = options.data.layout()?;
    let first = layout.pick_region(options.region.clone())?;
    let others = layout
        .regions()
        .into_iter()
        .skip(1)
        .filter(|_| options.region.is_none());
    for name in std::iter::once(first).chain(others) {
        let region = GatewayInternalRpcClients::follow(&layout, &name)?;
        adopt(&region.remote.catalog()).await?;
        say(&format!(
            "{name} removes its earlier backups as they expire."
        ));
    }
    Ok(())
}
