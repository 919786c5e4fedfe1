//! The engine of a member: everything in which PostgreSQL and MySQL differ, and nothing else.
//!
//! The rest of the agent knows mounts, epochs and what a member is to do; it asks here for an engine that does it.

mod functions;
mod mysql;
mod postgres;
mod server;

use server::{ClusterEngine, ClusterServer, Launch, ReplaceableServer, limits};
pub(super) use server::{Engine, Following, Part, Server, SharingServer, Stop};
