//! Keeps the certificate of the API's port current: from the operator's files, or from the region's nodes.

use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use quorate_control::{api_name, key_of};
use quorate_gateway::front_door::ListenerTls;
use quorate_installation::api_tls_settings::CertificateFiles;
use quorate_installation::config::InstallationConfig;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_network::ApiAddress;
use quorate_region::api_certificate;

use crate::address_firewall_wiring::api_address;

/// The polling interval for the certificate's files. They are compared by content: renewals replace links, keep times, and write
/// the two files one after the other.
const READ_EVERY: Duration = Duration::from_secs(1);
const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// How long a gateway without a TLS certificate waits for its first region to sign one, before it asks other regions.
const PATIENCE: Duration = Duration::from_secs(30);

/// Installs the operator's certificate, and then each usable change of its files.
pub(crate) fn follow_files(
    files: CertificateFiles,
    listener: ListenerTls,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let mut in_use = files.install(&listener, None)?;
    tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
        let mut last_error = String::new();
        loop {
            tokio::time::sleep(READ_EVERY).await;
            match files.install(&listener, Some(&in_use)) {
                Ok(read) => (in_use, last_error) = (read, String::new()),
                Err(error) if format!("{error:#}") == last_error => {}
                Err(error) => {
                    last_error = format!("{error:#}");
                    tracing::warn!(error = last_error, "the API keeps its earlier certificate");
                }
            }
        }
    }));
    Ok(())
}

/// Has the first region sign the API's TLS certificate, and renew it periodically. Does nothing if the operator supplies a
/// certificate.
pub(crate) fn follow_regions(
    config: &InstallationConfig,
    regions: &[GatewayInternalRpcClients],
    listener: &ListenerTls,
    stop: &CancellationToken,
) {
    if config.tls_certificate.is_none() {
        let every = Duration::from_millis(config.tls_renew_every_ms);
        let (regions, own, listener) = (regions.to_vec(), config.api_names(), listener.clone());
        let renewing = async move {
            let view = regions[0].remote.catalog().view().clone();
            let mut changes = view.watch(&[key_of::<ApiAddress>("")]);
            loop {
                let mut names = own.clone();
                names.extend(regions.iter().map(|region| api_name(region.name())));
                let floating = api_address(&view);
                names.extend(floating.map(|address| address.to_string()));
                let has_moved = async {
                    while changes.changed().await.is_ok() && api_address(&view) == floating {}
                };
                tokio::select! {
                    () = renew(regions.clone(), names, listener.clone(), every) => {}
                    () = has_moved => {}
                }
            }
        };
        tokio::spawn(stop.clone().run_until_cancelled_owned(renewing));
    }
}

/// Installs a certificate with these names, and a new one after each period.
pub(crate) async fn renew(
    regions: Vec<GatewayInternalRpcClients>,
    names: Vec<String>,
    listener: ListenerTls,
    every: Duration,
) {
    let mut patience = PATIENCE;
    loop {
        let began = Instant::now();
        let mut signers = &regions[..1];
        let mut has_warned = false;
        while let Err(error) = fetch(signers, &names, &listener).await {
            if began.elapsed() > patience && !has_warned {
                tracing::warn!(%error, "no node of the first region signs a certificate for the API");
                (signers, has_warned) = (&regions, true);
            }
            tokio::time::sleep((began.elapsed() / 10).clamp(RETRY_MIN, RETRY_MAX)).await;
        }
        // Wait a whole renewal period before another region signs: clients may trust only the first, whose certificate outlasts
        // two periods.
        patience = every.max(PATIENCE);
        tokio::time::sleep(every).await;
    }
}

async fn fetch(
    regions: &[GatewayInternalRpcClients],
    names: &[String],
    listener: &ListenerTls,
) -> anyhow::Result<()> {
    let mut last = anyhow::anyhow!("there is no node");
    for region in regions {
        for node in region.identity.map.voters() {
            match api_certificate::ask(&region.caller, node, names).await {
                Ok(issued) => return Ok(listener.install(&issued.chain_pem, &issued.key_pem)?),
                Err(error) => last = error.into(),
            }
        }
    }
    Err(last)
}
