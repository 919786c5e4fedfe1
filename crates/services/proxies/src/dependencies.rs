//! The interface between DB proxies and the gateway and region in which they run.

use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
use quorate_control::Catalog;
use quorate_metrics::MetricRecorder;
use quorate_sdk::RegionApiClient;
use quorate_wire::sigv4::login_token::LoginTokenChecker;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The DB proxies' dependencies in one region of a gateway.
pub struct ProxyDependencies {
    /// The gateway's name.
    pub gateway: String,
    /// The region's catalog.
    pub catalog: Catalog,
    /// The API client with which DB proxies read their secrets from Secrets Manager.
    pub client: RegionApiClient,
    /// The verifier of the IAM tokens with which clients log in to DB proxies.
    pub login_check: LoginTokenChecker,
    /// The gateway's IP address that endpoints share.
    pub endpoint_address: IpAddr,
    /// The TLS connector, which trusts the certificates of the region's engines.
    pub connector: TlsConnector,
    /// The recorder of the DB proxies' metrics.
    pub recorder: MetricRecorder,
    /// The gateway's other services that proxies use.
    pub services: Box<dyn GatewayServicesForProxies>,
}

/// The services that other parts of a gateway provide to DB proxies.
#[async_trait]
pub trait GatewayServicesForProxies: Send + Sync {
    /// A TLS acceptor with a certificate for the region's endpoints. Waits until the first certificate is available.
    async fn acceptor(&self) -> TlsAcceptor;

    /// The additional host names by which clients reach endpoints.
    fn endpoint_names(&self) -> Vec<String>;

    /// Resumes a paused instance behind a database's endpoint.
    fn wake(&self, endpoint: &str);

    /// Delivers a cancel request as if it had come to a database's endpoint.
    async fn cancel(&self, endpoint: &str, server: SocketAddr, request: Vec<u8>);
}
