//! The engine-specific part of a cluster's member: everything in which PostgreSQL and MySQL differ, and nothing else.
//!
//! The rest of the agent handles mounts, epochs and roles, and asks this module for an engine in a given role.

mod functions;
mod mysql;
mod postgres;
mod server;

use server::{ClusterEngine, ClusterServer, Launch, ReplaceableServer, limits};
pub(super) use server::{Engine, Following, Part, Server, SharingServer, Stop};
