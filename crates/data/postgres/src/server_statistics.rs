//! A server's statistics.

use quorate_engines::{DiskIoCounters, EngineError, ServerActivityStats, TransactionLogUsage};
use tokio_postgres::Client;

use crate::status_queries::USERS_SLOTS;
use crate::status_queries::ask;
use crate::{ADMIN_DATABASE, ADMIN_ROLE};

const DOING: &str = "read the statistics";

/// Queries the server's activity statistics. `datid IS NOT NULL` counts logical walsenders as connections, but not physical ones.
const TOTALS: &str = "
    SELECT ARRAY[connections, active, blocked, waiting, sessions, deadlocks, hits, reads, read_s, ids, current_setting('block_size')::int]::float8[],
           current_setting('track_io_timing')::bool, to_regclass('pg_stat_io') IS NOT NULL
    FROM (SELECT count(*) AS connections, count(*) FILTER (WHERE state = 'active' AND backend_type <> 'walsender') AS active,
                 count(*) FILTER (WHERE wait_event_type = 'Lock') AS blocked
          FROM pg_stat_activity WHERE backend_type IN ('client backend', 'walsender') AND usename NOT IN ($1, $3) AND datid IS NOT NULL) users,
         (SELECT count(*) AS waiting FROM pg_stat_activity WHERE wait_event_type = 'IO') disk,
         (SELECT sum(sessions) AS sessions, sum(deadlocks) AS deadlocks, sum(blks_hit) AS hits, sum(blks_read) AS reads,
                 sum(blk_read_time) / 1000 AS read_s
          FROM pg_stat_database WHERE datname <> $2) totals,
         (SELECT max(age(datfrozenxid)) AS ids FROM pg_database) oldest";
const WRITES: &str =
    "SELECT sum(writes)::float8, sum(write_time) / 1000 FROM pg_stat_io WHERE object <> 'wal'";
/// Counts page writes before version 16, which has no timing for them.
const UNTIMED_WRITES: &str = "SELECT (buffers_checkpoint + buffers_clean + buffers_backend)::float8, NULL::float8 FROM pg_stat_bgwriter";

pub(crate) async fn read(admin: &Client) -> Result<ServerActivityStats, EngineError> {
    let row = ask(
        admin,
        DOING,
        TOTALS,
        &[&ADMIN_ROLE, &ADMIN_DATABASE, &crate::REPLICATION_ROLE],
    )
    .await?
    .remove(0);
    let (totals, is_timed, has_io): (Vec<f64>, bool, bool) = (row.get(0), row.get(1), row.get(2));
    let writes = ask(
        admin,
        DOING,
        if has_io { WRITES } else { UNTIMED_WRITES },
        &[],
    )
    .await?
    .remove(0);
    let time = |operations: Option<f64>, seconds: Option<f64>| {
        is_timed.then_some(DiskIoCounters {
            operations: operations?,
            seconds: seconds?,
        })
    };
    Ok(ServerActivityStats {
        connections: totals[0],
        active: totals[1],
        blocked: totals[2],
        disk_queue: totals[3],
        sessions: totals[4],
        deadlocks: Some(totals[5]),
        hits: totals[6],
        reads: totals[7],
        read_time: time(Some(totals[7]), Some(totals[8])),
        transaction_ids: Some(totals[9]),
        writes: writes.get(0),
        write_time: time(writes.get(0), writes.get(1)),

        page_bytes: totals[10],
        ..ServerActivityStats::default()
    })
}

pub(crate) async fn log_usage(admin: &Client) -> Result<TransactionLogUsage, EngineError> {
    let sql = format!("WITH slots AS (SELECT * FROM pg_replication_slots WHERE {USERS_SLOTS})
        SELECT (SELECT sum(size) FROM pg_ls_waldir())::float8, (lsn - '0/0')::float8,
            (SELECT greatest(max(lsn - restart_lsn), 0) FROM slots)::float8,
            (SELECT coalesce(sum(size), 0) FROM slots, pg_ls_dir('pg_replslot/' || slot_name, true, false) file,
                pg_stat_file(concat_ws('/', 'pg_replslot', slot_name, file), true))::float8
        FROM (SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END AS lsn) wal");
    let row = ask(admin, "measure the WAL", &sql, &[]).await?.remove(0);
    Ok(TransactionLogUsage {
        wal_bytes: row.get(0),
        wal_position: row.get(1),
        slot_lag_bytes: row.get(2),
        slot_bytes: row.get(3),
        binlog_bytes: None,
    })
}
