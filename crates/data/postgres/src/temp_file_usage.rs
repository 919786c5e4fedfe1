//! Temporary files of queries: their size, and the sessions that own them.
//!
//! `temp_file_limit` bounds one process only, and users may change it. The server lists the files itself, because an Aurora member's
//! lie in a mount that can hang.

use quorate_engines::{EngineError, TemporaryFileUsage};
use tokio_postgres::Client;

use crate::status_queries::{ask, get};
use crate::{ADMIN_ROLE, REPLICATION_ROLE};

/// Queries each temporary file's owning process and size. Names are `pgsql_tmpPID.N`; a parallel query has a folder of such a name.
const FILES: &str = "
    SELECT substring(name FROM '^pgsql_tmp([0-9]+)')::int AS pid,
           CASE WHEN isdir THEN (SELECT sum((pg_stat_file(path || '/' || part, true)).size) FROM pg_ls_dir(path, true, false) part)
                ELSE size END AS bytes
      FROM pg_ls_dir('base/pgsql_tmp', true, false) name, concat('base/pgsql_tmp/', name) path, pg_stat_file(path, true)";

pub(crate) async fn measure(admin: &Client) -> Result<TemporaryFileUsage, EngineError> {
    let query = format!("SELECT coalesce(sum(bytes), 0)::bigint FROM ({FILES}) files");
    let rows = ask(admin, "measure temporary files", &query, &[]).await?;
    Ok(TemporaryFileUsage {
        session_bytes: get::<i64>(&rows[0], 0)?.unsigned_abs(),
        shared_bytes: 0,
    })
}

/// Ends the sessions with the most temporary files, until the rest fit into `bytes_max`. A commit that waits for its standby goes on.
pub(crate) async fn end_largest(admin: &Client, bytes_max: u64) -> Result<usize, EngineError> {
    const DOING: &str = "end sessions with temporary files";
    let owners = format!(
        "SELECT coalesce(leader_pid, pid), sum(bytes)::bigint FROM ({FILES}) files JOIN pg_stat_activity USING (pid)
          WHERE bytes > 0 AND usename <> ALL ($1) AND lower(wait_event) IS DISTINCT FROM 'syncrep'
          GROUP BY 1 ORDER BY 2 DESC"
    );
    let own = [ADMIN_ROLE, REPLICATION_ROLE].as_slice();
    let mut sessions: Vec<(i32, u64)> = Vec::new();
    for owner in ask(admin, DOING, &owners, &[&own]).await? {
        sessions.push((get(&owner, 0)?, get::<i64>(&owner, 1)?.unsigned_abs()));
    }
    let mut left_bytes: u64 = sessions.iter().map(|(_, bytes)| bytes).sum();
    let mut ended = 0;
    for (pid, bytes) in sessions {
        if left_bytes <= bytes_max {
            break;
        }
        ask(admin, DOING, "SELECT pg_terminate_backend($1)", &[&pid]).await?;
        left_bytes -= bytes;
        ended += 1;
    }
    Ok(ended)
}
