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

mod client_access_policy;
mod connection;
mod durability_gate;
mod durability_offset_probe;
mod ecpu_meter;
mod listener;
pub mod memcached_discovery;
mod redis_request_parser;
mod serverless;

pub use client_access_policy::{
    ClientLoginCheck, EngineCredentials, FrontSettings, ServerlessFrontSettings, TlsIdentity,
};
pub use durability_gate::{EngineReplicationRole, ReplicaReadDurabilityCheck};
pub use ecpu_meter::{EcpuMeter, EcpuUsage};
pub use listener::{CacheProtocol, FrontProxy};
pub use serverless::SETTLE_COMMAND;
