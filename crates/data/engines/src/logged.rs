//! A server's log, as parts of files that only grow: so an archive takes it.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::error::EngineError;
use crate::wal_position::{TimelineId, WalPosition};

/// A part of one of a server's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogPart {
    /// The name by which it is laid down again.
    pub name: String,
    /// Where it lies now.
    pub path: PathBuf,
    /// Where the part begins.
    pub at: u64,
    /// How long it is.
    pub bytes: u64,
}

/// The part of a server's log that follows a position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Logged<P> {
    /// Its parts, in order.
    pub parts: Vec<LogPart>,
    /// Up to where they reach.
    pub end: P,
    /// Where the log of an earlier leader was left, in the engine's own counting, when that of another one begins here.
    pub left_at: Option<u64>,
}

impl<P> Logged<P> {
    /// The same, with its end as `place` calls it.
    #[must_use]
    pub fn ending<Q>(self, place: impl FnOnce(P) -> Q) -> Logged<Q> {
        Logged {
            parts: self.parts,
            end: place(self.end),
            left_at: self.left_at,
        }
    }
}

/// A place in the log of one history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalPlace {
    /// The timeline in whose files it lies.
    pub timeline: TimelineId,
    /// The position.
    pub position: WalPosition,
}

/// A place in the binary log of one copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogPlace {
    /// The copy's name.
    pub copy: String,
    /// The log's file.
    pub file: String,
    /// The position in it.
    pub position: u64,
    /// The number of a transaction at or before the place.
    pub transaction: u64,
}

/// Where an archived log ends, in its engine's own words.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogPlace {
    /// PostgreSQL's.
    Postgres(WalPlace),
    /// MariaDB's.
    Mariadb(BinlogPlace),
}

impl LogPlace {
    /// The place from which files go on that need nothing of those before: a binary log cannot be read without its beginning.
    #[must_use]
    pub fn anew(self) -> LogPlace {
        match self {
            LogPlace::Mariadb(place) => LogPlace::Mariadb(BinlogPlace {
                position: 0,
                ..place
            }),
            place @ LogPlace::Postgres(_) => place,
        }
    }

    /// The error for a place in another engine's log.
    pub fn of_another_engine() -> EngineError {
        EngineError::Unexpected {
            doing: String::from("look for the log"),
            answer: String::from("the archived log belongs to another engine"),
        }
    }
}
