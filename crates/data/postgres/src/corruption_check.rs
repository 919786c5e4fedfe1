//! Integrity checks: reads all of a server's tables and B-tree indexes, and reports corruption. Changes the data: it is for
//! copies that are thrown away.

use quorate_engines::EngineError;

use crate::admin_connection::CommitWaitMode;
use crate::error_conversion::sql_error;
use crate::running_server::RunningPostgres;

const DATABASES: &str =
    "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1";
/// SQL that installs PostgreSQL's `amcheck` in a schema of our own, for the integrity checks.
const PREPARE: &str = "SET statement_timeout = 0;
    DROP EXTENSION IF EXISTS amcheck CASCADE;
    DROP SCHEMA IF EXISTS quorate_check CASCADE;
    CREATE SCHEMA quorate_check;
    CREATE EXTENSION amcheck SCHEMA quorate_check;";
/// Finds a table's first corrupt row, if any. Reading a page also verifies its checksum.
const TABLES: &str = "SELECT format('%s, page %s: %s', c.oid::regclass, v.blkno, v.msg)
      FROM pg_class c JOIN pg_am a ON a.oid = c.relam AND a.amname = 'heap',
           LATERAL quorate_check.verify_heapam(c.oid, check_toast => true) v
     WHERE c.relkind IN ('r', 'm') AND c.relpersistence = 'p' LIMIT 1";
/// Checks each B-tree index. Indexes of partitioned tables are skipped, since they have no pages.
const INDEXES: &str = "SELECT quorate_check.bt_index_check(i.indexrelid)
      FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid AND c.relpersistence = 'p' AND c.relkind = 'i'
           JOIN pg_am a ON a.oid = c.relam AND a.amname = 'btree'
     WHERE i.indisready AND i.indisvalid";

/// Checks every table and B-tree index for corruption, and returns the number of databases checked.
///
/// # Errors
/// [`EngineError::DataUnusable`] names the first corrupt object; [`EngineError::Sql`], also if an index lacks an entry.
pub async fn check_data(server: &RunningPostgres) -> Result<u64, EngineError> {
    let doing = || sql_error("check the data");
    let admin = server.admin().await?;
    let databases = admin.query(DATABASES, &[]).await.map_err(doing())?;
    let mut checked = 0;
    for row in databases {
        let name: String = row.get(0);
        let client = server
            .admin
            .connect(&name, CommitWaitMode::Local)
            .await
            .map_err(doing())?;
        client.batch_execute(PREPARE).await.map_err(doing())?;
        if let Some(row) = client.query_opt(TABLES, &[]).await.map_err(doing())? {
            return Err(EngineError::DataUnusable {
                data: server.paths().data(),
                why: format!("{name}: {}", row.get::<_, String>(0)),
            });
        }
        client.batch_execute(INDEXES).await.map_err(doing())?;
        checked += 1;
    }
    Ok(checked)
}
