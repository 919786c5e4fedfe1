//! The start and the end of `quorate up`, and the resets between them.

use std::sync::{Arc, Once};
use std::time::Duration;

use anyhow::{Context, ensure};
use tokio_util::sync::CancellationToken;

use quorate_gateway::aws_forwarding::DEFAULT;
use quorate_installation::config::InstallationConfig;
use quorate_installation::data_key::RootKeys;
use quorate_installation::layout::{DataFolder, InitialAccessKey};
use quorate_installation::region_setup::{
    ensure_credentials, ensure_region, make_open_folder, make_own_folder,
};
use quorate_installation::{access_key_generation, test_mode_folder};

use crate::cli::{BehindPublishedPorts, UpArgs};
use crate::gateway::BoundApiPort;
use crate::output::say;
use crate::shutdown;
use crate::up::container_network_detection::has_own_network;
use crate::up::lifecycle::{RegionStopReason, ResetSurvivingUpState};
use crate::up::moto::MotoServer;

/// The timeout for the regions' threads to exit at a stop or a test mode reset.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs regions and a gateway until they are to stop.
pub(crate) async fn run_up(args: UpArgs) -> anyhow::Result<()> {
    let config = configure(&args)?;
    let stop = shutdown::of_region(args.passing)?;
    if args.data.test && args.data.data.is_none() {
        let (layout, _lock) = test_mode_folder::take_temporary()?;
        let ran = run_in(layout.clone(), config, args, stop).await;
        return ran.and(test_mode_folder::remove_temporary(&layout));
    }
    let layout = args.data.layout()?;
    let is_passing = args.passing;
    make_open_folder(layout.root())?;
    let _lock = layout.take_lock()?;
    check_keys(&layout, &config)?;
    test_mode_folder::claim(&layout, args.data.test)?;
    run_in(layout.clone(), config, args, stop).await?;
    if is_passing {
        std::fs::remove_dir_all(layout.root())
            .with_context(|| format!("cannot remove {}", layout.root().display()))?;
    }
    Ok(())
}

/// Checks the root key before the nodes start. Each node would refuse a wrong key too, but only in its log.
fn check_keys(layout: &DataFolder, config: &InstallationConfig) -> anyhow::Result<()> {
    let keys = RootKeys::of(config)?;
    for region in layout.regions() {
        let nodes = layout.nodes(&region);
        let mut failures = Vec::from_iter(
            nodes
                .iter()
                .filter_map(|node| keys.check(&layout.node(node)).err()),
        );
        // Tolerate one failure: one node's damaged key file must not keep the other zones down.
        if failures.len() > 1 {
            return Err(failures.swap_remove(0));
        }
    }
    Ok(())
}

fn configure(args: &UpArgs) -> anyhow::Result<InstallationConfig> {
    let mut config = InstallationConfig::load(args.gateway.config.as_deref())?;
    config.is_for_tests = args.data.test;
    config.tables_per_key = args.tables_per_key;
    config.skip_other_types |= args.skip_other_types;
    config.policies = config.policies.or(args
        .data
        .test
        .then_some(quorate_iam::PolicyEnforcementMode::Off));
    config.endpoint_ports = args.endpoint_ports.unwrap_or(config.endpoint_ports);
    let is_published = match args.publish {
        BehindPublishedPorts::Yes => true,
        BehindPublishedPorts::No => false,
        // Publish a container's ports automatically only if the operator has left the endpoint address at loopback.
        BehindPublishedPorts::Auto => config.endpoint_address.is_loopback() && has_own_network()?,
    };
    if is_published {
        config.publish();
    }
    config.api = args.gateway.api.unwrap_or(config.api);
    let config = args.gateway.shared.apply(config)?;
    ensure!(
        !config.is_for_tests || config.archive.is_none(),
        "--test keeps its backups in its own data folder, so that a reset removes them: leave `archive` out of the configuration"
    );
    ensure!(
        config.floating_addresses.is_empty(),
        "floating addresses move between hosts, and `quorate up` has one: use `quorate host`, or leave the setting out"
    );
    ensure!(
        args.with.is_none() || !config.forward.contains_key(DEFAULT),
        "--with and `forward` both name the endpoint for all other services: choose one"
    );
    Ok(config)
}

/// Runs the regions in a data folder. The caller holds the folder's lock.
async fn run_in(
    layout: DataFolder,
    mut config: InstallationConfig,
    mut args: UpArgs,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let is_temporary = args.data.test && args.data.data.is_none();
    if args.data.test {
        let data = if is_temporary {
            "Data is temporary."
        } else {
            "Data stays until a reset."
        };
        say(&format!(
            "Test mode: anybody who reaches {} may do anything, with any key. {data}",
            config.api
        ));
    }
    if layout.archive().is_dir() && !layout.archive().is_symlink() {
        make_own_folder(&layout.archive())?;
    }
    if layout.regions().is_empty() {
        crate::archive_startup_check::refuse_unfit_bucket(&config).await?;
    }
    // Test mode needs a stored access key too, because engines check IAM tokens against a real key in every mode.
    let usual = || {
        args.data.test.then(|| InitialAccessKey {
            access_key_id: String::from("test"),
            secret_access_key: String::from("test"),
        })
    };
    match access_key_generation::chosen(args.gateway.key_file.as_deref())?.or_else(usual) {
        Some(key) => layout.save_credentials(&key)?,
        None => drop(ensure_credentials(&layout)?),
    }
    let (listener, serving) = BoundApiPort::open(&config, &stop).await?;
    let moto = args
        .with
        .map(|_| MotoServer::start(&layout, &config.account_id))
        .transpose()?;
    if let Some(moto) = &moto {
        config.add_forward(&moto.url());
        args.gateway.shared.forward.push(moto.url());
    }
    args.regions.dedup();
    let mut nodes = Vec::new();
    for (ordinal, region) in args.regions.iter().enumerate() {
        let map = ensure_region(&layout, region, u8::try_from(ordinal)?, args.nodes_per_zone)?;
        nodes.extend(map.nodes.into_iter().map(|node| node.id));
    }
    let site = Arc::new(ResetSurvivingUpState {
        layout,
        is_temporary,
        config,
        regions: args.regions,
        nodes,
        node_options: args.gateway.shared.words(),
        listener,
        moto,
        example: args.example,
        scripts: args.init,
        greeted: Once::new(),
    });
    if site.config.is_for_tests {
        run_with_resets(&site, &stop).await?;
    } else {
        site.run_regions(&stop).await?;
    }
    Ok(serving.await?)
}

/// Runs the regions, and restarts them after each test mode reset. Each start gets its own Tokio runtime, so that no old task
/// reaches the new nodes.
async fn run_with_resets(
    site: &Arc<ResetSurvivingUpState>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    loop {
        let living = site.clone();
        let stop = stop.clone();
        let life = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Runtime::new()?;
            let end = runtime.block_on(living.run_regions(&stop));
            runtime.shutdown_timeout(END_TIMEOUT);
            end
        });
        if life.await?? == RegionStopReason::Stop {
            return Ok(());
        }
        test_mode_folder::erase_resources(&site.layout)?;
        if let Some(moto) = &site.moto {
            moto.reset().await?;
        }
    }
}
