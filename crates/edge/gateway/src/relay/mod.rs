//! Database endpoints: each has a listener, whose connections are relayed to the server that the catalog names.
//!
//! ```text
//! endpoint records ──► follow ──► Slot (target, epoch) ──cut──► connections of older epochs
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

mod cancel;
mod config;
mod connection;
mod direct;
mod filter;
mod follow;
mod lanes;
mod listen;
mod ports;
mod pump;
mod readiness;
mod slot;
mod state;
mod stats;
mod terminator;
mod zone;

#[cfg(test)]
mod tests;

pub use cancel::CancelHandler;
pub use config::RelayConfig;
pub use ports::bind_floating;
pub use state::Relay;
pub use stats::{EndpointReport, RelayStats, RelayStatsRead};
pub use terminator::Terminator;
pub(crate) use zone::{Host, Zones, name_server};
