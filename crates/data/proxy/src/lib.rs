//! A connection pooler for PostgreSQL, MySQL and MariaDB (`docs/design/proxy.md`).
//!
//! Must not know the catalog, or which server should lead: it follows the [`PoolTargetServers`] that it is given.
//!
//! Invariants
//! - A client's statement is sent to one server, once.
//! - A connection is reset before its next client.
//! - A client is admitted only on a server's answer to a question that was asked after the client came.

mod buffered_connection;
mod client_registry;
mod config;
mod field_cursor;
mod host_services;
mod lexer;
mod mysql;
mod pool;
mod postgres;
mod proxy;
mod proxy_state;
mod server_login_check;
mod session_error;

pub use config::{EndpointRole, PoolTargetServers, ProxyConfig, WireProtocol};
pub use host_services::{ClientAuthMethod, HostServices, UserCredentials};
pub use pool::PoolStats;
pub use proxy::Proxy;
pub use session_error::SessionError;
