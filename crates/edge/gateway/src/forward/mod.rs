//! Calls to the rest of AWS, passed on to other endpoints (`docs/design/services.md`).
//!
//! Invariants
//! - Only the configuration chooses where a call goes. No redirect is followed.
//! - The client's key, signature, session token and cookies are never forwarded. Each call is signed again with the upstream
//!   endpoint's key.

mod forwarder;
mod subnets;
mod upload;
mod upstream;
mod webhook;

pub(crate) use forwarder::ForwardedBody;
pub use forwarder::{AwsCallForwarder, DEFAULT};
pub use upstream::{UpstreamAccessKey, UpstreamEndpoint, parse_url};
pub use webhook::Webhook;
