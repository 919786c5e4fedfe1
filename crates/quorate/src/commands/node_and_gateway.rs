//! `node` and `gateway`: the processes of a region over several hosts.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use tokio_util::sync::CancellationToken;

use quorate_archive::ArchiveConfig;
use quorate_installation::access_key_generation;
use quorate_installation::config::InstallationConfig;
use quorate_installation::host_invitation::{HostInvitation, config_file, host_config};
use quorate_installation::layout::{DataFolder, InitialAccessKey};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_installation::region_setup::make_open_folder;
use quorate_region::{ProcessRole, ProcessTlsIdentity};

use crate::catalog_health_check::{CatalogReachabilityTiming, watch_reach};
use crate::cli::{GatewayArgs, NodeDaemonArgs};
use crate::cpu_priority;
use crate::gateway::{BoundApiPort, Gateway};
use crate::node;
use crate::output::say;
use crate::shutdown;
use crate::up::store_key;

/// Runs one node.
pub(crate) async fn node(args: NodeDaemonArgs) -> anyhow::Result<()> {
    let mut config = args
        .shared
        .apply(InstallationConfig::load(args.config.as_deref())?)?;
    let archive = args.archive.map(ArchiveConfig::Folder);
    config.archive = config.archive.or(archive);
    let added = match args.engines {
        Some(folder) => folder,
        None => args.data.layout()?.engines(),
    };
    let folder = match (args.folder, args.join, args.token) {
        (Some(folder), ..) => folder,
        (_, Some(token), _) => {
            let (folder, is_new) = join_node(&args.data.layout()?, &token)?;
            ensure!(
                is_new,
                "this node has joined already: start it without --join (its folder is {})",
                folder.display()
            );
            folder
        }
        (_, _, Some(token)) if token.exists() => join_node(&args.data.layout()?, &token)?.0,
        (_, _, Some(token)) => only_node(&args.data.layout()?)
            .with_context(|| format!("the token {} is missing", token.display()))?,
        (None, None, None) => only_node(&args.data.layout()?)?,
    };
    // The host's own configuration names the region's gateways, which the engines' certificates need whatever file was given.
    if let Some(own) = host_config(&args.data.layout()?).filter(|_| !args.child) {
        let mut names = InstallationConfig::load(Some(&own))?.endpoint_names;
        names.retain(|name| !config.endpoint_names.contains(name));
        config.endpoint_names.extend(names);
    }
    cpu_priority::claim_share();
    let stop = shutdown::of_node(args.child)?;
    node::run(folder, added, config, stop).await
}

/// Sets up the node that a join token is for. Returns its folder, and whether it had not used this token before.
fn join_node(layout: &DataFolder, token: &Path) -> anyhow::Result<(PathBuf, bool)> {
    let identity = read_token(token)?;
    let ProcessRole::Node(node) = &identity.role else {
        bail!("this token is for a gateway, not for a node")
    };
    let folder = layout.node(node);
    let file = folder.join("identity");
    // A renewed join token replaces the previous one.
    let renewed =
        ProcessTlsIdentity::load(&file).is_ok_and(|known| known.generation < identity.generation);
    let is_new = renewed || !file.exists();
    if is_new {
        make_open_folder(&folder)?;
        match HostInvitation::of_token(identity.clone()) {
            Some(invitation) if host_config(layout).is_some() && invitation.renew(layout)? => {}
            Some(invitation) if !renewed && !config_file(layout).exists() => {
                invitation.accept(layout)?;
                say(
                    "This token is for a whole host. Run `quorate host` instead to serve its gateway too.",
                );
            }
            _ => identity.save(&file)?,
        }
    }
    Ok((folder, is_new))
}

/// The folder of the node that has already joined from this data folder.
pub(super) fn only_node(layout: &DataFolder) -> anyhow::Result<PathBuf> {
    let mut folders = Vec::new();
    for region in layout.regions() {
        let nodes = std::fs::read_dir(layout.region(&region).join("nodes"));
        folders.extend(
            nodes
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path()),
        );
    }
    match folders.as_slice() {
        [folder] => Ok(folder.clone()),
        [] => bail!(
            "no node has joined in {}: pass --join",
            layout.root().display()
        ),
        _ => bail!(
            "{} holds several nodes: give each a --data folder of its own",
            layout.root().display()
        ),
    }
}

fn read_token(path: &Path) -> anyhow::Result<ProcessTlsIdentity> {
    ProcessTlsIdentity::load(path).with_context(|| format!("cannot join with {}", path.display()))
}

/// Runs a gateway.
pub(crate) async fn gateway(args: GatewayArgs) -> anyhow::Result<()> {
    ensure!(!args.data.test, "only `quorate up` has a test mode");
    let options = args.gateway;
    let key = access_key_generation::chosen(options.key_file.as_deref())?;
    let mut config = options
        .shared
        .apply(InstallationConfig::load(options.config.as_deref())?)?;
    config.api = options.api.unwrap_or(config.api);
    let layout = args.data.layout()?;
    for token in &args.join {
        let identity = read_token(token)?;
        ensure!(
            matches!(identity.role, ProcessRole::Gateway(_)),
            "this token is for a node, not for a gateway"
        );
        let region = identity.map.region.clone();
        make_open_folder(&layout.region(&region))?;
        identity.save(&layout.gateway_identity(&region))?;
    }
    run_gateway(&layout, &config, key, shutdown::on_signals()?).await
}

/// Runs a gateway for the regions that the data folder has joined, until `stop`.
pub(super) async fn run_gateway(
    layout: &DataFolder,
    config: &InstallationConfig,
    key: Option<InitialAccessKey>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let regions = GatewayInternalRpcClients::follow_all(layout)?;
    ensure!(
        !regions.is_empty(),
        "no region was joined in {}: pass --join",
        layout.root().display()
    );
    let (listener, serving) = BoundApiPort::open(config, &stop).await?;
    let gateway = Gateway::start(layout, config, &listener, &regions, &stop).await?;
    listener.switch.connect(gateway.backends);
    layout.save_running(&gateway.running)?;
    if let Some(key) = key {
        layout.save_credentials(&key)?;
        stop.run_until_cancelled(store_key(&regions, &key, config))
            .await;
    }
    listener.switch.set_ready();
    let timing = match config.delegated_dns_port {
        Some(_) => CatalogReachabilityTiming::OF_NAME_SERVER,
        None => CatalogReachabilityTiming::USUAL,
    };
    let reach = watch_reach(regions, listener.switch.clone(), timing);
    tokio::spawn(stop.run_until_cancelled_owned(reach));
    say(&format!(
        "gateway runs. API: http://{}",
        gateway.running.api
    ));
    Ok(serving.await?)
}
