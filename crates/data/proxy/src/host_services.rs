//! The services that a proxy needs from the process that runs it.

use std::net::SocketAddr;

use async_trait::async_trait;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::config::EndpointRole;

/// How a client proves who it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientAuthMethod {
    /// Clients authenticate with SCRAM-SHA-256 on PostgreSQL, or with either of MySQL's two password hashing plugins.
    Default,
    /// Clients authenticate with PostgreSQL's MD5 password method.
    Md5,
    /// An IAM token, over TLS.
    Token,
}

/// A database user that may log in.
#[derive(Clone, PartialEq, Eq)]
pub struct UserCredentials {
    /// The password with which the proxy logs in to the database servers.
    pub password: String,
    /// The authentication method for clients.
    pub method: ClientAuthMethod,
}

/// The proxy's access to credentials, TLS certificates, and the nodes that run the database servers.
#[async_trait]
pub trait HostServices: Send + Sync {
    /// A database user's cached credentials, as they were last read.
    fn account(&self, user: &str) -> Option<UserCredentials>;

    /// Reads the accounts again, after a failed login: a password may have been rotated.
    async fn refresh_accounts(&self);

    /// Checks an IAM token. The error is a sentence for the log.
    fn check_token(&self, user: &str, token: &str) -> Result<(), String>;

    /// The TLS acceptor for client connections. Waits for the first certificate.
    async fn acceptor(&self) -> TlsAcceptor;

    /// The TLS connector for connections to the database servers.
    fn connector(&self) -> TlsConnector;

    /// Resumes a database server that may be auto-paused. Called every second while clients wait for a server.
    fn wake(&self, role: EndpointRole);

    /// Delivers PostgreSQL's cancel request, unless it would end a commit's wait for the standby.
    async fn cancel(&self, role: EndpointRole, server: SocketAddr, request: Vec<u8>);
}
