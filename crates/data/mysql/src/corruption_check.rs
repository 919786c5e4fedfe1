//! Integrity checks: reads all of a server's tables, and reports corruption.

use std::time::Duration;

use quorate_engines::EngineError;

use crate::admin::identifier;
use crate::replication::text;
use crate::running_server::RunningMysql;

/// How long the check of one table may take.
const TABLE_MAX: Duration = Duration::from_secs(6 * 3_600);
const TABLES: &str = "SELECT TABLE_SCHEMA AS s, TABLE_NAME AS t FROM information_schema.TABLES
    WHERE TABLE_TYPE = 'BASE TABLE' AND ENGINE = 'InnoDB' ORDER BY 1, 2";

/// Checks every table and its indexes for corruption, and returns the number of tables.
///
/// # Errors
/// [`EngineError::DataUnusable`] names the first table that is damaged; [`EngineError::Mysql`], [`EngineError::Timeout`].
pub async fn check_data(server: &RunningMysql) -> Result<u64, EngineError> {
    let doing = "check the tables";
    let mut checked = 0;
    for row in server.ask(doing, TABLES).await? {
        let name = |column| text(std::slice::from_ref(&row), column).unwrap_or_default();
        let table = format!("{}.{}", identifier(&name("s")), identifier(&name("t")));
        let reported = server
            .ask_within(TABLE_MAX, doing, &format!("CHECK TABLE {table}"))
            .await?;
        // The last row of `CHECK TABLE` has the overall result.
        let verdict = reported
            .last()
            .and_then(|row| text(std::slice::from_ref(row), "Msg_text"));
        if verdict.as_deref() != Some("OK") {
            return Err(EngineError::DataUnusable {
                data: server.paths().data(),
                why: format!("{table}: {}", verdict.unwrap_or_default()),
            });
        }
        checked += 1;
    }
    Ok(checked)
}
