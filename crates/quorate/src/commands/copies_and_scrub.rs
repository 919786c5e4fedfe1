//! `copies` and `scrub`: the operator's tools for the copies of a resource (`docs/how-to/disasters.md`).

use anyhow::{Context, ensure};

use quorate_installation::host_invitation::load_config;

use super::env::gateway_of;
use crate::cli::{CopyRepairArgs, RegionOutputArgs, ScrubArgs};
use crate::operator_copy_tools::{CopyRepairRegionContext, CopyRow, ReplicatedResource, ScrubRow};
use crate::output::{print_json, print_table, say};

async fn find(show: &RegionOutputArgs, name: &str) -> anyhow::Result<ReplicatedResource> {
    let account = load_config(&show.data.layout()?, None)?.account_id;
    let mut regions = Vec::new();
    for region in show.follow_regions()? {
        regions.push(CopyRepairRegionContext::read(&region, &account).await?);
    }
    ReplicatedResource::find(&regions, name).await
}

/// Shows the copies, or carries out the change that is asked for.
pub(crate) async fn copies(args: CopyRepairArgs) -> anyhow::Result<()> {
    let resource = find(&args.show, &args.resource).await?;
    if let Some(node) = &args.rebuild {
        say(&resource.rebuild(node).await?);
    } else if let Some(node) = &args.continue_from {
        say(&resource
            .continue_from(node, args.accept_loss)
            .await?
            .join("\n"));
        ensure!(
            args.accept_loss,
            "nothing was changed. To go on from {node}, add --accept-loss"
        );
    } else if let Some((id, name)) = args.open.zip(args.new_name.as_deref()) {
        open(&args.show, &resource, id, name).await?;
    } else if args.show.json {
        print_json(&resource.rows().await?)?;
    } else {
        let rows = resource.rows().await?.into_iter().map(cells_of);
        print_table(
            ["NODE", "ROLE", "POSITION", "LAST SCRUB", "HEALTH"],
            rows.collect(),
        );
    }
    Ok(())
}

fn cells_of(row: CopyRow) -> [String; 5] {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| String::from("-"));
    [
        row.node.to_string(),
        row.role + &row.id.map(|id| format!(" {id}")).unwrap_or_default(),
        or_dash(row.position),
        or_dash(row.scrubbed_at.map(|at| at.to_string())),
        row.health
            + &row
                .files
                .map(|it| format!(": {}", it.display()))
                .unwrap_or_default(),
    ]
}

async fn open(
    show: &RegionOutputArgs,
    resource: &ReplicatedResource,
    id: u64,
    name: &str,
) -> anyhow::Result<()> {
    let (api, _) = gateway_of(&show.data.layout()?, resource.region().clone()).await?;
    let call = resource.snapshot_retired(id, name).await?;
    let parameters = Vec::from_iter(
        call.parameters
            .iter()
            .map(|(name, value)| (*name, value.as_str())),
    );
    let restored = match call.service {
        "rds" => api.rds(call.action, &parameters).await,
        _ => api.caches(call.action, &parameters).await,
    };
    restored.with_context(|| {
        format!("the copy is now the snapshot {name}, but restore that yourself")
    })?;
    say(&format!(
        "The copy is now the snapshot {name}, and {name} is being restored from it. Delete both when you are done.\n\
         If the copy was retired for damage, it still has that: compare what you take from it."
    ));
    Ok(())
}

/// Fails unless every copy was read and is intact.
pub(crate) async fn scrub(args: ScrubArgs) -> anyhow::Result<()> {
    let rows = find(&args.show, &args.resource).await?.scrub().await;
    if args.show.json {
        print_json(&rows)?;
    } else {
        let cells = |row: &ScrubRow| [row.place.clone(), row.result.clone()];
        print_table(["COPY", "RESULT"], rows.iter().map(cells).collect());
    }
    ensure!(
        rows.iter().all(|row| row.is_intact),
        "not all copies are known to be intact. A damaged one is mended if another is intact: see `quorate copies {}`",
        args.resource
    );
    Ok(())
}
