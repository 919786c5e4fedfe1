//! The engine-specific part of a cluster's member: everything in which PostgreSQL and MySQL differ, and nothing else.
//!
//! The rest of the agent handles mounts, epochs and roles, and asks this module for an engine in a given role.

mod mysql;
mod postgres;
mod server;
mod sql_functions;

pub(super) use server::{
    EngineRole, EngineShutdownMode, PhysicallyReplicatedServer, ReaderReplicationStatus,
    RunningEngine, ServerProcessHandle,
};
use server::{
    EngineStartOptions, OfflineMemberOperations, ReplaceOnlyReaderEngine, RunningMemberServer,
    limits,
};
