//! The AWS API's HTTP/1.1 listener: it verifies each request's signature, and dispatches the request to a `Service`.
//!
//! ```text
//! accept ─► read head ─► local page?        (/health, /metrics: unsigned; the console checks its own sessions)
//!           (bounded)    read body (bounded) ─► check signature ─► authorize ─► service, or another endpoint ─► answer
//! ```
//!
//! Invariants
//! - No service sees a request whose signature has not been checked, except in test mode.
//! - Every buffer and wait has a bound in `FrontDoorConfig`.
//! - An unauthenticated client cannot starve others, either by holding connections or by sending endless bodies.

mod body;
mod browser_pages;
mod config;
mod connection_slots;
mod health_and_metrics;
mod request_handler;
mod responses;
mod route;
mod server;
mod swappable_services;
mod test_mode;
mod test_mode_reset;
mod tls;
mod uncancellable;

#[cfg(test)]
mod tests;

pub use browser_pages::{BrowserPages, BrowserResponseBody};
pub use config::FrontDoorConfig;
pub use health_and_metrics::MetricsPage;
pub use quorate_iam::AdminAccessKeyRecord;
pub use server::FrontDoor;
pub use swappable_services::{ApiBackendSwitch, ApiBackends};
pub use test_mode::{DeleteAccessKeyTablesFn, RESET_PATH, TestMode};
pub use tls::{CertificateError, ListenerTls};
