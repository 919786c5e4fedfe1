//! `scrub`: has all copies of a resource verified, and waits for the result.

use std::time::Duration;

use anyhow::{bail, ensure};
use serde::Serialize;

use quorate_base::NodeId;
use quorate_rds::agent::{CopyOrder, ScrubRecord};

use super::instance::NamedInstance;
use super::resource::NamedResource;
use crate::cli::ScrubArgs;
use crate::table::{print_json, print_table};

const POLL_EVERY: Duration = Duration::from_millis(200);

#[derive(Serialize)]
struct ScrubRow {
    node: NodeId,
    scrub: Option<ScrubRecord>,
    /// Why the copy was not scrubbed.
    failure: Option<String>,
}

/// Fails unless every copy was read and is intact.
pub(crate) async fn scrub(args: ScrubArgs) -> anyhow::Result<()> {
    let instance = match NamedResource::find(&args.show, &args.resource).await? {
        NamedResource::Instance(instance) => instance,
        NamedResource::Replicated(resource) => return resource.scrub(args.show.json).await,
    };
    let mut rows = Vec::new();
    // One after the other, and the primary last: a damaged primary fails over, which would interrupt the others.
    let topology = &instance.stored.record.topology;
    // A follower can write its pages only up to a checkpoint of its primary.
    for node in topology.primary.iter().chain(topology.followers()) {
        if let Err(error) = instance.ask(node, CopyOrder::PrepareScrub).await {
            tracing::debug!(%error, "the scrub reports a copy that does not answer");
        }
    }
    for node in topology.followers().chain(&topology.primary) {
        let scrubbed = scrub_on(&instance, node).await;
        rows.push(ScrubRow {
            node: node.clone(),
            failure: scrubbed.as_ref().err().map(ToString::to_string),
            scrub: scrubbed.ok(),
        });
    }
    if args.show.json {
        print_json(&rows)?;
    } else {
        print_table(
            ["NODE", "VERIFIED", "RESULT"],
            rows.iter().map(cells_of).collect(),
        );
    }
    let is_intact = |row: &ScrubRow| {
        row.scrub
            .as_ref()
            .is_some_and(|it| it.report.bad.is_empty() && it.report.omission.is_none())
    };
    let name = instance.name();
    ensure!(
        rows.iter().all(is_intact),
        "not all copies are known to be intact. A damaged one is rebuilt if another is intact: see `quorate copies {name}`"
    );
    Ok(())
}

async fn scrub_on(instance: &NamedInstance, node: &NodeId) -> anyhow::Result<ScrubRecord> {
    let asked_at = instance.ask(node, CopyOrder::Describe).await?.now;
    let mut order = CopyOrder::Scrub;
    loop {
        let state = instance.ask(node, order).await?;
        match state.scrub {
            Some(scrub) if scrub.began_at >= asked_at => return Ok(scrub),
            _ if !state.runs => bail!("its engine does not run"),
            // A scrub that had begun before the order has just ended.
            _ if !state.is_scrub_wanted => order = CopyOrder::Scrub,
            _ => order = CopyOrder::Describe,
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

fn cells_of(row: &ScrubRow) -> [String; 3] {
    let Some(ScrubRecord { report, .. }) = &row.scrub else {
        let why = row.failure.as_deref().unwrap_or_default();
        return [
            row.node.to_string(),
            String::from("-"),
            format!("not read: {why}"),
        ];
    };
    let result = match (
        report.bad.as_slice(),
        report.unchecked_files,
        &report.omission,
    ) {
        ([], _, Some(why)) => {
            format!("the checksums are right, but lost pages were not looked for: {why}")
        }
        ([], 0, _) => String::from("intact"),
        ([], files, _) => {
            format!("intact, but {files} compressed, encrypted or new files were passed over")
        }
        (bad, ..) => format!(
            "damaged: {}",
            Vec::from_iter(bad.iter().map(ToString::to_string)).join("; ")
        ),
    };
    [
        row.node.to_string(),
        format!("{} MiB", report.bytes >> 20),
        result,
    ]
}
