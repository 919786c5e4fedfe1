//! `host`: a region over several hosts, with one command on each. Every host runs a node and a gateway.

use std::io::{IsTerminal, Read};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};

use quorate_gateway::front_door::AdminAccessKeyRecord;
use quorate_installation::config::InstallationConfig;
use quorate_installation::host_invitation::{
    HostInvitation, INVITATION_BYTES_MAX, InvitationIssuer, config_file, map_hosts,
};
use quorate_installation::layout::DataFolder;
use quorate_installation::network_settings::read_status;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_installation::region_setup::{create_region, ensure_credentials, load_ca};
use quorate_network::{EndpointHostKind, NetworkWarning};
use quorate_region::AddressAndRevocationRecord;

use super::node_and_gateway::{only_node, run_gateway};
use crate::cli::RunHostArgs;
use crate::output::say;
use crate::up::{give_key, store_key};
use crate::{cpu_priority, node, shutdown, welcome_message};

const SERVICE_FOLDER: &str = "/var/lib/quorate-host";
/// How long the message that the region is ready waits for the API's floating address.
const API_ADDRESS_WAIT: Duration = Duration::from_secs(15);

/// Runs `quorate host`: creates or joins a region if asked to, then runs this host's node and gateway.
pub(crate) async fn host(args: RunHostArgs) -> anyhow::Result<()> {
    ensure!(!args.data.test, "only `quorate up` has a test mode");
    let layout = if args.service {
        DataFolder::new(Some(SERVICE_FOLDER.into()))?
    } else {
        args.data.layout()?
    };
    let name = layout.root().display();
    let is_renewed = args.join
        && config_file(&layout).exists()
        && !layout.regions().is_empty()
        && renew(&layout)?;
    if !is_renewed && (args.join || !args.new.is_empty()) {
        ensure!(
            layout.regions().is_empty(),
            "{name} holds a region already: leave out --new and --join to run it, or choose another folder with --data"
        );
        if args.join {
            read_invitation()?.accept(&layout)?
        } else {
            create(&layout, &args)?
        }
    }
    ensure!(
        config_file(&layout).exists(),
        "no host was set up in {name}: begin with `quorate host --new IP IP IP`"
    );
    if args.service {
        return start_service();
    }
    let _lock = layout.take_lock()?;
    let mut config = InstallationConfig::load(Some(&config_file(&layout)))?;
    config.is_host = true;
    cpu_priority::claim_share();
    let stop = shutdown::of_node(false)?;
    let keys = async {
        stop.all
            .run_until_cancelled(make_keys(&layout, &config))
            .await
            .unwrap_or(Ok(()))
    };
    let node = node::run(
        only_node(&layout)?,
        layout.engines(),
        config.clone(),
        stop.clone(),
    );
    let gateway = run_gateway(&layout, &config, None, stop.all.child_token());
    tokio::try_join!(node, gateway, keys).map(drop)
}

/// Installs a join token that `region renew` issued. False if standard input has none for this host.
fn renew(layout: &DataFolder) -> anyhow::Result<bool> {
    if std::io::stdin().is_terminal() {
        return Ok(false);
    }
    read_invitation().map_or(Ok(false), |invitation| invitation.renew(layout))
}

fn create(layout: &DataFolder, args: &RunHostArgs) -> anyhow::Result<()> {
    let map = map_hosts(&args.region, &args.new)?;
    let mut shared = InstallationConfig::load(args.config.as_deref())?;
    if !args.floating_addresses.is_empty() {
        shared
            .floating_addresses
            .clone_from(&args.floating_addresses);
        shared.validate()?;
    }
    if !shared.floating_addresses.is_empty() {
        quorate_floating::check_host(&shared.floating_pool())
            .map_err(|why| anyhow!("this host cannot hold the floating addresses: {why}"))?;
    }
    create_region(layout, &map)?;
    let inviter = InvitationIssuer {
        ca: &load_ca(layout, &map.region)?,
        map: &map,
        directory: &AddressAndRevocationRecord::default(),
        config: args.config.as_deref(),
        floating_addresses: &args.floating_addresses,
    };
    inviter.invite(&map.nodes[0])?.accept(layout)?;
    print_invitations(layout, &inviter)?;
    if shared.archive.is_none() {
        say("\nBackups fail until all hosts have an `archive` in their config.toml.");
    }
    shared
        .endpoint_names
        .extend(args.new.iter().map(ToString::to_string));
    if shared.floating_addresses.is_empty() && shared.naming() == EndpointHostKind::Address {
        let NetworkWarning { found, remedy } = NetworkWarning::unprotected();
        say(&format!("\n{found} {remedy}"));
    }
    Ok(())
}

/// Formats a `quorate host` command line with `options`, for the user to paste on another host.
pub(super) fn host_command(layout: &DataFolder, options: &str) -> String {
    if layout.root().as_os_str() == SERVICE_FOLDER {
        format!("sudo quorate host{options} --service")
    } else {
        format!(
            "quorate host{options}{}",
            welcome_message::data_option(layout)
        )
    }
}

/// Prints, for each host but the first, the command with which it joins the region.
pub(super) fn print_invitations(
    layout: &DataFolder,
    inviter: &InvitationIssuer<'_>,
) -> anyhow::Result<()> {
    let command = host_command(layout, " --join");
    say("Paste one line on each other host. The lines are secrets.");
    for node in &inviter.map.nodes[1..] {
        // The shell's builtin `echo` keeps the secret join token out of process arguments. The leading space keeps it out of most
        // shell histories.
        say(&format!(
            "\n# on {}\n echo {} | {command}",
            node.address.ip(),
            inviter.invite(node)?.to_line()?
        ));
    }
    Ok(())
}

fn read_invitation() -> anyhow::Result<HostInvitation> {
    let mut text = Vec::new();
    std::io::stdin()
        .take(INVITATION_BYTES_MAX as u64)
        .read_to_end(&mut text)?;
    HostInvitation::parse(&String::from_utf8_lossy(&text))
}

/// Creates a new region's first access key, and the encryption key of its backup archive.
async fn make_keys(layout: &DataFolder, config: &InstallationConfig) -> anyhow::Result<()> {
    let region = GatewayInternalRpcClients::follow(layout, &layout.pick_region(None)?)?;
    if !layout.ca(region.name()).exists() {
        return Ok(());
    }
    let keys = loop {
        match region.remote.catalog().list::<AdminAccessKeyRecord>().await {
            Ok(keys) => break keys,
            Err(error) => tracing::info!(%error, "waiting for the other hosts"),
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    if keys.is_empty() {
        store_key(
            std::slice::from_ref(&region),
            &ensure_credentials(layout)?,
            config,
        )
        .await;
    }
    // Create the archive's encryption key even if no archive is configured. If this host is lost, that key is needed to decrypt the
    // private key of the region's CA.
    if let Err(error) = give_key(layout, &region).await {
        tracing::warn!(%error, "the archive has no key: run `quorate region archive-key`");
    }
    if !config.floating_addresses.is_empty() {
        announce_api(&region, config).await;
    }
    say(&format!(
        "{} is ready. Next: eval \"$(quorate env{})\"",
        region.name(),
        welcome_message::data_option(layout)
    ));
    Ok(())
}

/// Waits until a host holds the API's floating address, since endpoints get theirs only from then on.
async fn announce_api(region: &GatewayInternalRpcClients, config: &InstallationConfig) {
    let held = async {
        loop {
            match read_status(&region.remote).await {
                Ok(status) => {
                    let mut held = status.addresses.iter().filter(|it| it.holder.is_some());
                    if let Some(api) = held.find(|it| Some(it.address) == status.api) {
                        return api.address;
                    }
                }
                Err(error) => tracing::debug!(%error, "the floating addresses cannot be read yet"),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    say(&match tokio::time::timeout(API_ADDRESS_WAIT, held).await {
        Ok(address) => {
            let url = config
                .tls_offer()
                .url((address, config.api.port()).into(), false);
            format!("The API is at {url}, whichever host is lost.")
        }
        Err(_) => String::from("No host holds a floating address yet. `quorate status` says why."),
    });
}

fn start_service() -> anyhow::Result<()> {
    for (verb, unit) in [("disable", "quorate"), ("enable", "quorate-host")] {
        let status = std::process::Command::new("systemctl")
            .args([verb, "--now", unit])
            .status()
            .context("cannot run systemctl")?;
        ensure!(
            status.success(),
            "`systemctl {verb} --now {unit}` has failed ({status})"
        );
    }
    say(&format!(
        "\nThe service quorate-host runs. Give other commands `--data {SERVICE_FOLDER}`."
    ));
    Ok(())
}
