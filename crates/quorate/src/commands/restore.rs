//! `restore`: recreates regions from their archive, runs their nodes until every resource is back, and says how it went.

use std::time::{Duration, Instant};

use anyhow::{anyhow, bail, ensure};

use quorate_archive::{Archive, ArchiveConfig};
use quorate_control::{
    CatalogError, CatalogRewriteDraft, NodesAwaitedAfterRestore, ResourceRestoreStage,
};
use quorate_installation::config::InstallationConfig;
use quorate_installation::data_key::RootKeys;
use quorate_installation::host_invitation::{InvitationIssuer, host_config};
use quorate_installation::layout::DataFolder;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_installation::region_setup::{load_ca, load_map};
use quorate_rds::model::reported_name;
use quorate_recovery::{
    ExpectedResourceRecovery, RegionRestoreState, RestoreOptions, flush, read_key, recreate_regions,
};

use super::multi_host::{host_command, print_invitations};
use crate::cli::RestoreArgs;
use crate::output::{print_table, say};
use crate::shutdown;
use crate::up::NodeSupervisor;

const POLL_EVERY: Duration = Duration::from_millis(250);
const REPORT_EVERY: Duration = Duration::from_secs(10);
/// The timeout for placing a restored resource on a node.
const PLACING_MAX: Duration = Duration::from_secs(20);
/// The most resource names shown in one progress line.
const NAMED_MAX: usize = 5;

/// Restores the regions of an archive, or goes on with a restore that was interrupted.
pub(crate) async fn restore(args: RestoreArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    let config = InstallationConfig::load(args.config.as_deref())?;
    let place = place_of(&args, &config, &layout)?;
    if RegionRestoreState::unfinished(&layout)?.is_empty() {
        let options = RestoreOptions {
            key: read_key(&args.key)?,
            root_keys: RootKeys::of(&config)?,
            histories: args.histories,
            nodes: args.nodes,
            hosts: args.hosts,
            despite_damage: args.despite_damage,
            config: config.clone(),
        };
        recreate_regions(&layout, &Archive::open_to_read(&place)?, &options).await?;
    }
    let restorations = RegionRestoreState::unfinished(&layout)?;
    if let Some(restoration) = restorations.iter().find(|one| one.has_hosts) {
        invite_hosts(&layout, restoration, &config)?;
        return follow_all(&layout, &restorations).await;
    }
    let _lock = layout.take_lock()?;
    if let (None, ArchiveConfig::Folder(folder), false) =
        (&config.archive, &place, layout.archive().exists())
    {
        // Link the archive into the data folder, so that `up` finds it without a configuration.
        std::os::unix::fs::symlink(folder, layout.archive())?;
    }
    let stop = shutdown::on_signals()?;
    let local = restorations
        .iter()
        .filter(|restoration| restoration.is_local);
    let nodes = local.flat_map(|restoration| layout.nodes(&restoration.region));
    let children = NodeSupervisor::new(
        layout.clone(),
        config.file.clone(),
        Vec::new(),
        nodes.collect(),
    );
    children.start_all().await?;
    let followed = tokio::select! {
        followed = follow_all(&layout, &restorations) => followed,
        _ = stop.run_until_cancelled(children.clone().watch()) => Err(anyhow!("interrupted. The same command goes on from here")),
    };
    children.stop_all().await;
    followed
}

/// Makes this data folder that of the restored region's first host, and prints the command that starts each host.
fn invite_hosts(
    layout: &DataFolder,
    restoration: &RegionRestoreState,
    config: &InstallationConfig,
) -> anyhow::Result<()> {
    let name = &restoration.region;
    let map = load_map(layout, name)?;
    let inviter = InvitationIssuer {
        ca: &load_ca(layout, name)?,
        map: &map,
        directory: &GatewayInternalRpcClients::follow(layout, name)?
            .caller
            .directory()
            .current(),
        config: config.file.as_deref(),
        floating_addresses: &[],
    };
    if host_config(layout).is_none() {
        inviter.invite(&map.nodes[0])?.accept(layout)?;
    }
    print_invitations(layout, &inviter)?;
    say(&format!(
        "\n# here, in another terminal\n {}\n",
        host_command(layout, "")
    ));
    Ok(())
}

fn place_of(
    args: &RestoreArgs,
    config: &InstallationConfig,
    layout: &DataFolder,
) -> anyhow::Result<ArchiveConfig> {
    let own = config
        .archive
        .clone()
        .unwrap_or_else(|| ArchiveConfig::Folder(layout.archive()));
    let Some(named) = &args.archive else {
        return Ok(own);
    };
    ensure!(
        named.is_dir(),
        "{} is not a folder. Name a bucket in the configuration, with --config",
        named.display()
    );
    let named = named.canonicalize()?;
    match own {
        ArchiveConfig::Folder(own) if config.archive.is_none() && !own.exists() => {}
        ArchiveConfig::Folder(own) if own.canonicalize().is_ok_and(|own| own == named) => {}
        _ => bail!(
            "the configuration or the data folder has another archive than {}. Nothing was changed",
            named.display()
        ),
    }
    Ok(ArchiveConfig::Folder(named))
}

async fn follow_all(
    layout: &DataFolder,
    restorations: &[RegionRestoreState],
) -> anyhow::Result<()> {
    let mut missing = 0;
    for restoration in restorations {
        let name = &restoration.region;
        say(&format!(
            "Restoring {name} from its catalog as of {}.",
            restoration.as_of
        ));
        if !restoration.is_local && !restoration.has_hosts {
            say(
                "Copy each of these folders to the same place in its host's data folder, and start `quorate node` there:",
            );
            layout
                .nodes(name)
                .iter()
                .for_each(|node| say(&format!("  {}", layout.node(node).display())));
        }
        let region = GatewayInternalRpcClients::follow(layout, name)?;
        let states = follow(&region, &restoration.resources).await?;
        flush(&region).await;
        missing += states
            .iter()
            .filter(|state| {
                !matches!(
                    state,
                    ResourceRestoreStage::Back | ResourceRestoreStage::Later
                )
            })
            .count();
        say("");
        let rows = restoration.resources.iter().zip(states).map(row);
        print_table(["KIND", "ID", "AS OF", "FROM", "RESULT"], rows.collect());
        if !restoration.moved_endpoints.is_empty() {
            let moved = Vec::from_iter(restoration.moved_endpoints.iter().cloned()).join(", ");
            say(&format!(
                "\nThis region lacks the former addresses of these, so they have new endpoints: {moved}"
            ));
        }
    }
    ensure!(
        missing == 0,
        "resources that are not back: {missing}. The region can be started without them"
    );
    restorations
        .iter()
        .try_for_each(|restoration| restoration.finish(layout))?;
    let regions: String = restorations
        .iter()
        .map(|one| format!(" --region {}", one.region))
        .collect();
    if restorations.iter().all(|restoration| restoration.is_local) {
        say(&format!(
            "\nDone. Start with `quorate up{regions}`, and the same --data and --config."
        ));
    }
    Ok(())
}

/// Shows progress until no resource is still being restored.
async fn follow(
    region: &GatewayInternalRpcClients,
    resources: &[ExpectedResourceRecovery],
) -> anyhow::Result<Vec<ResourceRestoreStage>> {
    let catalog = region.remote.catalog();
    let began = Instant::now();
    let mut text = String::new();
    let mut reported_at = began;
    let mut placeable_since = vec![None; resources.len()];
    loop {
        let line = match catalog
            .read::<NodesAwaitedAfterRestore>(NodesAwaitedAfterRestore::ID)
            .await
        {
            Ok(Some(_)) | Err(CatalogError::Unavailable(_)) => {
                String::from("waiting for all nodes to start; `quorate logs` shows their logs")
            }
            Err(error) => return Err(error.into()),
            Ok(None) => {
                let now = CatalogRewriteDraft::of(catalog.view());
                let states = resources
                    .iter()
                    .map(|resource| resource.progress(&now))
                    .collect::<Result<Vec<_>, _>>()?;
                let is_open = states
                    .iter()
                    .zip(&mut placeable_since)
                    .map(|(state, since)| match state {
                        ResourceRestoreStage::Unplaced(_) => {
                            since.get_or_insert_with(Instant::now).elapsed() < PLACING_MAX
                        }
                        state => *state == ResourceRestoreStage::UnderWay,
                    });
                let open = resources
                    .iter()
                    .zip(is_open)
                    .filter(|(_, is_open)| *is_open);
                let open: Vec<&str> = open
                    .map(|(resource, _)| reported_name(&resource.fate.id))
                    .collect();
                if open.is_empty() {
                    return Ok(states);
                }
                let all = resources.len();
                let names = open[..open.len().min(NAMED_MAX)].join(", ");
                format!("{} of {all} done; restoring {names}", all - open.len())
            }
        };
        if line != text || reported_at.elapsed() > REPORT_EVERY {
            say(&format!("{:>5} s  {line}", began.elapsed().as_secs()));
            (text, reported_at) = (line, Instant::now());
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

fn row(
    (ExpectedResourceRecovery { kind, fate }, state): (
        &ExpectedResourceRecovery,
        ResourceRestoreStage,
    ),
) -> [String; 5] {
    let result = match state {
        ResourceRestoreStage::Back => String::from("back"),
        ResourceRestoreStage::Later => String::from("waits for a link to that region"),
        ResourceRestoreStage::UnderWay => String::from("under way"),
        ResourceRestoreStage::Unplaced(engine) => {
            format!("no node runs {engine}: see `quorate engine add`, then repeat this command")
        }
        ResourceRestoreStage::Failed(why) => {
            format!("FAILED: {}", why.as_deref().unwrap_or("its events say why"))
        }
    };
    let as_of = fate
        .as_of
        .map_or_else(|| String::from("-"), |at| at.to_string());
    [
        kind.clone(),
        reported_name(&fate.id).to_owned(),
        as_of,
        fate.source.clone(),
        result,
    ]
}
