//! A front proxy's policy: TLS, logins and auto discovery.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

use crate::memcached_discovery::DiscoveryNodes;

/// A front proxy's settings. They apply to new connections, and to the next login or discovery request of open ones.
#[derive(Clone, Default)]
pub struct FrontSettings {
    /// Whether clients may connect without TLS.
    pub allows_plain: bool,
    /// The TLS configuration; none if clients may not use TLS.
    pub tls: Option<TlsIdentity>,
    /// The proxy's own check of logins; none if the cache server checks them all.
    pub logins: Option<ClientLoginCheck>,
    /// The answer to Memcached's auto discovery.
    pub nodes: Option<DiscoveryNodes>,
    /// The settings of a serverless cache; none for a node-based cache. A running proxy never switches between the two kinds.
    pub serverless: Option<Arc<ServerlessFrontSettings>>,
}

/// The settings of a serverless cache's front proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerlessFrontSettings {
    /// The hexadecimal prefix of the cluster node ids that are reported to clients.
    pub id: String,
    /// The host name that cluster-mode clients are given, if their TLS handshake names none (SNI).
    pub host: String,
    /// The ports of the serverless cache's main endpoint and reader endpoint.
    pub ports: [u16; 2],
    /// Whether this member is the primary.
    pub leads: bool,
    /// The ECPU limit of the whole cache, shared by all its members.
    pub ecpus_per_second: Option<u32>,
    /// The password of agents, replicas and Sentinels.
    pub inner_password: String,
}

impl FrontSettings {
    pub(crate) fn ecpus_per_second(&self) -> Option<u32> {
        self.serverless.as_ref()?.ecpus_per_second
    }
}

/// A callback that checks a client's login, given the user, the password and whether the connection has TLS. Returns the
/// credentials to send to the engine instead, if any.
pub type ClientLoginCheck =
    Arc<dyn Fn(Option<&[u8]>, &[u8], bool) -> Option<EngineCredentials> + Send + Sync>;

/// The credentials that the proxy sends to the engine in place of the client's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineCredentials {
    /// The user name that the proxy sends to the cache server in place of the client's.
    pub user: String,
    /// The password that the proxy sends to the cache server in place of the client's.
    pub password: String,
    /// The time after which the proxy closes the client's connection, unless the client logs in again.
    pub lasts: Option<Duration>,
}

/// A server's certificate and key.
#[derive(Clone)]
pub struct TlsIdentity(pub(crate) TlsAcceptor);

impl TlsIdentity {
    /// Reads a chain of certificates and its key.
    ///
    /// # Errors
    /// When they cannot be read, or do not belong together.
    pub fn from_pem(chain: &str, key: &str) -> io::Result<TlsIdentity> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain.as_bytes()).collect();
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(io::Error::other)?;
        let config = quorate_tls::server()
            .with_no_client_auth()
            .with_single_cert(chain.map_err(io::Error::other)?, key)
            .map_err(io::Error::other)?;
        Ok(TlsIdentity(TlsAcceptor::from(Arc::new(config))))
    }
}
