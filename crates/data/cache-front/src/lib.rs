//! A cache node's front: a proxy that listens in place of a stock engine, and adds features that the engine lacks.
//!
//! ```text
//! client ── TLS or not ──► requests (logins) ──► Unix socket ──► engine
//! client ◄──────────────── gate (durable?) ◄──────────────────── engine
//! ```
//!
//! Owns one port with and without TLS, logins that the engine cannot check, replies that wait for replicas, Memcached's
//! auto discovery, and the commands and the ECPU limit of a serverless cache.
//! Must not know the catalog, or who should lead. The design is in `docs/design/elasticache.md`.

mod connection;
mod front;
mod gate;
pub mod memcached;
mod meter;
mod policy;
mod probe;
mod requests;
mod serverless;

pub use front::{Front, Protocol};
pub use gate::{Confirm, Duty};
pub use meter::{Meter, Usage};
pub use policy::{Login, Logins, Policy, Serverless, Tls};
pub use serverless::SETTLE_COMMAND;
