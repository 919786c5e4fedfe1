//! DB proxies, wired into a gateway.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use quorate_base::{BoxedFuture, RegionName};
use quorate_cloudwatch::MetricHistoryClient;
use quorate_control::{gateway_names, key_of};
use quorate_gateway::front_door::ListenerTls;
use quorate_gateway::relay::{InGatewayEndpointHandler, Relay};
use quorate_iam::Authorizer;
use quorate_installation::config::InstallationConfig;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_proxies::{GatewayServicesForProxies, ProxyDependencies, RunningRegionProxies};
use quorate_rds::proxies::{Proxy, is_proxy_endpoint};
use quorate_region::ProcessRole;
use quorate_region::api_certificate::is_signable;
use quorate_sdk::RegionApiClient;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::{TlsAcceptor, TlsConnector, rustls};
use tokio_util::sync::CancellationToken;

/// The most names in a certificate that a node signs. Further endpoints are verified by their DNS names only.
const NAMES_MAX: usize = 256;

struct ProxiesByRegion(BTreeMap<RegionName, Arc<RunningRegionProxies>>);

impl InGatewayEndpointHandler for ProxiesByRegion {
    fn serves(&self, endpoint_id: &str) -> bool {
        is_proxy_endpoint(endpoint_id)
    }

    fn too_many_clients(&self, endpoint_id: &str, region: &RegionName) -> Vec<u8> {
        self.0[region].too_many_clients(endpoint_id)
    }

    fn serve<'a>(
        &'a self,
        endpoint_id: &'a str,
        region: &'a RegionName,
        client: TcpStream,
    ) -> BoxedFuture<'a, io::Result<()>> {
        Box::pin(self.0[region].serve(endpoint_id, client))
    }
}

#[derive(Clone)]
struct ProxyGatewayDependencies {
    region: GatewayInternalRpcClients,
    config: InstallationConfig,
    relay: Relay,
    tls: ListenerTls,
}

impl ProxyGatewayDependencies {
    /// The DNS names and IP addresses for the DB proxies' TLS certificate; empty without proxies.
    fn certificate_names(&self) -> anyhow::Result<Vec<String>> {
        let proxies = self.region.remote.catalog().view().list::<Proxy>()?;
        let addresses = proxies.iter().flat_map(|it| {
            it.record
                .endpoints
                .values()
                .filter_map(|endpoint| Some(endpoint.at.host?.to_string()))
        });
        let names = self
            .endpoint_names()
            .into_iter()
            .chain(quorate_control::name_patterns(self.region.name()))
            .chain(addresses);
        Ok(names
            .filter(|name| !proxies.is_empty() && is_signable(name))
            .take(NAMES_MAX)
            .collect())
    }

    /// Has the region sign the DB proxies' TLS certificate whenever its names change, and before it expires.
    async fn renew_certificates(self) {
        let every = Duration::from_millis(self.config.tls_renew_every_ms);
        let mut changes = self
            .region
            .remote
            .catalog()
            .view()
            .watch(&[key_of::<Proxy>("")]);
        loop {
            let names = self
                .certificate_names()
                .inspect_err(|error| tracing::error!(%error, "the proxies cannot be read"))
                .unwrap_or_default();
            let is_needed = !names.is_empty();
            tokio::select! {
                () = crate::api_certificate_renewal::renew(vec![self.region.clone()], names, self.tls.clone(), every), if is_needed => {}
                changed = changes.changed() => if changed.is_err() { return },
            }
            self.tls.withdraw();
        }
    }
}

#[async_trait]
impl GatewayServicesForProxies for ProxyGatewayDependencies {
    async fn acceptor(&self) -> TlsAcceptor {
        let mut config = rustls::ServerConfig::clone(self.tls.acceptor().await.config());
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        // Send no TLS session tickets: drivers seldom resume a session.
        config.send_tls13_tickets = 0;
        config.max_fragment_size = Some(quorate_postgres::TLS_RECORD_BYTES_MAX);
        Arc::new(config).into()
    }

    fn endpoint_names(&self) -> Vec<String> {
        let own = self.config.api_names();
        let address = self.config.endpoint_address;
        let all = gateway_names(self.region.remote.catalog().view(), &own, address);
        all.inspect_err(
            |error| tracing::error!(%error, "the other hosts' addresses cannot be read"),
        )
        .unwrap_or(own)
    }

    fn wake(&self, endpoint: &str) {
        self.relay.wake(self.region.name(), endpoint);
    }

    async fn cancel(&self, endpoint: &str, server: SocketAddr, request: Vec<u8>) {
        self.relay
            .cancel(self.region.name(), endpoint, server, request)
            .await;
    }
}

fn connector(root_pem: &str) -> anyhow::Result<TlsConnector> {
    let mut roots = rustls::RootCertStore::empty();
    for root in CertificateDer::pem_slice_iter(root_pem.as_bytes()) {
        roots.add(root?)?;
    }
    let mut config = quorate_tls::client()
        .with_root_certificates(roots)
        .with_no_client_auth();
    // Disable TLS resumption: sessions are cached by address, and a host has many engines.
    config.resumption = rustls::client::Resumption::disabled();
    Ok(Arc::new(config).into())
}

/// Runs the proxies of these regions behind the relay's listeners.
pub(crate) fn start(
    regions: &[(GatewayInternalRpcClients, Arc<MetricHistoryClient>)],
    clients: &[RegionApiClient],
    config: &InstallationConfig,
    gate: &Arc<Authorizer>,
    relay: &Relay,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let mut all = BTreeMap::new();
    for ((region, history), client) in regions.iter().zip(clients.iter().cloned()) {
        let services = ProxyGatewayDependencies {
            region: region.clone(),
            config: config.clone(),
            relay: relay.clone(),
            tls: ListenerTls::default(),
        };
        tokio::spawn(
            stop.clone()
                .run_until_cancelled_owned(services.clone().renew_certificates()),
        );
        let gateway = match &region.identity.role {
            ProcessRole::Gateway(name) => name.clone(),
            other => format!("{other:?}"),
        };
        let site = ProxyDependencies {
            gateway,
            catalog: region.remote.catalog(),
            client,
            login_check: gate.clone().login_check(),
            endpoint_address: config.endpoint_address,
            connector: connector(region.identity.root_pem())?,
            recorder: history.recorder.clone(),
            services: Box::new(services),
        };
        all.insert(
            region.name().clone(),
            RunningRegionProxies::start(site, stop.clone()),
        );
    }
    relay.set_terminator(Arc::new(ProxiesByRegion(all)));
    Ok(())
}
