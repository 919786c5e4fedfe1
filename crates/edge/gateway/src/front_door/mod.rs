//! The AWS API's HTTP/1.1 listener: it verifies each request's signature, and dispatches the request to a `Service`.
//!
//! ```text
//! accept ─► read head ─► local page?        (/health, /metrics: unsigned; the console checks its own sessions)
//!           (bounded)    read body (bounded) ─► check signature ─► Gate ─► Service, or another endpoint ─► answer
//! ```
//!
//! Invariants
//! - No service sees a request whose signature has not been checked, except in test mode.
//! - Every buffer and wait has a bound in `FrontDoorConfig`.
//! - An unauthenticated client cannot starve others, either by holding connections or by sending endless bodies.

mod answer;
mod backends;
mod body;
mod browser;
mod config;
mod exchange;
mod finished;
mod pages;
mod reset;
mod route;
mod server;
mod slots;
mod test_mode;
mod tls;

#[cfg(test)]
mod tests;

pub use backends::{Backends, Switch};
pub use browser::{BrowserPages, PageBody};
pub use config::FrontDoorConfig;
pub use pages::MetricsPage;
pub use quorate_iam::AccessKeyRecord;
pub use server::FrontDoor;
pub use test_mode::{KeyReset, RESET_PATH, TestMode};
pub use tls::{CertificateError, ListenerTls};
