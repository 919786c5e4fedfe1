//! The protocol-independent interface of a DB proxy.

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::net::TcpStream;

use crate::buffered_connection::BufferedConnection;
use crate::config::{EndpointRole, PoolTargetServers, ProxyConfig, WireProtocol};
use crate::host_services::HostServices;
use crate::pool::PoolStats;
use crate::proxy_state::{ProtocolServerConnection, ProxyState};
use crate::session_error::{Result, SessionError};

/// One DB proxy in one process. Its sessions hand connections to each other, so they are quickest on one thread.
#[async_trait]
pub trait Proxy: Send + Sync {
    /// Sets the proxy's settings, and the servers for its writer and reader endpoints. Call it before the first client.
    fn configure(&self, config: ProxyConfig, routes: [PoolTargetServers; 2]);

    /// Runs a client's session to its end.
    async fn serve(&self, role: EndpointRole, stream: TcpStream);

    /// Closes old connections, and wakes paused servers for waiting clients. Call it every second.
    fn maintain(&self);

    /// Replaces all connections as they become free.
    fn renew_connections(&self);

    /// Checks a server's health by logging in and out.
    async fn probe(&self, server: SocketAddr, user: &str) -> Result<()>;

    /// Whether the DB proxy has any connection to this database server.
    fn uses(&self, server: SocketAddr) -> bool;

    /// The number of connected clients.
    fn clients(&self) -> usize;

    /// The statistics of the writer's connection pool and of the readers'.
    fn usage(&self) -> [PoolStats; 2];
}

impl WireProtocol {
    /// A new proxy for this protocol.
    pub fn proxy(self, host: Arc<dyn HostServices>) -> Arc<dyn Proxy> {
        match self {
            WireProtocol::Postgres => {
                Arc::new(ProxyState::<crate::postgres::PostgresConnection>::new(host))
            }
            WireProtocol::Mysql => {
                Arc::new(ProxyState::<crate::mysql::MysqlServerConnection>::new(host))
            }
        }
    }

    /// The error for a new connection that exceeds its endpoint's limit.
    pub fn too_many_clients(self) -> Vec<u8> {
        match self {
            WireProtocol::Postgres => {
                crate::postgres::refusal(&SessionError::TooManyClients).into()
            }
            WireProtocol::Mysql => crate::mysql::refusal(&SessionError::TooManyClients).into(),
        }
    }
}

#[async_trait]
impl<S: ProtocolServerConnection> Proxy for ProxyState<S> {
    fn configure(&self, config: ProxyConfig, routes: [PoolTargetServers; 2]) {
        let (share, gateways) = (config.connections_share, config.gateways);
        self.set_config(config);
        for (pool, route) in self.pools.iter().zip(routes) {
            pool.configure(share, gateways, route);
        }
    }

    async fn serve(&self, role: EndpointRole, stream: TcpStream) {
        let registration = self.clients.register(role);
        let mut peer = BufferedConnection::new(stream);
        let Err(failure) = S::serve(self, &registration.client, &mut peer).await else {
            return;
        };
        drop(registration);
        match failure {
            SessionError::Io(_) | SessionError::Protocol(_) => {
                tracing::debug!(%failure, "a client's connection ended")
            }
            _ => tracing::info!(
                reason = failure.to_string(),
                "a client's connection was closed"
            ),
        }
        S::report(&mut peer, &failure);
        if let Err(error) = peer.close().await {
            tracing::debug!(%error, "a client may have missed its last error");
        }
    }

    fn maintain(&self) {
        for role in [EndpointRole::Writer, EndpointRole::Reader] {
            let pool = self.pool(role);
            pool.expire(&self.config());
            if pool.has_waiters() && pool.route.borrow().targets.is_empty() {
                self.host.wake(role);
            }
        }
    }

    fn renew_connections(&self) {
        self.renew();
    }

    async fn probe(&self, server: SocketAddr, user: &str) -> Result<()> {
        match self.connect(server, &S::plain_login(user)).await {
            // The password was accepted, but the database `postgres` is gone or closed to this user.
            Err(failure) if matches!(failure.codes().0, "3D000" | "42501") => Ok(()),
            other => other.map(drop),
        }
    }

    fn uses(&self, server: SocketAddr) -> bool {
        self.pools.iter().any(|pool| pool.uses(server))
    }

    fn clients(&self) -> usize {
        self.clients.len()
    }

    fn usage(&self) -> [PoolStats; 2] {
        self.pools.each_ref().map(|pool| pool.usage())
    }
}
