//! `sentinels`: prints the addresses and the login for clients of Redis Sentinel. Such clients bypass the gateway's relay.

use std::net::SocketAddr;

use serde::Serialize;

use quorate_base::{RegionName, ZoneName};
use quorate_control::StoredRecord;
use quorate_elasticache::agent::SENTINEL_CLIENT;
use quorate_elasticache::model::NodeSentinelAddresses;

use crate::cli::RegionOutputArgs;
use crate::output::{print_json, print_table, say};

#[derive(Serialize)]
struct SentinelsOutput {
    regions: Vec<SentinelConnectionInfo>,
}

#[derive(Serialize)]
struct SentinelConnectionInfo {
    region: RegionName,
    /// The Redis ACL user that may only query Sentinel.
    user: &'static str,
    /// The password with which applications query the Redis Sentinels; `None` while no Sentinel runs.
    password: Option<String>,
    sentinels: Vec<SentinelRow>,
}

#[derive(Serialize)]
struct SentinelRow {
    node: String,
    zone: Option<ZoneName>,
    /// The address of this node's Redis Sentinel for caches without transit encryption.
    address: Option<SocketAddr>,
    /// The Sentinel's address for caches with transit encryption.
    tls_address: Option<SocketAddr>,
}

/// Shows the Sentinels of the regions, with the password that clients log in with.
pub(crate) async fn show_sentinels(args: RegionOutputArgs) -> anyhow::Result<()> {
    let mut regions = Vec::new();
    for region in args.follow_regions()? {
        let sentinels = region
            .remote
            .catalog()
            .list::<NodeSentinelAddresses>()
            .await?;
        regions.push(SentinelConnectionInfo {
            region: region.name().clone(),
            user: SENTINEL_CLIENT,
            password: sentinels.first().map(|s| s.record.client_password.clone()),
            sentinels: sentinels.into_iter().map(row).collect(),
        });
    }
    if args.json {
        return print_json(&SentinelsOutput { regions });
    }
    for region in &regions {
        show(region);
    }
    Ok(())
}

fn row(stored: StoredRecord<NodeSentinelAddresses>) -> SentinelRow {
    let node = stored.id.parse::<quorate_base::NodeId>().ok();
    SentinelRow {
        zone: node.map(|node| node.zone()),
        node: stored.id,
        address: stored.record.plain,
        tls_address: stored.record.tls,
    }
}

fn show(region: &SentinelConnectionInfo) {
    let Some(password) = &region.password else {
        let none =
            "no Sentinels: they start with the first replication group that has automatic failover";
        return say(&format!("{}: {none}", region.region));
    };
    say(&format!(
        "{}: user {}, password {password}; a group's name is its identifier\n",
        region.region, region.user
    ));
    let place = |address: Option<SocketAddr>| {
        address.map_or_else(|| String::from("-"), |address| address.to_string())
    };
    let rows = region.sentinels.iter().map(|sentinel| {
        [
            sentinel.node.clone(),
            place(sentinel.address),
            place(sentinel.tls_address),
        ]
    });
    print_table(["NODE", "SENTINEL", "WITH TLS"], rows.collect());
}
