//! RPCs between the processes of a region: frames of many calls on one connection, over mutual TLS, or a Unix socket where both
//! are on one host, or a pipe in memory where both are one process.
//!
//! A method has a name, its request and response are postcard. Both sides prove with a certificate of the region's CA that they
//! belong to it; without one a connection ends in the handshake.
//!
//! Must not know what any method means.

mod blocking_connection;
mod client;
mod client_connection;
mod connection_cache;
mod frame;
mod frame_io;
mod same_host;
mod server;
mod server_connection;
mod tls;

pub use blocking_connection::BlockingRpcClient;
pub use client::{RpcClient, RpcError};
pub use server::{AuthenticatedRpcCaller, RpcRouter, RpcServer};

/// Largest request or response. Raft snapshots go in smaller pieces.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;
