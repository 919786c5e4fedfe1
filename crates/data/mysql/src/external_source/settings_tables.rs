//! The tables that hold a user's external replication settings (the order) and the node's progress. They replicate to standbys
//! like any table.
//!
//! Each user command increments `turn`. The node's writes are conditional on the value that it started with.

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::binlog_position::ExternalBinlogPosition;
use super::stop_reason::ExternalReplicationStopReason;
use crate::replication::text;

/// The table of connection settings. It is separate from the progress, so that the password is not logged again with each
/// transaction.
pub(crate) const SOURCE: &str = "mysql.rds_external_source";
pub(crate) const PROGRESS: &str = "mysql.rds_external_progress";

/// The statements that create the tables for external replication.
pub(crate) const TABLES: [&str; 3] = [
    "CREATE TABLE IF NOT EXISTS mysql.rds_external_source (id INT NOT NULL PRIMARY KEY, host VARCHAR(255) NOT NULL, \
     port INT NOT NULL, user TEXT NOT NULL, password TEXT NOT NULL, tls BOOL NOT NULL, delay INT NOT NULL) \
     ENGINE = InnoDB DEFAULT CHARSET = utf8mb4",
    "CREATE TABLE IF NOT EXISTS mysql.rds_external_progress (id INT NOT NULL PRIMARY KEY, turn BIGINT NOT NULL DEFAULT 0, \
     state ENUM('stopped', 'starting', 'connecting', 'running') NOT NULL DEFAULT 'stopped', owner VARCHAR(100), \
     file VARCHAR(512), position BIGINT UNSIGNED, by_gtid BOOL NOT NULL DEFAULT 0, gtids TEXT, \
     skip_one BOOL NOT NULL DEFAULT 0, in_doubt TEXT, behind BIGINT, errno INT NOT NULL DEFAULT 0, error TEXT) \
     ENGINE = InnoDB DEFAULT CHARSET = utf8mb4",
    "INSERT IGNORE INTO mysql.rds_external_progress (id) VALUES (1)",
];

/// Maximum characters of an error message or statement that are stored in the external replication status.
const NOTE_CHARS_MAX: usize = 1_000;

/// A user's external replication settings, and the progress so far.
pub(super) struct ExternalSourceSettings {
    pub(super) turn: u64,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) user: String,
    pub(super) password: String,
    pub(super) tls: bool,
    pub(super) delay_s: u64,
    /// The instance or cluster that was configured to replicate. Copies of its data have these settings too, and must not act on
    /// them.
    pub(super) owner: Option<String>,
    pub(super) place: ExternalBinlogPosition,
    /// Whether the applier must skip the source's next transaction.
    pub(super) skips: bool,
    /// A replicated statement that was started, and whose completion was never recorded.
    pub(super) in_doubt: Option<String>,
}

impl ExternalSourceSettings {
    /// The query that returns a row while external replication is enabled.
    pub(super) fn enabled_query() -> String {
        format!("SELECT * FROM {SOURCE} JOIN {PROGRESS} USING (id) WHERE state <> 'stopped'")
    }

    pub(super) fn of(rows: &[Row]) -> Option<ExternalSourceSettings> {
        let get = |name| text(rows, name);
        let number = |name| get(name).and_then(|value| value.parse::<u64>().ok());
        let is = |name| number(name).is_some_and(|value| value != 0);
        Some(ExternalSourceSettings {
            turn: number("turn")?,
            host: get("host")?,
            port: u16::try_from(number("port")?).ok()?,
            user: get("user")?,
            password: get("password")?,
            tls: is("tls"),
            delay_s: number("delay")?,
            owner: get("owner"),
            place: ExternalBinlogPosition {
                file: get("file").unwrap_or_default(),
                position: number("position").unwrap_or_default(),
                gtids: is("by_gtid").then(|| get("gtids").unwrap_or_default()),
            },
            skips: is("skip_one"),
            in_doubt: get("in_doubt"),
        })
    }

    /// Commits changes to the replication progress, with whatever the session has written, unless the user has changed the
    /// replication settings.
    pub(super) async fn commit(
        &self,
        session: &mut Conn,
        changes: &str,
    ) -> Result<(), ExternalReplicationStopReason> {
        commit_if(session, changes, &format!("turn = {}", self.turn)).await
    }
}

pub(super) async fn commit_if(
    session: &mut Conn,
    changes: &str,
    condition: &str,
) -> Result<(), ExternalReplicationStopReason> {
    // PITR uses the binlog's timestamps, so use this server's own time.
    session.query_drop("SET timestamp = DEFAULT").await?;
    session
        .query_drop(format!("UPDATE {PROGRESS} SET {changes} WHERE {condition}"))
        .await?;
    if session.affected_rows() == 0 {
        return Err(ExternalReplicationStopReason::Ordered);
    }
    Ok(session.query_drop("COMMIT").await?)
}

/// The SQL assignments that record how far the external source's binlog has been applied.
pub(super) fn reached(place: &ExternalBinlogPosition, behind_s: u64) -> String {
    let gtids = place.gtids.as_deref().map_or(String::from("gtids"), quoted);
    let file = quoted(&place.file);
    let position = place.position;
    format!("file = {file}, position = {position}, gtids = {gtids}, behind = {behind_s}")
}

/// The SQL that records for users why external replication has stopped.
pub(super) fn halted(halt: &ExternalReplicationStopReason, turn: u64) -> Option<String> {
    let (state, errno, why) = match halt {
        ExternalReplicationStopReason::Ordered => return None,
        ExternalReplicationStopReason::Passing(errno, why) => ("connecting", errno, why),
        ExternalReplicationStopReason::Lasting(errno, why) => ("stopped", errno, why),
    };
    Some(format!(
        "UPDATE {PROGRESS} SET state = '{state}', behind = NULL, errno = {errno}, error = {} WHERE turn = {turn}",
        note(why)
    ))
}

pub(super) fn note(text: &str) -> String {
    quoted(&text.chars().take(NOTE_CHARS_MAX).collect::<String>())
}

/// Quotes a string safely, whichever character set and SQL mode the source's statements have left in the session.
pub(super) fn quoted(text: &str) -> String {
    format!("_utf8mb4 X'{}'", hex::encode(text))
}
