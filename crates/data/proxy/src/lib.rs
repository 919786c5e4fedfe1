//! A connection pooler for PostgreSQL, MySQL and MariaDB (`docs/design/proxy.md`).
//!
//! Must not know the catalog, or which server should lead: it follows the [`Route`] that it is given.
//!
//! Invariants
//! - A client's statement is sent to one server, once.
//! - A connection is reset before its next client.
//! - A client is admitted only on a server's answer to a question that was asked after the client came.

mod admission;
mod config;
mod failure;
mod fields;
mod host;
mod lexer;
mod mysql;
mod peer;
mod pool;
mod postgres;
mod proxy;
mod registry;
mod shared;

pub use config::{Config, Protocol, Role, Route};
pub use failure::Failure;
pub use host::{Account, Host, PasswordMethod};
pub use pool::Usage;
pub use proxy::Proxy;
