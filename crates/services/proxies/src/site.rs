//! A gateway and one of its regions, as proxies need them.

use std::net::{IpAddr, SocketAddr};

use async_trait::async_trait;
use quorate_control::Catalog;
use quorate_metrics::Recorder;
use quorate_sdk::Client;
use quorate_wire::sigv4::token::LoginCheck;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The DB proxies' dependencies in one region of a gateway.
pub struct Site {
    /// The gateway's name.
    pub gateway: String,
    /// The region's catalog.
    pub catalog: Catalog,
    /// Reads secrets.
    pub client: Client,
    /// Checks IAM tokens.
    pub login_check: LoginCheck,
    /// The address that endpoints share.
    pub endpoint_address: IpAddr,
    /// The TLS connector, which trusts the certificates of the region's engines.
    pub connector: TlsConnector,
    /// Takes the proxies' metrics.
    pub recorder: Recorder,
    /// The gateway's other services that proxies use.
    pub services: Box<dyn GatewayServices>,
}

/// The work that other parts of a gateway do for proxies.
#[async_trait]
pub trait GatewayServices: Send + Sync {
    /// TLS with a certificate for the region's endpoints. Waits for the first one.
    async fn acceptor(&self) -> TlsAcceptor;

    /// The additional host names by which clients reach endpoints.
    fn endpoint_names(&self) -> Vec<String>;

    /// Resumes a paused instance behind a database's endpoint.
    fn wake(&self, endpoint: &str);

    /// Delivers a cancel request as if it had come to a database's endpoint.
    async fn cancel(&self, endpoint: &str, server: SocketAddr, request: Vec<u8>);
}
