//! The server's report of what a transaction has left in the session. `module/session_reports.c` of `data/postgres` sends it.

use crate::field_cursor::text;

/// The startup parameter that asks for reports.
pub(super) const ASK_FOR_REPORTS: &[u8] = b"quorate.reports_session\0on\0";

/// Only a difference between two reports means something.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct PostgresSessionStateReport {
    pub(super) settings_hash: u64,
    /// Counts the transactions that may have made an object, such as a lock or a temporary table.
    pub(super) objects: u64,
    /// Counts the statements that made state which no query lists.
    pub(super) pins: u64,
    /// Counts the transactions that may have used a sequence.
    pub(super) sequence_reads: u64,
    pub(super) lastval: LastvalResult,
}

/// The result of `lastval()` on a server connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum LastvalResult {
    #[default]
    Undefined,
    Unknown,
    Value(i64),
}

impl PostgresSessionStateReport {
    /// Parses the body of a `ParameterStatus` message; none for another parameter.
    pub(super) fn parse(body: &[u8]) -> Option<PostgresSessionStateReport> {
        let value = text(
            body.strip_prefix(b"quorate.session\0")?
                .strip_suffix(b"\0")?,
        );
        let mut words = value.split(' ');
        let mut number = || words.next()?.parse().ok();
        Some(PostgresSessionStateReport {
            settings_hash: number()?,
            objects: number()?,
            pins: number()?,
            sequence_reads: number()?,
            lastval: match words.next()? {
                "-" => LastvalResult::Undefined,
                word => word
                    .parse()
                    .map_or(LastvalResult::Unknown, LastvalResult::Value),
            },
        })
    }
}
