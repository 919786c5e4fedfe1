//! RPCs with which gateways fetch DB instances' log files from their nodes.

mod local_log_files;

use serde::{Deserialize, Serialize};

use quorate_base::{NodeId, UnixMillis};
use quorate_control::BoxedFuture;

pub use local_log_files::read_logs;

/// The RPC method that lists and reads log files.
pub const LOGS_METHOD: &str = "rds.logs";

/// The resource that owns some log files. The resource id is the catalog's, never a client's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogFileOwner {
    /// A standalone DB instance.
    Instance(String),
    /// A member of a DB cluster.
    ClusterMember(String),
}

/// A request to list or read one DB instance's log files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFileRequest {
    /// The resource that owns the log files.
    pub owner: LogFileOwner,
    /// The part of a log file to read; none to list the files.
    pub piece: Option<LogFilePortionRequest>,
}

/// The part of a DB instance's log file that a request asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFilePortionRequest {
    /// The log file's name in the API. It is only matched against the names of existing files.
    pub file: String,
    /// The position in the log file at which to begin reading.
    pub at: LogFileReadStart,
    /// The most lines of the log file to return.
    pub lines_max: Option<u32>,
}

/// The position at which a read of a DB instance's log file begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogFileReadStart {
    /// Begin near the end of the log file, so that its last lines are returned.
    Latest,
    /// Begin at the first line of the log file.
    Beginning,
    /// The position at which an earlier read ended.
    After(LogFileReadMarker),
}

/// The position at which a read of a log file ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFileReadMarker {
    /// An id that distinguishes this log from other nodes' logs, and from earlier ones on this node.
    pub log: u32,
    /// The offset in that log.
    pub at: u64,
}

/// A node's reply to a log request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogFileResponse {
    /// The list of the DB instance's log files.
    Files(Vec<LogFile>),
    /// The requested portion of a log file.
    Piece {
        /// The text of the requested portion of the log file.
        text: String,
        /// The position at which this portion of the log file ends.
        end: LogFileReadMarker,
        /// Whether the log file has more text after this portion.
        more: bool,
    },
    /// There is no such file.
    NoSuchFile,
}

/// One log file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFile {
    /// The log file's name in the API, as in `error/postgresql.log.2026-12-22-13`.
    pub name: String,
    /// The log file's size, in bytes.
    pub bytes: u64,
    /// When the log file was last written.
    pub written: UnixMillis,
}

/// The client that sends log requests to nodes.
pub trait LogFileClient: Send + Sync {
    /// Sends a log file request to a node. Returns its reply, or why there is none.
    fn ask<'a>(
        &'a self,
        node: &'a NodeId,
        question: LogFileRequest,
    ) -> BoxedFuture<'a, Result<LogFileResponse, String>>;
}
