//! RDS Proxy's records, and how planned changes wait for proxies (`docs/design/proxy.md`).
//!
//! Must not know a wire protocol, or how connections are pooled.

mod database;
mod drain;
mod gateway;
mod proxy;

pub use database::{Database, DatabaseMember};
pub use drain::{Clearance, Drain, Interruption};
pub use gateway::{Health, ProxyGateway};
pub use proxy::{
    EngineFamily, Network, Proxy, ProxyAuth, ProxyEndpoint, TargetGroup, is_proxy_endpoint,
};
