//! Runs a region's DB proxies in a gateway: gives each its settings, servers and accounts, and reports to the catalog.
//!
//! Must not know a wire protocol, or decide which server leads.

mod accounts;
mod health;
mod host;
mod metrics;
mod region;
mod routes;
mod running;
mod site;

pub use region::Proxies;
pub use site::{GatewayServices, Site};
