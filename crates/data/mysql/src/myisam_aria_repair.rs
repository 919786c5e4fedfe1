//! MyISAM and Aria tables that were open when a follower was killed or copied.
//!
//! MyISAM and Aria write rows at once, and their indexes may be behind. MySQL repairs no such table by itself. MariaDB does at
//! the first use, but can fail that statement. Either would stop the applier, so a follower repairs them before it follows.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use quorate_engines::{EngineError, blocking};

use crate::admin::identifier;
use crate::paths::any_table_file;
use crate::replication::text;
use crate::running_server::RunningMysql;

const DOING: &str = "repair tables";
/// How long the check or the repair of one table may take.
const TABLE_MAX: Duration = Duration::from_secs(6 * 3_600);
/// The verdict of `CHECK TABLE … FAST` on a table that was closed.
const WAS_CLOSED: &str = "Table is already up to date";
const TABLES: &str = "SELECT CAST(table_schema AS CHAR), CAST(table_name AS CHAR) FROM information_schema.tables \
    WHERE engine IN ('MyISAM', 'Aria') AND table_schema NOT IN ('information_schema', 'mysql')";

/// Repairs the MyISAM and Aria tables that were not closed cleanly. A table that cannot be repaired stops the applier when it is
/// used, and the follower is then copied afresh.
pub(crate) async fn repair_tables(server: &RunningMysql) -> Result<(), EngineError> {
    let data = server.paths().data();
    let is_needed = blocking(move || any_table_file(&data, is_open_index)).await;
    if !is_needed.map_err(EngineError::io(DOING))? {
        return Ok(());
    }
    let session = server.session();
    let verdict = async |statement: String| {
        let reported = session.ask_within(TABLE_MAX, DOING, &statement).await?;
        let last = reported
            .last()
            .map(std::slice::from_ref)
            .unwrap_or_default();
        Ok::<_, EngineError>(text(last, "Msg_text").unwrap_or_default())
    };
    for row in session.ask_within(TABLE_MAX, DOING, TABLES).await? {
        let (database, name): (String, String) = mysql_async::from_row(row);
        let table = format!("{}.{}", identifier(&database), identifier(&name));
        // Repair every table that was left open, even if it passes the check. A stale index passes as long as its entry count
        // matches the rows.
        if verdict(format!("CHECK TABLE {table} FAST")).await? != WAS_CLOSED {
            let verdict = verdict(format!("REPAIR NO_WRITE_TO_BINLOG TABLE {table}")).await?;
            tracing::info!(table, verdict, "a table that was not closed is repaired");
        }
    }
    Ok(())
}

/// Whether a MyISAM or Aria index file was left open. Reads the file directly, since an SQL query would make MariaDB open every
/// table.
fn is_open_index(file: &Path) -> io::Result<bool> {
    /// The offset, in a MyISAM or Aria index file's header, of the count of writers that have not closed it.
    const OPEN_COUNT_AT: u64 = 24;
    let is_index = file
        .extension()
        .is_some_and(|ending| ending == "MYI" || ending == "MAI");
    if !is_index
        || file
            .parent()
            .is_some_and(|database| database.ends_with("mysql"))
    {
        return Ok(false);
    }
    let mut count = [0; 2];
    let bytes = File::open(file)?.read_at(&mut count, OPEN_COUNT_AT)?;
    Ok(bytes < count.len() || count != [0; 2])
}
