//! Status queries to a running server, each one statement with a typed result.

use std::time::Duration;

use quorate_engines::{EngineError, TimelineId, WalPosition};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row};

use crate::error_conversion::sql_error;

/// A server's recovery state and WAL positions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostgresRecoveryStatus {
    /// Whether the server is in recovery, as a standby or after a crash, and so accepts no writes.
    pub in_recovery: bool,
    /// The later of the timeline of the server's last checkpoint, and the timeline that it is streaming.
    pub timeline: TimelineId,
    /// The timeline in the server's control file, which `pg_rewind` reads when this server is its source.
    pub checkpoint_timeline: TimelineId,
    /// The server's own WAL flush LSN; `None` in recovery.
    pub flush: Option<WalPosition>,
    /// The WAL position received from the primary and flushed; `None` if nothing was received since the server's start.
    pub receive: Option<WalPosition>,
    /// The replay LSN; `None` if nothing was replayed since the server's start.
    pub replay: Option<WalPosition>,
    /// Whether the server is currently streaming WAL from another server.
    pub streaming: bool,
    /// The server's start time, in microseconds since the Unix epoch. It distinguishes one start from another.
    pub started_unix_us: i64,
}

impl PostgresRecoveryStatus {
    /// The highest WAL position that the server has flushed, received or replayed.
    #[must_use]
    pub fn position(&self) -> WalPosition {
        [self.flush, self.receive, self.replay]
            .into_iter()
            .flatten()
            .max()
            .unwrap_or_default()
    }
}

/// A follower, as its upstream sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PgStatReplicationRow {
    /// The follower's application name.
    pub application_name: String,
    /// The walsender's process id.
    pub pid: i32,
    /// The walsender's state: `startup`, `catchup`, `streaming`, `backup` or `stopping`.
    pub state: String,
    /// The follower's `sync_state` in `pg_stat_replication`: `async`, `potential`, `sync` or `quorum`.
    pub sync_state: String,
    /// The WAL position sent to the replica.
    pub sent: Option<WalPosition>,
    /// The WAL position that the replica has written.
    pub write: Option<WalPosition>,
    /// The WAL position that the replica has flushed to disk.
    pub flush: Option<WalPosition>,
    /// The WAL position that the replica has replayed.
    pub replay: Option<WalPosition>,
    /// The time since the replica's last reply.
    pub reply_age: Option<Duration>,
}

/// A replication slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicationSlotStatus {
    /// The slot's name.
    pub name: String,
    /// Whether the replication slot is physical, as opposed to logical.
    pub physical: bool,
    /// The PID of the walsender that uses the slot.
    pub active_pid: Option<i32>,
    /// The oldest WAL position that the slot retains.
    pub restart: Option<WalPosition>,
    /// `reserved`, `extended`, `unreserved` or `lost`: a lost slot can no longer be used for replication.
    pub wal_status: Option<String>,
}

/// Reads the server's recovery state and WAL positions.
///
/// # Errors
/// [`EngineError::Sql`], [`EngineError::Unexpected`].
pub async fn server_state(client: &Client) -> Result<PostgresRecoveryStatus, EngineError> {
    const QUERY: &str = "
        SELECT r.rec,
               c.timeline_id,
               CASE WHEN r.rec THEN NULL
                    ELSE ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int
               END,
               w.received_tli,
               CASE WHEN r.rec THEN NULL ELSE pg_current_wal_flush_lsn()::text END,
               pg_last_wal_receive_lsn()::text,
               CASE WHEN r.rec THEN pg_last_wal_replay_lsn()::text END,
               coalesce(w.status = 'streaming', false),
               (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8
          FROM (SELECT pg_is_in_recovery() AS rec) r
         CROSS JOIN pg_control_checkpoint() c
          LEFT JOIN pg_stat_wal_receiver w ON true";
    let row = ask(client, "query the server's log position", QUERY, &[]).await?;
    let row = row.first().ok_or_else(|| unexpected("no row"))?;
    let control: i32 = get(row, 1)?;
    let current: Option<i32> = get(row, 2)?;
    let received: Option<i32> = get(row, 3)?;
    let timeline = current.or(received).unwrap_or(control).max(control);
    Ok(PostgresRecoveryStatus {
        in_recovery: get(row, 0)?,
        timeline: timeline_id(timeline)?,
        checkpoint_timeline: timeline_id(control)?,
        flush: position(row, 4)?,
        receive: position(row, 5)?,
        replay: position(row, 6)?,
        streaming: get(row, 7)?,
        started_unix_us: get(row, 8)?,
    })
}

/// Bytes of log that a recovery of a primary would replay.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn log_since_checkpoint(client: &Client) -> Result<u64, EngineError> {
    const QUERY: &str =
        "SELECT (pg_current_wal_insert_lsn() - redo_lsn)::bigint FROM pg_control_checkpoint()";
    let rows = ask(client, "ask for the last checkpoint", QUERY, &[]).await?;
    Ok(get::<i64>(&rows[0], 0)?.unsigned_abs())
}

/// The followers of a server.
///
/// # Errors
/// [`EngineError::Sql`], [`EngineError::Unexpected`].
pub async fn replication_peers(client: &Client) -> Result<Vec<PgStatReplicationRow>, EngineError> {
    const QUERY: &str = "
        SELECT application_name, pid, state, sync_state, sent_lsn::text, write_lsn::text, flush_lsn::text,
               replay_lsn::text, extract(epoch FROM clock_timestamp() - reply_time)::float8
          FROM pg_stat_replication ORDER BY application_name, pid";
    let rows = ask(client, "ask for followers", QUERY, &[]).await?;
    rows.iter()
        .map(|row| {
            let age: Option<f64> = get(row, 8)?;
            Ok(PgStatReplicationRow {
                application_name: get(row, 0)?,
                pid: get(row, 1)?,
                state: get::<Option<String>>(row, 2)?.unwrap_or_default(),
                sync_state: get::<Option<String>>(row, 3)?.unwrap_or_default(),
                sent: position(row, 4)?,
                write: position(row, 5)?,
                flush: position(row, 6)?,
                replay: position(row, 7)?,
                reply_age: age.and_then(|s| Duration::try_from_secs_f64(s.max(0.0)).ok()),
            })
        })
        .collect()
}

/// The server's replication slots.
///
/// # Errors
/// [`EngineError::Sql`], [`EngineError::Unexpected`].
pub async fn slots(client: &Client) -> Result<Vec<ReplicationSlotStatus>, EngineError> {
    const QUERY: &str = "
        SELECT slot_name::text, slot_type = 'physical', active_pid, restart_lsn::text, wal_status
          FROM pg_replication_slots ORDER BY slot_name";
    let rows = ask(client, "ask for slots", QUERY, &[]).await?;
    rows.iter()
        .map(|row| {
            Ok(ReplicationSlotStatus {
                name: get(row, 0)?,
                physical: get(row, 1)?,
                active_pid: get(row, 2)?,
                restart: position(row, 3)?,
                wal_status: get(row, 4)?,
            })
        })
        .collect()
}

/// Bytes of log that a primary keeps for users' slots. Quorate's own slots do not count, since users cannot release them.
pub(crate) async fn bytes_held_by_users_slots(client: &Client) -> Result<u64, EngineError> {
    let sql = format!(
        "SELECT greatest(max(pg_current_wal_lsn() - restart_lsn), 0)::bigint FROM pg_replication_slots WHERE {USERS_SLOTS}"
    );
    let rows = ask(client, "measure the log that slots hold", &sql, &[]).await?;
    Ok(get::<i64>(&rows[0], 0)?.unsigned_abs())
}

/// Creates a physical slot that reserves WAL immediately. Does nothing if a usable one exists.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn create_slot(client: &Client, name: &str) -> Result<(), EngineError> {
    let there = slots(client).await?;
    match there.iter().find(|slot| slot.name == name) {
        Some(slot) if slot.wal_status.as_deref() != Some("lost") => return Ok(()),
        Some(_) => drop_slot(client, name).await?,
        None => {}
    }
    let doing = format!("create the slot {name}");
    ask(
        client,
        &doing,
        "SELECT pg_create_physical_replication_slot($1, true)",
        &[&name],
    )
    .await?;
    Ok(())
}

/// Drops a slot if it is there; ends the walsender that uses it first.
///
/// # Errors
/// [`EngineError::Sql`] also when a follower keeps reconnecting to the slot.
pub async fn drop_slot(client: &Client, name: &str) -> Result<(), EngineError> {
    const TRIES_MAX: u32 = 20;
    let doing = format!("drop the slot {name}");
    let mut tries = 0;
    loop {
        const END: &str = "SELECT pg_terminate_backend(active_pid, 1000) FROM pg_replication_slots
                            WHERE slot_name = $1 AND active_pid IS NOT NULL";
        ask(client, &doing, END, &[&name]).await?;
        const DROP: &str = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
                             WHERE slot_name = $1";
        match ask(client, &doing, DROP, &[&name]).await {
            Ok(_) => return Ok(()),
            Err(error) if tries == TRIES_MAX => return Err(error),
            Err(_) => tries += 1,
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Ends the streams to all followers but the synchronous standby.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn end_async_streams(client: &Client) -> Result<(), EngineError> {
    const QUERY: &str =
        "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE sync_state = 'async'";
    ask(client, "end the replicas' streams", QUERY, &[]).await?;
    Ok(())
}

/// Whether this backend waits for the synchronous standby; false when there is no such backend.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn waiting_for_sync(client: &Client, pid: i32) -> Result<bool, EngineError> {
    Ok(sync_waiters(client).await?.contains(&pid))
}

/// The backends that wait for the synchronous standby.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn sync_waiters(client: &Client) -> Result<Vec<i32>, EngineError> {
    const QUERY: &str =
        "SELECT pid FROM pg_stat_activity WHERE lower(wait_event) = 'syncrep' ORDER BY pid";
    let rows = ask(
        client,
        "query the backends that wait for the standby",
        QUERY,
        &[],
    )
    .await?;
    rows.iter().map(|row| get(row, 0)).collect()
}

/// Whether this backend is in the part of a commit that must not be cancelled; `None` when there is
/// no such backend.
pub(crate) async fn is_committing(client: &Client, pid: i32) -> Result<Option<bool>, EngineError> {
    // Match both spellings of the wait events: version 17 renamed them, as in `WalSync`.
    const QUERY: &str =
        "SELECT coalesce(lower(wait_event) IN ('syncrep', 'walsync', 'walwrite'), false)
                           FROM pg_stat_activity WHERE pid = $1";
    let rows = ask(client, "ask whether a backend commits", QUERY, &[&pid]).await?;
    rows.first().map(|row| get(row, 0)).transpose()
}

/// The names of settings whose configured value waits for a restart.
///
/// # Errors
/// [`EngineError::Sql`].
pub async fn pending_restart(client: &Client) -> Result<Vec<String>, EngineError> {
    const QUERY: &str = "SELECT name FROM pg_settings WHERE pending_restart ORDER BY name";
    let rows = ask(
        client,
        "ask for settings that wait for a restart",
        QUERY,
        &[],
    )
    .await?;
    rows.iter().map(|row| get(row, 0)).collect()
}

pub(crate) async fn ask(
    client: &Client,
    doing: &str,
    query: &str,
    values: &[&(dyn ToSql + Sync)],
) -> Result<Vec<Row>, EngineError> {
    // A query without parameters needs only one round trip, instead of three.
    let rows = match values {
        [] => client.query_typed(query, &[]).await,
        _ => client.query(query, values).await,
    };
    rows.map_err(sql_error(doing))
}

pub(crate) fn get<'a, T: tokio_postgres::types::FromSql<'a>>(
    row: &'a Row,
    at: usize,
) -> Result<T, EngineError> {
    row.try_get(at)
        .map_err(sql_error(format!("read column {at} of the answer")))
}

pub(crate) fn position(row: &Row, at: usize) -> Result<Option<WalPosition>, EngineError> {
    let text: Option<&str> = get(row, at)?;
    text.map(|text| text.parse().map_err(unexpected))
        .transpose()
}

fn timeline_id(raw: i32) -> Result<TimelineId, EngineError> {
    u32::try_from(raw)
        .map(TimelineId)
        .map_err(|_| unexpected(format!("timeline {raw}")))
}

pub(crate) fn unexpected(answer: impl Into<String>) -> EngineError {
    EngineError::Unexpected {
        doing: String::from("read the server's answer"),
        answer: answer.into(),
    }
}

/// The SQL condition that selects users' usable slots in `pg_replication_slots`, without Quorate's own.
pub(crate) const USERS_SLOTS: &str = "wal_status <> 'lost' AND slot_name !~ '^rds_failover_'
    AND (slot_type = 'logical' OR (NOT temporary AND slot_name !~ '^(quorate|replica)_'))";
