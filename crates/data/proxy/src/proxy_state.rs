//! The state that all sessions of a proxy share, and how a session gets a connection.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::time::timeout;

use crate::buffered_connection::BufferedConnection;
use crate::client_registry::{ClientRegistry, ConnectedClient};
use crate::config::{EndpointRole, ProxyConfig};
use crate::host_services::{ClientAuthMethod, HostServices, UserCredentials};
use crate::pool::{ConnectionLease, Pool, PoolKey, PooledConnection, PooledServerAvailability};
use crate::server_login_check::{ServerLoginCoalescer, ServerLoginOutcome};
use crate::session_error::{Result, SessionError};

/// Timeout for a client's login, and for the proxy's own at a server.
pub(crate) const LOGIN_WITHIN: Duration = Duration::from_secs(30);
/// Grace period for a password rotation: a secret and its database do not change at the same time.
const ROTATION_WITHIN: Duration = Duration::from_secs(3);
pub(crate) const RETRY_AWAY: Duration = Duration::from_millis(25);
const RETRY_REFUSED: Duration = Duration::from_millis(250);

/// A server connection of one wire protocol, with the handling of that protocol's client sessions.
pub(crate) trait ProtocolServerConnection: PooledConnection + Sized {
    /// The protocol-specific state that a DB proxy keeps across its clients' sessions.
    type Cache: Default + Send + Sync;

    /// The server's greeting, which a client gets at its login.
    type Greeting: Clone + Send + Sync;

    fn welcome(&self) -> &Arc<ServerLoginOutcome<Self::Greeting>>;

    /// Whether the server says that this connection's login would succeed again, with the same outcome. Leaves the session as it is.
    fn is_login_repeatable(&mut self) -> impl Future<Output = Result<bool>> + Send;

    /// Builds a pooling key (login) with only a user name, and defaults for the rest.
    fn plain_login(user: &str) -> PoolKey;

    fn connect(
        shared: &ProxyState<Self>,
        address: SocketAddr,
        login: &PoolKey,
        password: &str,
    ) -> impl Future<Output = Result<Self>> + Send;

    /// Runs a client's session to its end.
    fn serve(
        shared: &ProxyState<Self>,
        client: &ConnectedClient,
        peer: &mut BufferedConnection,
    ) -> impl Future<Output = Result<()>> + Send;

    /// Writes the error that ends a session.
    fn report(peer: &mut BufferedConnection, failure: &SessionError);
}

pub(crate) struct ProxyState<S: ProtocolServerConnection> {
    pub(crate) host: Arc<dyn HostServices>,
    pub(crate) clients: ClientRegistry,
    pub(crate) cache: S::Cache,
    pub(crate) logins: ServerLoginCoalescer<S::Greeting>,
    pub(crate) pools: [Arc<Pool<S>>; 2],
    config: Mutex<Arc<ProxyConfig>>,
}

impl<S: ProtocolServerConnection> ProxyState<S> {
    pub(crate) fn new(host: Arc<dyn HostServices>) -> Self {
        ProxyState {
            host,
            clients: ClientRegistry::default(),
            cache: S::Cache::default(),
            logins: ServerLoginCoalescer::new(),
            pools: [Pool::new(), Pool::new()],
            config: Mutex::default(),
        }
    }

    pub(crate) fn config(&self) -> Arc<ProxyConfig> {
        self.config
            .lock()
            .expect("no holder of the lock panics")
            .clone()
    }

    pub(crate) fn set_config(&self, config: ProxyConfig) {
        let has_new_query = self.config().init_query != config.init_query;
        *self.config.lock().expect("no holder of the lock panics") = Arc::new(config);
        if has_new_query {
            self.renew();
        }
    }

    pub(crate) fn pool(&self, role: EndpointRole) -> &Arc<Pool<S>> {
        &self.pools[role as usize]
    }

    pub(crate) fn renew(&self) {
        self.pools.iter().for_each(|pool| pool.renew());
    }

    async fn account(&self, user: &str) -> Result<UserCredentials> {
        if self.host.account(user).is_none() {
            self.host.refresh_accounts().await;
        }
        self.host
            .account(user)
            .ok_or_else(|| SessionError::UnknownUser(user.to_owned()))
    }

    /// How this client must log in.
    pub(crate) async fn method(
        &self,
        user: &str,
        peer: &BufferedConnection,
    ) -> Result<ClientAuthMethod> {
        if !peer.is_encrypted && self.config().requires_tls {
            return Err(SessionError::TlsRequired);
        }
        match self.account(user).await?.method {
            ClientAuthMethod::Token if !peer.is_encrypted => Err(SessionError::TlsRequired),
            method => Ok(method),
        }
    }

    /// Checks a client's password proof against the cached password. If that fails, rereads the secret and checks again.
    pub(crate) async fn check_password<T>(
        &self,
        user: &str,
        check: impl Fn(&str) -> Option<T>,
    ) -> Result<T> {
        let attempt = || check(&self.host.account(user)?.password);
        if let Some(accepted) = attempt() {
            return Ok(accepted);
        }
        self.host.refresh_accounts().await;
        attempt().ok_or_else(|| SessionError::WrongPassword(user.to_owned()))
    }

    pub(crate) fn check_token(&self, user: &str, token: &[u8]) -> Result<()> {
        let token = String::from_utf8_lossy(token.strip_suffix(b"\0").unwrap_or(token));
        self.host.check_token(user, &token).map_err(|why| {
            tracing::info!(user, why, "a token was refused");
            SessionError::WrongToken(user.to_owned())
        })
    }

    /// Opens a server connection outside the pools, which their limits do not count.
    pub(crate) async fn connect(&self, address: SocketAddr, login: &PoolKey) -> Result<S> {
        let account = self.account(&login.user).await?;
        let connecting = Box::pin(S::connect(self, address, login, &account.password));
        timeout(LOGIN_WITHIN, connecting)
            .await
            .map_err(io::Error::from)?
    }

    /// A connection for a client's next transaction. Waits through failovers.
    pub(crate) async fn borrow(
        &self,
        client: &ConnectedClient,
        peer: &mut BufferedConnection,
        login: &Arc<PoolKey>,
        welcome: &ServerLoginOutcome<S::Greeting>,
        last_lease: u64,
    ) -> Result<ConnectionLease<S>> {
        let config = self.config();
        let lease = loop {
            let mut lease = match self.pool(client.role).try_lend(login, last_lease) {
                Some(lease) => lease,
                None => tokio::select! {
                    biased;
                    lease = self.wait_for_connection(client.role, login, config.borrow_timeout) => lease?,
                    () = client.canceled.notified() => return Err(SessionError::Canceled),
                    failure = peer.closed() => return Err(failure),
                },
            };
            if lease.connection().welcome().suits(welcome) {
                break lease;
            }
        };
        if config.logs_leases {
            tracing::info!(client = client.id, user = login.user, server = %lease.server.address, "a client borrowed a database connection");
        }
        Ok(lease)
    }

    pub(crate) async fn wait_for_connection(
        &self,
        role: EndpointRole,
        login: &Arc<PoolKey>,
        limit: Duration,
    ) -> Result<ConnectionLease<S>> {
        let pool = self.pool(role);
        let began = Instant::now();
        let mut first_refusal = None;
        if !pool.has_waiters() && pool.route.borrow().targets.is_empty() {
            self.host.wake(role);
        }
        loop {
            let lending = timeout(limit.saturating_sub(began.elapsed()), pool.lend(login));
            let mut lease = lending.await.map_err(|_| SessionError::BorrowTimeout)??;
            if !lease.is_connected() {
                let mut server = lease.server.clone();
                tokio::select! {
                    attempt = Box::pin(self.fill(pool, &mut lease, &mut first_refusal)) => attempt?,
                    () = server.falls_to(PooledServerAvailability::Retiring) => {}
                }
            }
            if lease.is_connected() && lease.server.standing() == PooledServerAvailability::Target {
                return Ok(lease);
            }
            if began.elapsed() >= limit {
                return Err(SessionError::BorrowTimeout);
            }
        }
    }

    /// Opens the server connection for a reserved pool slot (lease). After a transient failure it backs off with the slot held,
    /// which bounds the rate of all clients' attempts.
    async fn fill(
        &self,
        pool: &Pool<S>,
        lease: &mut ConnectionLease<S>,
        first_refusal: &mut Option<Instant>,
    ) -> Result<()> {
        let address = lease.server.address;
        let login = lease.login.clone();
        match self.connect(address, &login).await {
            Ok(connection) => lease.connected(connection),
            Err(failure) => self.back_off(pool, address, failure, first_refusal).await?,
        }
        Ok(())
    }

    /// Waits before the next attempt to connect, or returns the failure if another attempt is of no use.
    pub(crate) async fn back_off(
        &self,
        pool: &Pool<S>,
        address: SocketAddr,
        failure: SessionError,
        first_refusal: &mut Option<Instant>,
    ) -> Result<()> {
        tracing::debug!(%address, %failure, "a database connection could not be opened");
        if failure.is_server_away() {
            pool.found_down(address);
        }
        // Leave time to tell the client the reason.
        let grace = ROTATION_WITHIN.min(self.config().borrow_timeout / 2);
        if failure.is_wrong_password()
            && first_refusal.get_or_insert_with(Instant::now).elapsed() < grace
        {
            self.host.refresh_accounts().await;
        } else if !failure.is_server_away() && !failure.is_server_full() {
            return Err(failure);
        }
        tokio::time::sleep(if failure.is_server_away() {
            RETRY_AWAY
        } else {
            RETRY_REFUSED
        })
        .await;
        Ok(())
    }
}
