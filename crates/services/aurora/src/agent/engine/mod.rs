//! The engine-specific part of a cluster's member: everything in which PostgreSQL and MySQL differ, and nothing else.
//!
//! The rest of the agent handles mounts, epochs and roles, and asks this module for an engine in a given role.

mod engine_traits;
mod mysql;
mod postgres;
mod sql_functions;

pub(super) use engine_traits::{
    EngineRole, EngineShutdownMode, PhysicallyReplicatedServer, ReaderReplicationStatus,
    RunningEngine, ServerProcessHandle,
};
use engine_traits::{
    EngineStartOptions, OfflineMemberOperations, ReplaceOnlyReaderEngine, RunningMemberServer,
    limits,
};
