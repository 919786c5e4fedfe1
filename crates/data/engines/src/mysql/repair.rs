//! MyISAM and Aria tables that were open when a follower was killed or copied.
//!
//! Their rows are written at once, and their indexes may be behind. MySQL repairs no such table by itself. MariaDB does at the first
//! use, but can fail that statement. Either would stop the applier, so a follower repairs them before it follows.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use super::admin::identifier;
use super::follow::text;
use super::running::RunningMysql;
use crate::error::EngineError;
use crate::process::blocking;

const DOING: &str = "repair tables";
/// How long the check or the repair of one table may take.
const TABLE_MAX: Duration = Duration::from_secs(6 * 3_600);
const TABLES: &str = "SELECT CAST(table_schema AS CHAR), CAST(table_name AS CHAR) FROM information_schema.tables \
    WHERE engine IN ('MyISAM', 'Aria') AND table_schema NOT IN ('information_schema', 'mysql')";

/// Repairs what needs it. A table that cannot be repaired stops the applier when it is used, and the follower is then copied afresh.
pub(super) async fn repair_tables(server: &RunningMysql) -> Result<(), EngineError> {
    let data = server.paths().data();
    let is_needed = blocking(move || has_open_tables(&data)).await;
    if !is_needed.map_err(EngineError::io(DOING))? {
        return Ok(());
    }
    let session = server.session();
    let is_whole = async |statement: String| {
        let told = session.ask_within(TABLE_MAX, DOING, &statement).await?;
        // The last row is the verdict. A table that is whole has its status there, and a damaged one an error.
        let last = told.last().map(std::slice::from_ref).unwrap_or_default();
        let is_status = text(last, "Msg_type").as_deref() == Some("status");
        Ok::<_, EngineError>(
            is_status && text(last, "Msg_text").as_deref() != Some("Operation failed"),
        )
    };
    for row in session.ask_within(TABLE_MAX, DOING, TABLES).await? {
        let (database, name): (String, String) = mysql_async::from_row(row);
        let table = format!("{}.{}", identifier(&database), identifier(&name));
        if !is_whole(format!("CHECK TABLE {table} FAST")).await? {
            let is_repaired = is_whole(format!("REPAIR NO_WRITE_TO_BINLOG TABLE {table}")).await?;
            tracing::warn!(
                table,
                is_repaired,
                "a table was not closed, and was damaged"
            );
        }
    }
    Ok(())
}

/// Reads the files, as MariaDB would open every table to tell its engine.
fn has_open_tables(data: &Path) -> io::Result<bool> {
    /// Where the head of an index file counts the writers that have not closed it.
    const OPEN_COUNT_AT: u64 = 24;
    for database in fs::read_dir(data)? {
        let database = database?;
        if !database.file_type()?.is_dir() || database.file_name() == "mysql" {
            continue;
        }
        for file in fs::read_dir(database.path())? {
            let path = file?.path();
            if path
                .extension()
                .is_some_and(|ending| ending == "MYI" || ending == "MAI")
            {
                let mut count = [0; 2];
                let bytes = File::open(path)?.read_at(&mut count, OPEN_COUNT_AT)?;
                if bytes < count.len() || count != [0; 2] {
                    return Ok(true);
                }
            }
        }
    }
    Ok(false)
}
