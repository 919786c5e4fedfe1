//! `status`: tables of nodes and resources.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use serde::Serialize;

use quorate_dynamodb::operator_table_status::{PartitionStatusReport, TableStatusReport};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_network::{AddressStatus, NetworkStatus};
use quorate_views::status::{
    ClusterStatus, MemberStatusRow, NodeSentinelStatus, NodeStatus, RegionStatus, region_status,
};

use super::security_group::show_open;
use crate::cli::RegionOutputArgs;
use crate::output::{print_json, print_table, say};

#[derive(Serialize)]
struct StatusOutput {
    regions: Vec<RegionStatus>,
    /// Whether this host's gateway passes connections straight to the engines, without relaying them; `None` without a gateway.
    direct_connections: Option<bool>,
}

/// Shows the regions of a data folder.
pub(crate) async fn show_status(args: RegionOutputArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    layout.pick_region(args.region.clone())?;
    let running = layout.running();
    let mut regions = Vec::new();
    for region in layout.regions() {
        if args.region.as_ref().is_some_and(|wanted| *wanted != region) {
            continue;
        }
        let followed = GatewayInternalRpcClients::follow(&layout, &region)?;
        let surveyor = followed.partition_status_client();
        let mut status = region_status(&region, &followed.remote, Some(&surveyor)).await?;
        if let Some(running) = &running {
            status.mark_undelivered(&running.receivers);
        }
        regions.push(status);
    }
    let direct_connections = running.as_ref().map(|running| running.direct_connections);
    if args.json {
        return print_json(&StatusOutput {
            regions,
            direct_connections,
        });
    }
    let shared = running.and_then(|running| running.endpoint_address);
    for region in &regions {
        show(region, shared);
    }
    match direct_connections {
        Some(true) => say("\nconnections to databases on this host reach them directly"),
        Some(false) => say("\nconnections are relayed"),
        None => {}
    }
    Ok(())
}

/// Prints a region's status. `shared` is the IP address of all endpoints that have no address of their own. It is none on a host
/// without a gateway.
fn show(region: &RegionStatus, shared: Option<IpAddr>) {
    say(&format!(
        "{}: catalog led by {} (term {})\n",
        region.region, region.leader, region.term
    ));
    let header = [
        "ZONE",
        "NODE",
        "ADDRESS",
        "STATE",
        "VOTES",
        "LAST HEARD",
        "VERSION",
    ];
    print_table(header, region.nodes.iter().map(node_row).collect());
    for node in &region.nodes {
        node.warnings
            .values()
            .for_each(|warning| say(&format!("{}: {warning}", node.node)));
    }
    show_addresses(&region.network);
    if region.resources.is_empty() && region.clusters.is_empty() && region.tables.is_empty() {
        return say("\nno resources yet");
    }
    if !region.resources.is_empty() {
        say("");
        let header = [
            "RESOURCE", "STATUS", "ROLE", "ZONE", "NODE", "EPOCH", "IN SYNC", "ENGINE", "LAG",
            "ENDPOINT",
        ];
        print_table(
            header,
            region
                .resources
                .iter()
                .map(|it| resource_row(it, shared))
                .collect(),
        );
    }
    if !region.clusters.is_empty() {
        say("");
        let header = [
            "CLUSTER",
            "STATUS",
            "WRITER",
            "READERS",
            "EPOCH",
            "SERVES",
            "ENDPOINT",
            "READER ENDPOINT",
        ];
        print_table(
            header,
            region
                .clusters
                .iter()
                .map(|it| cluster_row(it, shared))
                .collect(),
        );
    }
    for (id, detail) in details(region) {
        say(&format!("\n{id}: {detail}"));
    }
    show_open(&region.network);
    show_without_effect(region);
    if !region.sentinels.is_empty() {
        say("");
        let header = ["ZONE", "SENTINEL", "WITH TLS", "WATCHES"];
        print_table(header, region.sentinels.iter().map(sentinel_row).collect());
    }
    if !region.tables.is_empty() {
        show_tables(&region.tables);
        show_replication(&region.tables);
    }
}

fn show_without_effect(region: &RegionStatus) {
    if !region.without_effect.is_empty() {
        say("");
        let row = |(id, names): (&String, &BTreeSet<String>)| {
            [id.clone(), Vec::from_iter(names.iter().cloned()).join(", ")]
        };
        print_table(
            ["RESOURCE", "STORED, BUT WITHOUT EFFECT"],
            region.without_effect.iter().map(row).collect(),
        );
    }
}

fn show_addresses(network: &NetworkStatus) {
    let row = |it: &AddressStatus| {
        let user = |(name, ports): (&String, &BTreeSet<u16>)| {
            let ports = ports.iter().map(|port| format!(" :{port}"));
            format!("{name}{}", String::from_iter(ports))
        };
        let users = Vec::from_iter(it.users.iter().map(user)).join("\n");
        [it.address.to_string(), or_none(it.holder.as_ref()), users]
    };
    if !network.addresses.is_empty() {
        say("");
        let header = ["FLOATING ADDRESS", "HELD BY", "FOR"];
        print_table(header, network.addresses.iter().map(row).collect());
        say(&format!(
            "addresses that the region does not use: {}",
            network.spare
        ));
    }
    for advice in &network.warnings {
        say(&format!("\n{} {}", advice.found, advice.remedy));
    }
}

fn show_tables(tables: &[TableStatusReport]) {
    say("");
    let header = [
        "TABLE",
        "STATUS",
        "BILLING",
        "PARTITIONS",
        "ITEMS",
        "BYTES",
        "INDEX LAG",
    ];
    print_table(header, tables.iter().map(table_row).collect());
    say("");
    let header = [
        "TABLE",
        "PARTITION",
        "INDEX",
        "FROM",
        "STATE",
        "LEADER",
        "ITEMS",
        "READS/S",
        "WRITES/S",
        "ENTRIES BEHIND",
    ];
    let rows = tables.iter().flat_map(|table| {
        let partitions = table.partitions.iter();
        partitions.map(|partition| partition_row(&table.name, partition))
    });
    print_table(header, rows.collect());
}

fn show_replication(tables: &[TableStatusReport]) {
    let mut rows = Vec::new();
    for table in tables {
        for (to, backlog) in &table.replication {
            let state = if backlog.is_copying {
                "copying all items"
            } else {
                "sending"
            };
            rows.push([
                table.name.clone(),
                to.to_string(),
                backlog.pending.to_string(),
                format!("{} ms", backlog.oldest_ms),
                format!("{} ms", backlog.latency_ms),
                backlog.trouble.as_deref().unwrap_or(state).to_owned(),
            ]);
        }
    }
    if !rows.is_empty() {
        say("");
        print_table(
            [
                "GLOBAL TABLE",
                "TO",
                "PENDING",
                "OLDEST",
                "LATENCY",
                "STATE",
            ],
            rows,
        );
    }
}

fn table_row(table: &TableStatusReport) -> [String; 7] {
    [
        table.name.clone(),
        String::from(table.status),
        String::from(table.billing),
        table.partitions.len().to_string(),
        table.items.to_string(),
        table.bytes.to_string(),
        table.outbox_entries.to_string(),
    ]
}

fn partition_row(table: &str, partition: &PartitionStatusReport) -> [String; 10] {
    let followers = partition
        .replicas
        .iter()
        .filter(|replica| Some(&replica.node) != partition.leader.as_ref());
    let behind: Vec<String> = followers
        .map(|replica| {
            let lag = replica.lag_entries.map(|lag| lag.to_string());
            let lag = lag.unwrap_or_else(|| String::from("?"));
            let silent = if replica.answers { "" } else { " (silent)" };
            format!("{}: {lag}{silent}", replica.node)
        })
        .collect();
    let leader = partition.leader.as_ref().map(ToString::to_string);
    [
        table.to_owned(),
        partition.partition.clone(),
        partition.index.clone().unwrap_or_default(),
        partition.first.clone(),
        state_of(partition),
        leader.unwrap_or_else(|| String::from("none")),
        partition.items.to_string(),
        partition.reads_per_s.to_string(),
        partition.writes_per_s.to_string(),
        behind.join("\n"),
    ]
}

fn state_of(partition: &PartitionStatusReport) -> String {
    let mut text = String::from(partition.state);
    if let Some(moving) = &partition.moving {
        text += &if moving.leaves == moving.joins {
            format!("\n{} is being refilled", moving.joins)
        } else {
            format!("\n{} moves to {}", moving.leaves, moving.joins)
        };
    }
    if !partition.missing.is_empty() {
        let missing: Vec<String> = partition.missing.iter().map(ToString::to_string).collect();
        text += &format!("\ndegraded: {} is missing", missing.join(", "));
    }
    text
}

fn node_row(node: &NodeStatus) -> [String; 7] {
    [
        node.zone.to_string(),
        node.node.to_string(),
        node.address.to_string(),
        String::from(if node.alive { "alive" } else { "lost" }),
        String::from(if node.voter { "yes" } else { "no" }),
        node.silent_ms
            .map_or_else(|| String::from("never"), |ms| format!("{ms} ms ago")),
        node.version.clone(),
    ]
}

fn or_none(place: Option<&impl ToString>) -> String {
    place.map_or_else(|| String::from("-"), ToString::to_string)
}

fn cluster_row(cluster: &ClusterStatus, shared: Option<IpAddr>) -> [String; 8] {
    [
        cluster.id.clone(),
        cluster.status.clone(),
        or_none(cluster.writer.as_ref()),
        or_none(
            Some(cluster.readers.join(", "))
                .filter(|all| !all.is_empty())
                .as_ref(),
        ),
        cluster.epoch.to_string(),
        String::from(if cluster.serving { "yes" } else { "no" }),
        endpoint(cluster.writer_host.or(shared), cluster.writer_port),
        endpoint(cluster.reader_host.or(shared), cluster.reader_port),
    ]
}

fn endpoint(host: Option<IpAddr>, port: u16) -> String {
    host.map_or_else(
        || format!("GATEWAY:{port}"),
        |host| SocketAddr::new(host, port).to_string(),
    )
}

/// The status details of clusters, their members and instances, which the tables have no column for.
fn details(region: &RegionStatus) -> impl Iterator<Item = (&str, &str)> {
    let clusters = region.clusters.iter();
    let clusters = clusters.filter_map(|c| Some((c.id.as_str(), c.detail.as_deref()?)));
    let members = region.resources.iter();
    let members = members.filter(|m| match m.kind {
        "db-cluster-member" => true,
        "db-instance" => m.status != "stopped",
        _ => false,
    });
    clusters.chain(members.filter_map(|m| Some((m.id.as_str(), m.detail.as_deref()?))))
}

fn sentinel_row(sentinel: &NodeSentinelStatus) -> [String; 4] {
    let caches: Vec<String> = sentinel
        .caches
        .iter()
        .map(|(cache, seen)| {
            let down = if seen.down {
                ", considers its primary down"
            } else {
                ""
            };
            format!(
                "{cache}: knows {} replicas, {} other Sentinels{down}",
                seen.replicas, seen.others
            )
        })
        .collect();
    [
        sentinel.zone.to_string(),
        or_none(sentinel.address.as_ref()),
        or_none(sentinel.tls_address.as_ref()),
        caches.join("\n"),
    ]
}

fn resource_row(resource: &MemberStatusRow, shared: Option<IpAddr>) -> [String; 10] {
    let lag = match (resource.lag_bytes, resource.lag_ms) {
        (Some(bytes), Some(ms)) => format!("{bytes} B, {}.{:03} s", ms / 1_000, ms % 1_000),
        (Some(bytes), None) => format!("{bytes} B"),
        (None, Some(ms)) => format!("{}.{:03} s", ms / 1_000, ms % 1_000),
        (None, None) => String::from("-"),
    };
    [
        resource.id.clone(),
        resource.status.clone(),
        String::from(resource.role),
        or_none(resource.zone.as_ref()),
        or_none(resource.node.as_ref()),
        resource.epoch.to_string(),
        String::from(match (resource.in_sync, resource.takes_over()) {
            (true, _) => "yes",
            (false, true) => "no",
            (false, false) => "-",
        }),
        resource.engine.clone().unwrap_or_else(|| String::from("?")),
        lag,
        endpoint(resource.endpoint_host.or(shared), resource.endpoint_port),
    ]
}
