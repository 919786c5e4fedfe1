//! RPCs with which gateways fetch DB instances' log files from their nodes.

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::Boxed;

/// The method's name among the calls between processes.
pub const LOGS_METHOD: &str = "rds.logs";

/// The resource that owns some log files. The resource id is the catalog's, never a client's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogOwner {
    /// A standalone DB instance.
    Instance(String),
    /// A member of a DB cluster.
    ClusterMember(String),
}

/// A question about the log files of one DB instance.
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
    /// The file, by the name that the API gives it. It is compared with those that are there.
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
    /// Where another piece ended.
    After(LogMark),
}

/// Where a piece of a log file ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogMark {
    /// Tells the log from those of other nodes, and from those that were there before it.
    pub log: u32,
    /// The offset in that log.
    pub at: u64,
}

/// A node's reply to a log request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogAnswer {
    /// The files that are there.
    Files(Vec<LogFile>),
    /// The piece that was asked for.
    Piece {
        /// Its text.
        text: String,
        /// Where it ended.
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
    /// The answer of a node, or why there is none.
    fn ask<'a>(
        &'a self,
        node: &'a NodeId,
        question: LogQuestion,
    ) -> Boxed<'a, Result<LogAnswer, String>>;
}
