//! Database endpoints: each has a listener, whose connections are relayed to the server that the catalog names.
//!
//! ```text
//! endpoint records ──►  sync  ──► slot (target, epoch) ──cut──► connections of older epochs
//!                                  │
//! client ──► listener ──► peek ────┴─ connect (waits, bounded) ──► pump ⇄ database
//! ```
//!
//! Catalog watches, listeners and cancel requests run on the runtime that made the `Relay`; bytes are copied on dedicated threads
//! (lanes), each a single-threaded runtime, so that no byte waits for another thread to be woken. Where the kernel can, new
//! connections reach the database without any of this (`direct`).
//!
//! Invariants
//! - A connection is relayed only while its target and epoch are its endpoint's current ones. Otherwise it is cut at once.
//! - An endpoint's security groups are in force before it listens.
//! - A port stays bound from its reservation or its record's appearance until the record goes.
//! - No wait for a target is longer than `RelayConfig::wait_ms`.

mod catalog_sync;
mod config;
mod connection;
mod copy_loop;
mod dns_zones;
mod endpoint_connections;
mod gateway_served_endpoints;
mod kernel_relay_bypass;
mod listen;
mod port_reservations;
mod postgres_cancel;
mod postgres_readiness;
mod source_filter;
mod state;
mod stats;
mod threads;

#[cfg(test)]
mod tests;

pub use config::RelayConfig;
pub(crate) use dns_zones::{DnsRecordTarget, DnsZonesSnapshot, name_server};
pub use gateway_served_endpoints::InGatewayEndpointHandler;
pub use port_reservations::bind_floating;
pub use postgres_cancel::PostgresCancelRouter;
pub use state::Relay;
pub use stats::{EndpointRelayStatus, RelayStats, RelayStatsSnapshot};
