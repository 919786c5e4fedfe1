//! Calls to the rest of AWS, passed on to other endpoints (`docs/design/services.md`).
//!
//! Invariants
//! - Only the configuration chooses where a call goes. No redirect is followed.
//! - The client's key, signature, session token and cookies are never forwarded. Each call is signed again with the upstream
//!   endpoint's key.

mod aws_call_forwarder;
mod request_rewriting;
mod upload;
mod upstream_subnet_lookup;
mod webhook;

pub(crate) use aws_call_forwarder::UpstreamRequestBody;
pub use aws_call_forwarder::{AwsCallForwarder, DEFAULT};
pub use request_rewriting::{UpstreamAccessKey, UpstreamAwsEndpoint, parse_url};
pub use webhook::Webhook;
