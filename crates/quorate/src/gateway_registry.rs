//! Gateways register their API addresses in the catalog, so that clients on any host of the region find one.

use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::{Catalog, Record, Txn};
use quorate_installation::api_tls_settings::ApiTlsSettings;
use quorate_installation::config::InstallationConfig;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_network::PublishedNetworkSettings;
use quorate_region::ProcessRole;

use crate::address_firewall_wiring::keep_registered;

/// The delay before retrying the registration.
const RETRY: Duration = Duration::from_secs(1);

/// A gateway. Id in the catalog: its name.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct GatewayRecord {
    /// Where the gateway serves the API.
    pub(crate) api: SocketAddr,
    /// When the gateway last started.
    pub(crate) started_at: UnixMillis,
    /// How the gateway offers TLS.
    #[serde(default)]
    pub(crate) tls: ApiTlsSettings,
}

impl Record for GatewayRecord {
    const TABLE: &'static str = "region/gateway";
    const VERSION: u32 = 1;
}

/// Registers this gateway's address in the catalog, retrying until it succeeds.
pub(crate) async fn register(
    catalog: Catalog,
    role: ProcessRole,
    api: SocketAddr,
    tls: ApiTlsSettings,
) {
    let ProcessRole::Gateway(name) = role else {
        return;
    };
    let record = GatewayRecord {
        api,
        started_at: UnixMillis::now(),
        tls,
    };
    while let Err(e) = catalog.commit(Txn::new().put(&name, &record)).await {
        tracing::debug!(error = %e, "the gateway is not registered yet");
        tokio::time::sleep(RETRY).await;
    }
}

/// Keeps this gateway's network settings in the catalog, until the future is dropped.
pub(crate) async fn register_settings(
    region: GatewayInternalRpcClients,
    config: InstallationConfig,
) {
    let ProcessRole::Gateway(name) = &region.identity.role else {
        return;
    };
    // The gateway of `quorate host` has its node's name.
    let node: Option<NodeId> = name.parse().ok().filter(|_| config.is_host);
    let settings = |sources| config.gateway_settings(sources, node.clone());
    keep_registered(
        region.remote.catalog(),
        PublishedNetworkSettings::gateway_id(name),
        settings,
    )
    .await;
}

/// The gateway that was started last.
pub(crate) fn newest(mut gateways: Vec<GatewayRecord>) -> Option<GatewayRecord> {
    gateways.sort_by_key(|gateway| gateway.started_at);
    gateways.pop()
}
