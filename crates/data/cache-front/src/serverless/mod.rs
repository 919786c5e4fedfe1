//! Makes a Redis engine without cluster mode look like a serverless cache: one shard that owns all slots. Pure.
//!
//! ```text
//!  client ── GET a · CLUSTER SLOTS ──► screen ──► engine: GET a · (mark) · CLUSTER SLOTS
//!  client ◄─ "1" · the slots ◄─────── replies ◄── engine: "1" · (error with the mark) · "cluster support disabled"
//! ```
//!
//! A mark, the tag for a reply to rewrite, travels through the engine, which quotes it in an error. So the proxy need not pair
//! replies with requests, which subscriptions and `CLIENT REPLY` make hard. The engine still checks the login and the permissions
//! of the marked command.

mod advertised_topology;
mod reply_metering;
mod reply_substitution;
mod request_metering;
#[cfg(test)]
mod tests;

pub(crate) use advertised_topology::AdvertisedServerlessTopology;
pub(crate) use reply_metering::ServerlessReplyParser;
pub use request_metering::SETTLE_COMMAND;
pub(crate) use request_metering::{ServerlessPeerKind, ServerlessRequestFilter};
