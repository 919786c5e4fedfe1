//! A server's WAL or binlog as byte ranges of append-only files, for archiving.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::error::EngineError;
use crate::wal_position::{TimelineId, WalPosition};

/// A byte range of one WAL or binlog file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionLogByteRange {
    /// The file name under which this range of the WAL or binlog is restored.
    pub name: String,
    /// The current path of the WAL or binlog file.
    pub path: PathBuf,
    /// The offset in the file at which the byte range begins.
    pub at: u64,
    /// The length of this range of the WAL or binlog file, in bytes.
    pub bytes: u64,
}

/// The part of a server's log that follows a position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionLogTail<P> {
    /// The byte ranges of log files, in order.
    pub parts: Vec<TransactionLogByteRange>,
    /// The WAL or binlog position at which the last range in `parts` ends.
    pub end: P,
    /// The engine-specific position at which the previous primary's WAL or binlog was abandoned. Set only if this part begins a new
    /// primary's log.
    pub left_at: Option<u64>,
}

impl<P> TransactionLogTail<P> {
    /// Maps the end position to another type, with the function `place`.
    #[must_use]
    pub fn ending<Q>(self, place: impl FnOnce(P) -> Q) -> TransactionLogTail<Q> {
        TransactionLogTail {
            parts: self.parts,
            end: place(self.end),
            left_at: self.left_at,
        }
    }
}

/// A WAL position with its timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedWalPosition {
    /// The timeline whose WAL files contain the position.
    pub timeline: TimelineId,
    /// The LSN.
    pub position: WalPosition,
}

/// A position in one member's binlog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogPosition {
    /// The name of the database copy that wrote the binlog. Each copy has a binlog of its own.
    pub copy: String,
    /// The binlog file's name.
    pub file: String,
    /// The byte offset in the binlog file.
    pub position: u64,
    /// The sequence number of a transaction at or before this binlog position.
    pub transaction: u64,
}

/// The engine-specific end position of an archived log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchivedLogPosition {
    /// A PostgreSQL WAL position.
    Postgres(ArchivedWalPosition),
    /// A MariaDB binlog position.
    Mariadb(BinlogPosition),
}

impl ArchivedLogPosition {
    /// The position from which archiving can restart without earlier archived files: a binlog file is unreadable without its
    /// beginning.
    #[must_use]
    pub fn restart_position(self) -> ArchivedLogPosition {
        match self {
            ArchivedLogPosition::Mariadb(place) => ArchivedLogPosition::Mariadb(BinlogPosition {
                position: 0,
                ..place
            }),
            place @ ArchivedLogPosition::Postgres(_) => place,
        }
    }

    /// The error for a position in another engine's log.
    pub fn of_another_engine() -> EngineError {
        EngineError::Unexpected {
            doing: String::from("look for the log"),
            answer: String::from("the archived log belongs to another engine"),
        }
    }
}
