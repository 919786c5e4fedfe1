//! Runs a region's DB proxies in a gateway: gives each its settings, servers and accounts, and reports to the catalog.
//!
//! Must not know a wire protocol, or decide which server leads.

mod accounts;
mod dependencies;
mod health;
mod metrics;
mod proxy_config;
mod region_proxies;
mod running_proxy;
mod session_services;

pub use dependencies::{GatewayServicesForProxies, ProxyDependencies};
pub use region_proxies::RunningRegionProxies;
