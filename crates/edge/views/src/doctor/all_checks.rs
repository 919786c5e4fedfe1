//! All checks, in the order in which they are shown.

use std::collections::BTreeSet;

use quorate_base::RegionName;
use quorate_installation::config::InstallationConfig;
use quorate_installation::delivery_targets::DeliveryTargetNames;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;

use super::{
    DoctorFinding, archive, clocks, confinement, disk, engines, gateway_ports, kernel, privileges,
};
use crate::status::{RegionStatus, region_status};

/// Checks this host, and the regions that it belongs to.
pub async fn examine(layout: &DataFolder, config: &InstallationConfig) -> Vec<DoctorFinding> {
    let running = layout.running().filter(|running| running.is_alive());
    let mut findings = engines::engines(layout, config);
    findings.extend([
        kernel::kernel(),
        engines::aurora(),
        privileges::data_folder(layout),
        privileges::account(layout, config),
        confinement::confinement(layout),
        confinement::encryption(layout, config),
        privileges::open_files(),
        disk::disk(layout),
    ]);
    let regions = layout.regions();
    let is_node_alone = |region: &RegionName| !layout.gateway_identity(region).exists();
    // Skip the gateway's port and TLS checks on a host that runs only a node.
    let has_node_alone = !regions.is_empty() && regions.iter().all(is_node_alone);
    if !has_node_alone {
        findings.extend(gateway_ports::ports(config, running.as_ref()).await);
        findings.extend(super::tls::tls(config, running.as_ref()));
    }
    findings.extend(archive::place(layout, config, has_node_alone));
    findings.extend(super::root_key::root_key(layout));
    let program = std::env::current_exe().unwrap_or_default();
    findings.push(clocks::own_clock(&[&program, layout.root()]));
    if running.is_some() || has_node_alone {
        let receivers = running.as_ref().map(|running| &running.receivers);
        for region in &regions {
            findings.extend(of_region(layout, region, receivers).await.unwrap_or_else(|why| {
                let found = format!("{region} does not answer: {why:#}.");
                let remedy =
                    "Start the nodes of two zones at least. `quorate logs` shows why they ended.";
                vec![DoctorFinding::problem("region", found, remedy)]
            }));
        }
    }
    findings
}

async fn of_region(
    layout: &DataFolder,
    name: &RegionName,
    receivers: Option<&DeliveryTargetNames>,
) -> anyhow::Result<Vec<DoctorFinding>> {
    let region = GatewayInternalRpcClients::follow(layout, name)?;
    let status = region_status(
        name,
        &region.remote,
        Some(&region.partition_status_client()),
    )
    .await?;
    let clocks = clocks::node_clocks(&region.caller, &status.nodes).await;
    let mut findings = vec![
        copies(&status),
        versions(&status),
        clocks,
        archive::key(layout, &region).await?,
    ];
    findings.extend(receivers.and_then(|receivers| undelivered(&status, receivers)));
    let advice = status.network.warnings.iter();
    findings.extend(advice.map(|it| DoctorFinding::warning("endpoints", &it.found, it.remedy)));
    for node in &status.nodes {
        findings.extend(node.warnings.iter().map(|(subject, warning)| {
            let remedy = match subject {
                it if it.starts_with(quorate_folders::UNENCRYPTED) => {
                    "docs/reference/encryption.md has the steps."
                }
                it if it.starts_with(quorate_network::WARNING_PREFIX) => {
                    "docs/reference/endpoints.md has the steps."
                }
                _ => "docs/how-to/disasters.md has the steps.",
            };
            DoctorFinding::warning("node", format!("{}: {warning}", node.node), remedy)
        }));
    }
    Ok(findings)
}

fn copies(status: &RegionStatus) -> DoctorFinding {
    let lacks = status.missing_redundancy();
    if lacks.is_empty() {
        let found = format!("{} has all its nodes and copies.", status.region);
        return DoctorFinding::ok("region", found);
    }
    let remedy = "Start the nodes that are down. `quorate wait` returns when all copies are back.";
    DoctorFinding::warning("region", lacks.join(" "), remedy)
}

fn undelivered(status: &RegionStatus, receivers: &DeliveryTargetNames) -> Option<DoctorFinding> {
    let names = Vec::from_iter(status.undelivered(receivers).into_keys());
    (!names.is_empty()).then(|| {
        DoctorFinding::warning(
            "delivery",
            format!("This gateway has no receiver for the events or logs of: {}.", names.join(", ")),
            "Add the topic to `alarm_webhooks`, or forward `sns`, `logs` or `firehose`. See docs/reference/notifications.md.",
        )
    })
}

fn versions(status: &RegionStatus) -> DoctorFinding {
    let own = env!("CARGO_PKG_VERSION");
    let nodes = status.nodes.iter().map(|node| node.version.as_str());
    let all: BTreeSet<&str> = nodes.chain([own]).collect();
    if all.len() == 1 {
        return DoctorFinding::ok("versions", format!("All nodes run {own}."));
    }
    DoctorFinding::warning(
        "versions",
        format!(
            "The region mixes the versions {}.",
            Vec::from_iter(all).join(", ")
        ),
        "Finish the upgrade. `quorate status` shows each node's version.",
    )
}
