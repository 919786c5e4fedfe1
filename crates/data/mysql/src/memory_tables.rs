//! MEMORY tables on a server that follows another one.
//!
//! The rows of MEMORY tables are in no file, so a follower starts with these tables empty while its source has rows in them.
//! Three things follow:
//! - A replica's applier must skip changes of rows that it lacks. The engines can only do that for all tables alike.
//! - A server logs a `TRUNCATE` when it first opens a MEMORY table. A follower must log nothing of its own, so it opens them all
//!   at its start, unlogged.
//! - A promoted replica has only some of the rows. It empties its MEMORY tables, as the restart of a failover does at AWS.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use quorate_engines::{EngineError, durable_files};

use crate::admin::identifier;
use crate::flavour::Flavour;
use crate::paths::any_table_file;
use crate::running_server::RunningMysql;

const SEARCHING: &str = "look for MEMORY tables";
/// A scratch database that the binlog ignores, used while opening MEMORY tables. MySQL logs their implicit `TRUNCATE` from an
/// internal session, which respects only the opener's default database.
const UNLOGGED_DATABASE: &str = "rds_unlogged_start";
const TABLES: &str = "FROM information_schema.tables WHERE engine = 'MEMORY' \
    AND table_schema NOT IN ('information_schema', 'performance_schema')";
/// A marker file for a cloned data folder with MEMORY tables. MySQL's clone plugin omits the `.sdi` files that would reveal them.
const CLONED: &str = "quorate-memory-tables";

/// Whether a data folder, on which no server runs, may have a MEMORY table.
pub(crate) fn has_memory_tables(data: &Path) -> io::Result<bool> {
    Ok(data.join(CLONED).exists() || any_table_file(data, defines_memory_table)?)
}

/// Records in a file of the data folder that a cloned server has MEMORY tables, if it does.
pub(crate) async fn note_in_clone(server: &RunningMysql) -> Result<(), EngineError> {
    if is_any_left(server).await? {
        let note = server.paths().data().join(CLONED);
        server.account().write_private(&note, "")?;
    }
    Ok(())
}

/// Removes the file that flags MEMORY tables once all of them are dropped, so that later starts apply the binlog strictly again.
pub(crate) async fn forget_dropped(server: &RunningMysql) -> Result<(), EngineError> {
    let note = server.paths().data().join(CLONED);
    if note.exists() && !is_any_left(server).await? {
        durable_files::remove(&note).map_err(EngineError::io(SEARCHING))?;
    }
    Ok(())
}

async fn is_any_left(server: &RunningMysql) -> Result<bool, EngineError> {
    let found = server
        .ask(SEARCHING, &format!("SELECT 1 {TABLES} LIMIT 1"))
        .await?;
    Ok(!found.is_empty())
}

/// Whether a file defines a MEMORY table. Reads MariaDB's `.frm` files, and the `.sdi` files that MySQL has for tables outside
/// InnoDB.
fn defines_memory_table(file: &Path) -> io::Result<bool> {
    /// The MEMORY engine's `legacy_db_type` (`handler.h`), and the offsets at which a `.frm` file has the engine of the table and
    /// of its partitions.
    const HEAP: u8 = 6;
    const ENGINE_AT: [usize; 2] = [3, 61];
    match file.extension().and_then(|ending| ending.to_str()) {
        Some("frm") => {
            let mut head = Vec::new();
            File::open(file)?.take(64).read_to_end(&mut head)?;
            let is_table = head.starts_with(&[0xfe, 1]);
            Ok(is_table && ENGINE_AT.iter().any(|at| head.get(*at) == Some(&HEAP)))
        }
        Some("sdi") => {
            let text = fs::read(file)?;
            Ok(memchr::memmem::find(&text, br#""engine":"MEMORY""#).is_some())
        }
        _ => Ok(false),
    }
}

/// The command-line options for starting a standby or replica whose data has MEMORY tables.
pub(crate) fn options(flavour: Flavour) -> Vec<OsString> {
    let mut options = vec![format!("--{}=IDEMPOTENT", flavour.word("slave_exec_mode")).into()];
    if flavour == Flavour::Mysql {
        options.push(format!("--binlog-ignore-db={UNLOGGED_DATABASE}").into());
    }
    options
}

/// The SQL that opens every MEMORY table of the server. It must run in a session that writes no binlog.
pub(crate) fn open_all(flavour: Flavour) -> String {
    match flavour {
        // Open the tables one at a time: a single query for all their row counts would open every table of the server.
        Flavour::Mariadb => format!(
            "BEGIN NOT ATOMIC FOR one IN (SELECT table_schema AS db, table_name AS name {TABLES}) DO \
             DO (SELECT MAX(table_rows) FROM information_schema.tables WHERE table_schema = one.db AND table_name = one.name); \
             END FOR; END;\n"
        ),
        Flavour::Mysql => format!(
            "CREATE DATABASE IF NOT EXISTS {UNLOGGED_DATABASE};\n\
             USE {UNLOGGED_DATABASE};\n\
             SET SESSION information_schema_stats_expiry = 0;\n\
             SELECT MAX(table_rows) INTO @opened {TABLES};\n\
             DROP DATABASE {UNLOGGED_DATABASE};\n"
        ),
    }
}

/// Empties all MEMORY tables, on followers too.
pub(crate) async fn empty_all(server: &RunningMysql) -> Result<(), EngineError> {
    const DOING: &str = "empty the MEMORY tables";
    let found = format!("SELECT CAST(table_schema AS CHAR), CAST(table_name AS CHAR) {TABLES}");
    for row in server.ask(DOING, &found).await? {
        let (database, name): (String, String) = mysql_async::from_row(row);
        let empty = format!("TRUNCATE {}.{}", identifier(&database), identifier(&name));
        server.run(DOING, &empty).await?;
    }
    Ok(())
}
