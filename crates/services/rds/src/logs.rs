//! RPCs with which gateways fetch DB instances' log files from their nodes.

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::Boxed;

/// The RPC method that lists and reads log files.
pub const LOGS_METHOD: &str = "rds.logs";

/// The resource that owns some log files. The resource id is the catalog's, never a client's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogOwner {
    /// A standalone DB instance.
    Instance(String),
    /// A member of a DB cluster.
    ClusterMember(String),
}

/// A request to list or read one DB instance's log files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogQuestion {
    /// The resource that owns the log files.
    pub owner: LogOwner,
    /// The part of a log file to read; none to list the files.
    pub piece: Option<LogPiece>,
}

/// Which piece of a log file is asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPiece {
    /// The log file's name in the API. It is only matched against the names of existing files.
    pub file: String,
    /// Where to begin.
    pub at: LogPosition,
    /// How many lines at most.
    pub lines_max: Option<u32>,
}

/// A place in a log file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogPosition {
    /// Near the end, so that the last lines are returned.
    Latest,
    /// The first line.
    Beginning,
    /// The position at which an earlier read ended.
    After(LogMark),
}

/// The position at which a read of a log file ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogMark {
    /// An id that distinguishes this log from other nodes' logs, and from earlier ones on this node.
    pub log: u32,
    /// The offset in that log.
    pub at: u64,
}

/// A node's reply to a log request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogAnswer {
    /// The files that are there.
    Files(Vec<LogFile>),
    /// The requested portion of a log file.
    Piece {
        /// Its text.
        text: String,
        /// The position at which this portion of the log file ends.
        end: LogMark,
        /// Whether more follows.
        more: bool,
    },
    /// There is no such file.
    NoSuchFile,
}

/// One log file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFile {
    /// As in `error/postgresql.log.2026-12-22-13`.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// When it was last added to.
    pub written: UnixMillis,
}

/// The client that sends log requests to nodes.
pub trait NodeLogs: Send + Sync {
    /// Sends a log file request to a node. Returns its reply, or why there is none.
    fn ask<'a>(
        &'a self,
        node: &'a NodeId,
        question: LogQuestion,
    ) -> Boxed<'a, Result<LogAnswer, String>>;
}
