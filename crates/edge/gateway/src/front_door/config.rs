//! The settings of the API listener.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Settings of the API listener.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FrontDoorConfig {
    /// Where the API listens.
    pub listen: SocketAddr,
    /// Whether plain HTTP from other hosts is refused.
    pub tls_required: bool,
    /// Maximum concurrent connections. Beyond it, an idle connection is evicted for each new one (see `slots`).
    pub connections_max: usize,
    /// Maximum size of a request's line and headers.
    pub header_bytes_max: usize,
    /// Maximum number of headers in a request.
    pub headers_max: usize,
    /// Maximum size of one request's body.
    pub body_bytes_max: u32,
    /// Bytes of all bodies held at once; a request that does not fit waits, then gets 503.
    pub bodies_bytes_max: u32,
    /// Bytes of each body that are exempt from the shared budget, so that small calls continue while large ones exhaust it.
    pub body_bytes_free: u32,
    /// Time for a new connection's first byte to come, and again for its TLS handshake.
    pub first_byte_timeout_ms: u64,
    /// Timeout for receiving a request's line and headers. It is also the idle timeout of keep-alive connections.
    pub header_timeout_ms: u64,
    /// The timeout for receiving an API request's body.
    pub body_timeout_ms: u64,
    /// Time for a service to answer.
    pub answer_timeout_ms: u64,
    /// The grace period for in-flight requests when the API listener shuts down.
    pub shutdown_timeout_ms: u64,
}

impl Default for FrontDoorConfig {
    fn default() -> FrontDoorConfig {
        FrontDoorConfig {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 4566)),
            tls_required: false,
            connections_max: 4096,
            header_bytes_max: 64 * 1024,
            headers_max: 100,
            body_bytes_max: 16 * 1024 * 1024,
            bodies_bytes_max: 256 * 1024 * 1024,
            body_bytes_free: 32 * 1024,
            first_byte_timeout_ms: 10_000,
            header_timeout_ms: 30_000,
            body_timeout_ms: 30_000,
            answer_timeout_ms: 60_000,
            shutdown_timeout_ms: 5_000,
        }
    }
}

impl FrontDoorConfig {
    /// Validates the API listener's settings.
    ///
    /// # Errors
    /// A sentence naming the invalid field.
    pub fn validate(&self) -> Result<(), String> {
        if self.body_bytes_max > self.bodies_bytes_max {
            return Err(String::from(
                "bodies_bytes_max must be at least body_bytes_max, or the largest body never fits",
            ));
        }
        if self.header_bytes_max < 8192 {
            return Err(String::from("header_bytes_max must be at least 8192"));
        }
        if self.connections_max == 0 || self.headers_max == 0 {
            return Err(String::from(
                "connections_max and headers_max must be at least 1",
            ));
        }
        Ok(())
    }

    pub(crate) fn first_byte_timeout(&self) -> Duration {
        Duration::from_millis(self.first_byte_timeout_ms.min(self.header_timeout_ms))
    }

    pub(crate) fn header_timeout(&self) -> Duration {
        Duration::from_millis(self.header_timeout_ms)
    }

    pub(crate) fn body_timeout(&self) -> Duration {
        Duration::from_millis(self.body_timeout_ms)
    }

    pub(crate) fn answer_timeout(&self) -> Duration {
        Duration::from_millis(self.answer_timeout_ms)
    }

    pub(crate) fn shutdown_timeout(&self) -> Duration {
        Duration::from_millis(self.shutdown_timeout_ms)
    }
}
