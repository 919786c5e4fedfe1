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

mod mark;
mod replies;
mod screen;
#[cfg(test)]
mod tests;
mod topology;

pub(crate) use replies::Replies;
pub use screen::SETTLE_COMMAND;
pub(crate) use screen::{Peer, Screen};
pub(crate) use topology::Topology;
