//! A proxy's settings, and the servers behind it.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::Epoch;

/// The wire protocol of clients and servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WireProtocol {
    /// PostgreSQL's wire protocol, version 3.0.
    Postgres,
    /// The wire protocol of MySQL and MariaDB, version 4.1.
    Mysql,
}

/// The class of database servers that a proxy endpoint's clients reach: the writer or the readers. Each has its own pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum EndpointRole {
    /// The proxy endpoint leads to the primary, which accepts writes.
    Writer,
    /// A cluster's readers.
    Reader,
}

/// The settings of a DB proxy that may change while clients are connected.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ProxyConfig {
    /// Whether clients must use TLS. Connections to the database servers always do.
    pub requires_tls: bool,
    /// Whether the proxy logs which server runs each transaction.
    pub logs_leases: bool,
    /// A silent client is disconnected after this time.
    pub idle_client_timeout: Duration,
    /// The longest that a client waits to borrow a pooled server connection.
    pub borrow_timeout: Duration,
    /// An idle pooled server connection is closed after this time.
    pub idle_server_timeout: Duration,
    /// The fraction of a server's `max_connections` that the pool may open, from 0 to 1.
    pub connections_share: f64,
    /// The number of gateways whose pools share the servers.
    pub gateways: usize,
    /// The fraction of a server's connection limit that may stay idle.
    pub idle_share: f64,
    /// SQL that begins each session.
    pub init_query: String,
    /// The version in MySQL's greeting, which precedes the login.
    pub server_version: String,
}

/// The servers to which a proxy sends the clients of one role: writer or reader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PoolTargetServers {
    /// The failover epoch of these servers. When it changes, all server connections are closed.
    pub epoch: Epoch,
    /// The database servers that get new transactions. Without any, clients wait.
    pub targets: Vec<SocketAddr>,
    /// Database servers that get no new transactions, but keep their running ones and their pinned sessions.
    pub retiring: Vec<SocketAddr>,
    /// Database servers that only finish their running transactions, before a planned change such as a switchover.
    pub draining: Vec<SocketAddr>,
    /// Why no server will become available. Clients then get this error at once, instead of waiting.
    pub refusal: Option<&'static str>,
}
