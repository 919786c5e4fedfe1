//! `volume`: shows the state of Aurora's storage volumes.

use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Serialize;
use tokio::time::Instant;

use quorate_base::RegionName;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::clusters::model::SegmentRepairProgress;
use quorate_views::status::{
    ClusterVolumeStatus, ProtectionGroupStatus, SegmentHealthState, SegmentStatus, VolumeLogStatus,
    region_volumes,
};

use crate::cli::{RegionOutputArgs, VolumeArgs, VolumeCommand};
use crate::output::{print_json, print_table, say};

/// The minimum time between the two status reports from which a log's growth rate is computed.
const RATE_OVER_MS: u64 = 1_000;
/// The timeout for a second status report of the volume. The writer's node reports several times a second, unless it is down.
const RATE_WITHIN: Duration = Duration::from_secs(5);
/// The interval at which `quorate volume` polls a volume's status.
const ASK_EVERY: Duration = Duration::from_millis(200);

#[derive(Serialize)]
struct VolumeOutput {
    volumes: Vec<VolumeListingEntry>,
}

#[derive(Serialize)]
struct VolumeListingEntry {
    region: RegionName,
    #[serde(flatten)]
    volume: ClusterVolumeStatus,
}

/// Lists volumes, or shows one.
pub(crate) async fn volume(args: VolumeArgs) -> anyhow::Result<()> {
    match args.command {
        VolumeCommand::List(args) => list(&args).await,
        VolumeCommand::Show { cluster, show } => show_one(&cluster.to_lowercase(), &show).await,
    }
}

async fn list(args: &RegionOutputArgs) -> anyhow::Result<()> {
    let mut volumes = Vec::new();
    for region in args.follow_regions()? {
        let found = region_volumes(&region.remote).await?;
        volumes.extend(found.into_iter().map(|volume| VolumeListingEntry {
            region: region.name().clone(),
            volume,
        }));
    }
    if args.json {
        return print_json(&VolumeOutput { volumes });
    }
    if volumes.is_empty() {
        say("no volumes: each DB cluster has one");
        return Ok(());
    }
    let header = [
        "REGION", "CLUSTER", "WRITER", "EPOCH", "VDL", "VCL", "GROUPS", "SEGMENTS",
    ];
    print_table(header, volumes.iter().map(list_row).collect());
    Ok(())
}

async fn show_one(cluster: &str, args: &RegionOutputArgs) -> anyhow::Result<()> {
    let mut found = Vec::new();
    for region in args.follow_regions()? {
        if let Some(volume) = find(&region, cluster).await? {
            found.push((region, volume));
        }
    }
    ensure!(
        found.len() < 2,
        "several regions have a cluster {cluster}: name one with --region"
    );
    let found = found.pop();
    let (region, first) = found.with_context(|| {
        format!("cluster {cluster} has no volume: `quorate volume list` shows the placed volumes")
    })?;
    let volume = with_rate(&region, first).await?;
    if args.json {
        let region = region.name().clone();
        return print_json(&VolumeListingEntry { region, volume });
    }
    show(&volume);
    Ok(())
}

async fn find(
    region: &GatewayInternalRpcClients,
    cluster: &str,
) -> anyhow::Result<Option<ClusterVolumeStatus>> {
    let volumes = region_volumes(&region.remote).await?;
    Ok(volumes.into_iter().find(|v| v.cluster == cluster))
}

/// Adds the growth rate of a volume's log, computed from a second status report. Without that report or a writer, the rate stays
/// unset.
async fn with_rate(
    region: &GatewayInternalRpcClients,
    first: ClusterVolumeStatus,
) -> anyhow::Result<ClusterVolumeStatus> {
    let Some(before) = first.log else {
        return Ok(first);
    };
    let deadline = Instant::now() + RATE_WITHIN;
    let mut last = first;
    while Instant::now() < deadline {
        tokio::time::sleep(ASK_EVERY).await;
        let Some(volume) = find(region, &last.cluster).await? else {
            break;
        };
        last = volume;
        let Some(log) = last.log.as_mut().filter(|log| log.epoch == before.epoch) else {
            break;
        };
        if log.at_ms.saturating_sub(before.at_ms) >= RATE_OVER_MS {
            log.rate = log.rate_since(&before);
            break;
        }
    }
    Ok(last)
}

fn list_row(displayed: &VolumeListingEntry) -> [String; 8] {
    let volume = &displayed.volume;
    let lsn = |pick: fn(&VolumeLogStatus) -> u64| {
        volume
            .log
            .as_ref()
            .map_or_else(|| String::from("-"), |log| pick(log).to_string())
    };
    let counts = SegmentHealthState::ALL.map(|health| (volume.count(health), health.as_str()));
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts.map(|(n, word)| format!("{n} {word}")).collect();
    [
        displayed.region.to_string(),
        volume.cluster.clone(),
        volume.writer.clone().unwrap_or_else(|| String::from("-")),
        volume.epoch.to_string(),
        lsn(|log| log.vdl.0),
        lsn(|log| log.vcl.0),
        volume.groups.len().to_string(),
        counts.join(", "),
    ]
}

fn show(volume: &ClusterVolumeStatus) {
    let writer = volume.writer.as_deref().unwrap_or("nobody");
    say(&format!(
        "{} ({}): epoch {}, written by {writer}",
        volume.cluster, volume.resource_id, volume.epoch
    ));
    if let Some(detail) = &volume.detail {
        say(detail);
    }
    match &volume.log {
        Some(log) => show_log(volume, log),
        None => say("no writer has it open"),
    }
    for group in &volume.groups {
        show_group(group);
    }
}

fn show_log(volume: &ClusterVolumeStatus, log: &VolumeLogStatus) {
    if log.epoch.0 != volume.epoch.0 {
        say(&format!(
            "the figures below were reported at epoch {}: the writer of epoch {} has not opened the volume yet",
            log.epoch, volume.epoch
        ));
    }
    say(&format!(
        "VDL {}, VCL {}, last record {} ({} not acknowledged)",
        log.vdl,
        log.vcl,
        log.last,
        log.last.0.saturating_sub(log.vdl.0)
    ));
    match log.rate {
        Some(rate) => say(&format!(
            "{} records and {} bytes of log a second, {} bytes a second sent to all copies",
            rate.records_per_s, rate.payload_bytes_per_s, rate.sent_bytes_per_s
        )),
        None => say("the writer's node reports nothing new"),
    }
    say(&format!(
        "since it was opened: {} bytes of log, {} sent to all copies{}",
        log.payload_bytes,
        log.sent_bytes,
        sent_for_each(log)
    ));
}

/// Network write amplification: each byte is sent once per copy, plus retransmissions.
fn sent_for_each(log: &VolumeLogStatus) -> String {
    let hundredths = u128::from(log.sent_bytes) * 100;
    match hundredths.checked_div(u128::from(log.payload_bytes)) {
        Some(times) => format!(" ({}.{:02} for each)", times / 100, times % 100),
        None => String::new(),
    }
}

fn show_group(group: &ProtectionGroupStatus) {
    say(&format!(
        "\nprotection group {}, membership {}",
        group.group, group.membership
    ));
    if let Some(replacement) = &group.replacement {
        let out = &replacement.outgoing;
        let into = &replacement.incoming;
        say(&format!(
            "segment {} on {} is being replaced by {} on {}",
            out.copy, out.node, into.copy, into.node
        ));
    }
    let header = [
        "SEGMENT", "ZONE", "NODE", "HEALTH", "SCL", "BEHIND", "BYTES", "REPAIR", "KEEPS",
    ];
    print_table(header, group.segments.iter().map(segment_row).collect());
}

fn segment_row(segment: &SegmentStatus) -> [String; 9] {
    let or_dash = |figure: Option<u64>| figure.map_or_else(|| String::from("-"), |f| f.to_string());
    [
        segment.copy.to_string(),
        segment.zone.to_string(),
        segment.node.to_string(),
        String::from(segment.health.as_str()),
        or_dash(segment.scl.map(|scl| scl.0)),
        or_dash(segment.behind),
        or_dash(segment.bytes),
        segment.repair.map_or_else(|| String::from("-"), progress),
        String::from(match segment.has_pages {
            Some(true) => "log+pages",
            Some(false) => "log",
            None => "-",
        }),
    ]
}

/// Formats a repair's progress. The total may be unknown: a segment's peers do not count the pages beforehand.
fn progress(repair: SegmentRepairProgress) -> String {
    match repair.total {
        0 => format!("{} pages", repair.done),
        total => format!("{} of {total} pages", repair.done),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_volume::protocol::{Lsn, VolumeEpoch};

    #[test]
    fn bytes_sent_are_reported_for_each_byte_of_log() {
        let log = |payload_bytes, sent_bytes| VolumeLogStatus {
            epoch: VolumeEpoch(1),
            vcl: Lsn(1),
            vdl: Lsn(1),
            last: Lsn(1),
            payload_bytes,
            sent_bytes,
            at_ms: 0,
            rate: None,
        };
        assert_eq!(sent_for_each(&log(100, 605)), " (6.05 for each)");
        assert_eq!(sent_for_each(&log(0, 0)), "");
    }

    #[test]
    fn progress_without_an_end_reports_what_is_done() {
        let reported = |done, total| progress(SegmentRepairProgress { done, total });
        assert_eq!(reported(7, 0), "7 pages");
        assert_eq!(reported(7, 9), "7 of 9 pages");
    }
}
