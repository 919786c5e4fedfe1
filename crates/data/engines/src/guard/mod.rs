//! The process between a node and its engine that kills the engine when it must no longer run.
//!
//! ```text
//!   node ──pipe──▶ guard (own session, subreaper) ──▶ postmaster ──▶ backends
//!         lease N    │ poll: pipe, SIGCHLD, timer
//!         signal INT └ node gone · postmaster gone ⇒ SIGKILL to all
//!                      lease passed ⇒ SIGSTOP to all, SIGKILL 5 s later
//! ```
//!
//! Invariants
//! - The guard exits only when no process below it is left.
//! - The guard process holds an exclusive lock on the member's lock file for as long as it lives, so that two guards never serve
//!   one folder.
//! - The guard process knows nothing of databases: any command can stand in the engine's place.

mod args;
mod client;
mod commands;
pub(crate) mod process_tree;
mod run;
mod spawn;

pub(crate) use client::EngineGuardPipe;
pub use client::{
    EngineGuardProgram, EngineSupervisorProcess, GuardedCommand, GuardedEngineExit, Signal,
};
pub use run::main;

/// Exit status: the lease deadline passed.
pub const EXIT_LEASE_LAPSED: u8 = 201;
/// Exit status: the pipe from the node was closed.
pub const EXIT_NODE_GONE: u8 = 202;
/// Exit status: the engine could not be started.
pub const EXIT_NOT_STARTED: u8 = 203;
/// Exit status: another supervisor process holds the lock on the engine's folder.
pub const EXIT_LOCKED: u8 = 204;
/// Exit status: killed on the node's command.
pub const EXIT_KILLED: u8 = 205;
