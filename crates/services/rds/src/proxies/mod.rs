//! RDS Proxy's records, and how planned changes wait for proxies (`docs/design/proxy.md`).
//!
//! Must not know a wire protocol, or how connections are pooled.

mod database;
mod drain;
mod gateway_report;
mod proxy;

pub use database::{ProxyTargetDatabase, ProxyTargetInstance};
pub use drain::{PlannedFailoverOrReboot, ProxyDrainRequest, ProxyDrainStatus};
pub use gateway_report::{GatewayProxyReport, ProxyTargetHealth};
pub use proxy::{
    Proxy, ProxyAuth, ProxyEndpoint, ProxyEngineFamily, ProxyNetworkSettings, ProxyTargetGroup,
    is_proxy_endpoint,
};
