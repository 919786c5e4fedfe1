//! A Redis client: over its Unix socket, or over TCP to a server of another node.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use redis::aio::{MultiplexedConnection, PubSub};
use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, ErrorKind, FromRedisValue,
    IntoConnectionInfo, Pipeline, RedisConnectionInfo, RedisError, ServerErrorKind,
};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio_rustls::TlsConnector;

use super::info::RedisServerInfo;
use crate::error::EngineError;

/// The timeout for a Redis server's reply to a command.
const ANSWER_WAIT: Duration = Duration::from_secs(3);

/// A connection to a server, made when it is needed and again when it broke.
pub struct RedisClient {
    connector: RedisConnector,
    kept: Mutex<Option<MultiplexedConnection>>,
}

enum RedisConnector {
    Plain(Box<Client>),
    Tls(Box<RedisTlsConnectionSettings>),
}

/// Connection settings for a TLS-only server, verified against the region's CA.
struct RedisTlsConnectionSettings {
    at: SocketAddr,
    login: RedisConnectionInfo,
    connector: TlsConnector,
}

impl std::fmt::Debug for RedisClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RedisClient")
    }
}

impl RedisClient {
    /// Creates a client for the Redis server at `socket`, which logs in as `account`. It connects lazily.
    ///
    /// # Errors
    /// [`EngineError::Redis`] when the address is invalid.
    pub fn new(socket: PathBuf, account: &str, password: &str) -> Result<RedisClient, EngineError> {
        RedisClient::plain(ConnectionAddr::Unix(socket), account, password)
    }

    /// A client of the server at a TCP address, on this node or on another. Connects later. `ca_pem`: the region's root CA, if
    /// the server uses TLS.
    ///
    /// # Errors
    /// [`EngineError::Redis`] when the address is invalid; [`EngineError::Unexpected`] when the CA certificate cannot be read.
    pub fn remote(
        at: SocketAddr,
        ca_pem: Option<&str>,
        account: &str,
        password: &str,
    ) -> Result<RedisClient, EngineError> {
        let Some(ca_pem) = ca_pem else {
            let address = ConnectionAddr::Tcp(at.ip().to_string(), at.port());
            return RedisClient::plain(address, account, password);
        };
        let tls = RedisTlsConnectionSettings {
            at,
            login: login(account, password),
            connector: connector(ca_pem).map_err(|e| EngineError::Unexpected {
                doing: String::from("read the region's root certificate"),
                answer: e.to_string(),
            })?,
        };
        Ok(RedisClient::with_connector(RedisConnector::Tls(Box::new(
            tls,
        ))))
    }

    fn plain(
        address: ConnectionAddr,
        account: &str,
        password: &str,
    ) -> Result<RedisClient, EngineError> {
        let client = address
            .into_connection_info()
            .map(|info| info.set_redis_settings(login(account, password)))
            .and_then(Client::open)
            .map_err(EngineError::redis("open a client"))?;
        Ok(RedisClient::with_connector(RedisConnector::Plain(
            Box::new(client),
        )))
    }

    fn with_connector(connector: RedisConnector) -> RedisClient {
        RedisClient {
            connector,
            kept: Mutex::new(None),
        }
    }

    async fn connection(&self) -> Result<MultiplexedConnection, RedisError> {
        let mut kept = self.kept.lock().await;
        if let Some(connection) = &*kept {
            return Ok(connection.clone());
        }
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(ANSWER_WAIT))
            .set_response_timeout(Some(ANSWER_WAIT));
        let made = match &self.connector {
            RedisConnector::Plain(client) => {
                client
                    .get_multiplexed_async_connection_with_config(&config)
                    .await?
            }
            RedisConnector::Tls(tls) => tokio::time::timeout(ANSWER_WAIT, tls.connect(config))
                .await
                .unwrap_or_else(|_| Err(late()))?,
        };
        *kept = Some(made.clone());
        Ok(made)
    }

    async fn try_ask<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, RedisError> {
        let mut connection = self.connection().await?;
        let answer = command.query_async(&mut connection).await;
        self.forget_broken(&answer).await;
        answer
    }

    /// Sends one command and reads its answer.
    ///
    /// # Errors
    /// [`EngineError::Redis`]: its outcome is unknown when the connection broke.
    pub async fn ask<T: FromRedisValue>(&self, words: &[&str]) -> Result<T, EngineError> {
        let doing = words.first().copied().unwrap_or_default().to_owned();
        let reply = self.try_ask(&command(words)).await;
        reply.map_err(EngineError::redis(doing))
    }

    /// Pipelines commands and reads all replies. Fails if any command fails.
    ///
    /// # Errors
    /// As [`RedisClient::ask`].
    pub(crate) async fn ask_all<T: FromRedisValue>(
        &self,
        commands: impl IntoIterator<Item = Vec<String>>,
        doing: &str,
    ) -> Result<Vec<T>, EngineError> {
        let mut pipeline = Pipeline::new();
        for words in commands {
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            pipeline.add_command(command(&words));
        }
        self.ask_pipeline(&pipeline, doing).await
    }

    pub(crate) async fn ask_pipeline<T: FromRedisValue>(
        &self,
        pipeline: &Pipeline,
        doing: &str,
    ) -> Result<Vec<T>, EngineError> {
        if pipeline.is_empty() {
            return Ok(Vec::new());
        }
        let request = async {
            let mut connection = self.connection().await?;
            pipeline.query_async(&mut connection).await
        };
        let answer: Result<Vec<T>, RedisError> = request.await;
        self.forget_broken(&answer).await;
        answer.map_err(EngineError::redis(doing))
    }

    /// Drops the cached connection if the result shows that it is broken.
    async fn forget_broken<T>(&self, answer: &Result<T, RedisError>) {
        if let Err(e) = answer
            && (e.is_io_error() || e.is_unrecoverable_error())
        {
            *self.kept.lock().await = None;
        }
    }

    /// Sends one Redis command, with a custom timeout.
    ///
    /// # Errors
    /// As [`RedisClient::ask`].
    pub(crate) async fn ask_within(
        &self,
        command: &Cmd,
        doing: &str,
        within: Duration,
    ) -> Result<(), EngineError> {
        let request = async {
            let mut connection = self.connection().await?;
            connection.set_response_timeout(within);
            command.query_async(&mut connection).await
        };
        let answer: Result<(), RedisError> = request.await;
        self.forget_broken(&answer).await;
        answer.map_err(EngineError::redis(doing))
    }

    /// Listens to these channels, on a connection of its own.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub(crate) async fn subscribe(&self, channels: &[&str]) -> Result<PubSub, EngineError> {
        let RedisConnector::Plain(client) = &self.connector else {
            return Err(EngineError::Unexpected {
                doing: String::from("SUBSCRIBE"),
                answer: String::from("only a server's own socket can be subscribed to"),
            });
        };
        let listen = async {
            let mut connection = client.get_async_pubsub().await?;
            connection.subscribe(channels).await?;
            Ok(connection)
        };
        tokio::time::timeout(ANSWER_WAIT, listen)
            .await
            .unwrap_or_else(|_| Err(late()))
            .map_err(EngineError::redis("SUBSCRIBE"))
    }

    /// Checks that the server responds and has loaded its data. The error says why it is not ready.
    pub(crate) async fn is_ready(&self) -> Result<(), RedisNotReadyReason> {
        match self.try_ask::<String>(&command(&["PING"])).await {
            Ok(_) => Ok(()),
            Err(e) if e.kind() == ErrorKind::Server(ServerErrorKind::BusyLoading) => {
                Err(RedisNotReadyReason::Loading)
            }
            // A replica that refuses to serve stale data still counts as ready.
            Err(e) if e.kind() == ErrorKind::Server(ServerErrorKind::MasterDown) => Ok(()),
            Err(e) if e.kind() == ErrorKind::AuthenticationFailed => {
                Err(RedisNotReadyReason::Refused(e))
            }
            Err(e) => Err(RedisNotReadyReason::Silent(e)),
        }
    }

    /// The server's state.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn info(&self) -> Result<RedisServerInfo, EngineError> {
        let command = command(&["INFO"]);
        // Sentinel disconnects a server's clients when roles change, so the cached connection may be dead.
        let text: Result<String, RedisError> = match self.try_ask(&command).await {
            Err(e) if e.is_io_error() || e.is_unrecoverable_error() => self.try_ask(&command).await,
            answer => answer,
        };
        let text = text.map_err(EngineError::redis("INFO"))?;
        Ok(RedisServerInfo::parse(&text))
    }

    /// Whether the server is a primary. With `Durability=sync` this command, unlike INFO, waits until earlier writes are confirmed
    /// durable.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn is_primary(&self) -> Result<bool, EngineError> {
        let role: Vec<redis::Value> = self.ask(&["ROLE"]).await?;
        Ok(role.first() == Some(&redis::Value::BulkString(b"master".to_vec())))
    }

    /// Makes the server a replica of `primary`, or a primary if that is `None`.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn replicate(&self, primary: Option<SocketAddr>) -> Result<(), EngineError> {
        match primary {
            Some(at) => {
                let ip = at.ip().to_string();
                let port = at.port().to_string();
                self.ask(&["REPLICAOF", &ip, &port]).await
            }
            None => self.ask(&["REPLICAOF", "NO", "ONE"]).await,
        }
    }

    /// Starts a planned failover to the replica `to`. The primary pauses writes until the replica has caught up. Returns at once:
    /// INFO reports the outcome.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn hand_over(&self, to: SocketAddr, within: Duration) -> Result<(), EngineError> {
        let ip = to.ip().to_string();
        let port = to.port().to_string();
        let within_ms = within.as_millis().to_string();
        self.ask(&["FAILOVER", "TO", &ip, &port, "TIMEOUT", &within_ms])
            .await
    }

    /// Aborts a planned failover in progress, so that the server stays primary.
    ///
    /// # Errors
    /// [`EngineError::Redis`], also when none is under way.
    pub async fn end_hand_over(&self) -> Result<(), EngineError> {
        self.ask(&["FAILOVER", "ABORT"]).await
    }

    /// Holds writes back for this long. A replica then neither applies nor confirms what its primary sends.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn pause_writes(&self, duration: Duration) -> Result<(), EngineError> {
        self.ask(&[
            "CLIENT",
            "PAUSE",
            &duration.as_millis().to_string(),
            "WRITE",
        ])
        .await
    }

    /// Ends [`Self::pause_writes`] early.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn resume_writes(&self) -> Result<(), EngineError> {
        self.ask(&["CLIENT", "UNPAUSE"]).await
    }

    /// Has the server read its ACL file.
    ///
    /// # Errors
    /// [`EngineError::Redis`]; the older accounts then stand.
    pub async fn load_acl(&self) -> Result<(), EngineError> {
        self.ask(&["ACL", "LOAD"]).await
    }

    /// Has the append-only files written anew from memory, now or after the save that is under way.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn rewrite_log(&self) -> Result<(), EngineError> {
        self.ask::<String>(&["BGREWRITEAOF"]).await.map(drop)
    }

    /// Whether any database has a key.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn has_any_keys(&self) -> Result<bool, EngineError> {
        Ok(self
            .ask::<String>(&["INFO", "keyspace"])
            .await?
            .contains("keys="))
    }

    /// Begins a background save; INFO says how it ends.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn background_save(&self) -> Result<(), EngineError> {
        let _: String = self.ask(&["BGSAVE", "SCHEDULE"]).await?;
        Ok(())
    }
}

impl RedisTlsConnectionSettings {
    async fn connect(
        &self,
        config: AsyncConnectionConfig,
    ) -> Result<MultiplexedConnection, RedisError> {
        let stream = TcpStream::connect(self.at).await?;
        stream.set_nodelay(true)?;
        let name = ServerName::from(self.at.ip());
        let stream = self.connector.connect(name, stream).await?;
        let made = MultiplexedConnection::new_with_config(&self.login, Box::pin(stream), config);
        let (connection, driver) = made.await?;
        tokio::spawn(driver);
        Ok(connection)
    }
}

fn login(account: &str, password: &str) -> RedisConnectionInfo {
    RedisConnectionInfo::default()
        .set_username(account)
        .set_password(password)
        .set_skip_set_lib_name()
}

fn connector(ca_pem: &str) -> Result<TlsConnector, rustls::Error> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(ca_pem.as_bytes()) {
        let certificate = certificate.map_err(|e| rustls::Error::General(e.to_string()))?;
        roots.add(certificate)?;
    }
    let config = quorate_tls::client()
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}

fn late() -> RedisError {
    RedisError::from(std::io::Error::from(std::io::ErrorKind::TimedOut))
}

/// Why a server is not ready.
#[derive(Debug)]
pub(crate) enum RedisNotReadyReason {
    /// The server is still loading its data.
    Loading,
    /// The server rejects the account or its password.
    Refused(RedisError),
    /// The server does not respond.
    Silent(RedisError),
}

fn command(words: &[&str]) -> Cmd {
    let mut command = Cmd::new();
    for word in words {
        command.arg(*word);
    }
    command
}
