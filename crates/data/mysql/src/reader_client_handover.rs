//! SQL for handing an Aurora reader's clients over from its old server process to a replacement.

use std::time::Duration;

use quorate_engines::EngineError;

use crate::admin::literal;
use crate::flavour::Flavour;
use crate::replication::text;
use crate::running_server::{RunningMysql, of_clients};

/// The SQL condition for a session that runs nothing, and has neither a transaction nor a lock. Readers track metadata locks
/// (`applier_blockers`).
const IS_IDLE: &str = "command = 'Sleep'
    AND id NOT IN (SELECT trx_mysql_thread_id FROM information_schema.innodb_trx)
    AND id NOT IN (SELECT processlist_id FROM performance_schema.metadata_locks
        JOIN performance_schema.threads ON thread_id = owner_thread_id WHERE processlist_id IS NOT NULL)";

impl RunningMysql {
    /// The GTIDs that this follower has applied.
    ///
    /// # Errors
    /// When the server does not answer.
    pub async fn applied_gtids(&self) -> Result<String, EngineError> {
        let sql = match self.flavour() {
            Flavour::Mariadb => "SELECT @@GLOBAL.gtid_slave_pos AS gtids",
            Flavour::Mysql => "SELECT @@GLOBAL.gtid_executed AS gtids",
        };
        let rows = self.ask("query the applied GTIDs", sql).await?;
        Ok(text(&rows, "gtids").unwrap_or_default().replace('\n', ""))
    }

    /// Whether this follower has applied `gtids`, or does so in time.
    ///
    /// # Errors
    /// When the server does not answer.
    pub async fn reaches(&self, gtids: &str, within: Duration) -> Result<bool, EngineError> {
        let wait = match self.flavour() {
            Flavour::Mariadb => "MASTER_GTID_WAIT",
            Flavour::Mysql => "WAIT_FOR_EXECUTED_GTID_SET",
        };
        let sql = format!(
            "SELECT CAST({wait}({}, {}) AS CHAR) AS result",
            literal(gtids)?,
            within.as_secs_f64()
        );
        let rows = self.ask("wait for GTIDs", &sql).await?;
        Ok(text(&rows, "result").as_deref() == Some("0"))
    }

    /// Closes the users' sessions that are between transactions.
    ///
    /// # Errors
    /// When the server does not answer.
    pub async fn end_idle_sessions(&self) -> Result<(), EngineError> {
        self.end_connections(
            "close idle sessions",
            &format!("{} AND {IS_IDLE}", of_clients()),
        )
        .await
    }
}
