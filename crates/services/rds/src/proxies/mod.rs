//! RDS Proxy's records, and how planned changes wait for proxies (`docs/design/proxy.md`).
//!
//! Must not know a wire protocol, or how connections are pooled.

mod database;
mod gateway_report;
mod planned_change_drain;
mod proxy;

pub use database::{ProxyTargetDatabase, ProxyTargetInstance};
pub use gateway_report::{GatewayProxyReport, ProxyTargetHealth};
pub use planned_change_drain::{ProxyDrainCause, ProxyDrainRequest, ProxyDrainStatus};
pub use proxy::{
    Proxy, ProxyAuth, ProxyEndpoint, ProxyEngineFamily, ProxyNetworkSettings, ProxyTargetGroup,
    is_proxy_endpoint,
};
