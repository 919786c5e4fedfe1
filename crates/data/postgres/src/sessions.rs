//! Users' sessions, from `pg_stat_activity`.

use async_trait::async_trait;
use quorate_engines::{EngineError, SessionAdminConnection, SessionWaitEvent, UserSession};
use tokio_postgres::{Client, Row, Statement};

use crate::admin_connection::CommitWaitMode;
use crate::error_conversion::sql_error;
use crate::{ADMIN_DATABASE, ADMIN_ROLE, REPLICATION_ROLE, RunningPostgres};

const DOING: &str = "read the sessions";

pub(crate) struct PostgresSessionMonitor {
    client: Client,
    listing: Statement,
}

fn of_users() -> String {
    format!("usename NOT IN ('{ADMIN_ROLE}', '{REPLICATION_ROLE}') AND backend_type <> 'walsender'")
}

impl PostgresSessionMonitor {
    pub(crate) async fn open(
        server: &RunningPostgres,
    ) -> Result<PostgresSessionMonitor, EngineError> {
        let client = server
            .admin
            .connect(ADMIN_DATABASE, CommitWaitMode::Local)
            .await
            .map_err(sql_error(DOING))?;
        // When looking for blockers, include idle sessions that hold a contended advisory lock.
        let sql = format!(
            "SELECT pid, usename::text, host(client_addr), datname::text, application_name, query, state, wait_event_type || ':' || wait_event,
                extract(epoch FROM clock_timestamp() - state_change)::float8, CASE WHEN $1 AND wait_event_type = 'Lock' THEN pg_blocking_pids(pid) END, backend_type
            FROM pg_stat_activity WHERE ({} OR backend_type = 'autovacuum worker') AND (state NOT IN ('idle', 'disabled') OR $1 AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND objid IN (SELECT objid FROM pg_locks WHERE NOT granted)))",
of_users());
        client
            .batch_execute("SET plan_cache_mode = force_generic_plan; SET jit = off")
            .await
            .map_err(sql_error(DOING))?;
        Ok(PostgresSessionMonitor {
            listing: client.prepare(&sql).await.map_err(sql_error(DOING))?,
            client,
        })
    }
}

fn session(row: &Row) -> UserSession {
    // Statements of a database with another encoding may not be UTF-8.
    let text = |at| {
        row.try_get::<_, Option<String>>(at)
            .unwrap_or_else(|_| Some(String::from("(not UTF-8)")))
            .unwrap_or_default()
    };
    let event = text(7);
    let wait = match event.to_ascii_lowercase().as_str() {
        _ if text(6).starts_with("idle") => SessionWaitEvent::Idle,
        "" => SessionWaitEvent::Cpu,
        "ipc:syncrep" => SessionWaitEvent::Standby,
        "ipc:backupwaitwalarchive" => SessionWaitEvent::Backup,
        "io:walsync" | "io:walwrite" | "lwlock:walwrite" => SessionWaitEvent::LogSync(event),
        _ => SessionWaitEvent::Other(event),
    };
    let id = |pid: i32| u64::from(pid.unsigned_abs());
    UserSession {
        id: id(row.get(0)),
        user: text(1),
        host: text(2),
        database: text(3),
        application: text(4),
        kind: text(10),
        statement: text(5),
        wait,
        age_s: row.get::<_, Option<f64>>(8).unwrap_or(0.0),
        blocked_by: row
            .get::<_, Option<Vec<i32>>>(9)
            .into_iter()
            .flatten()
            .map(id)
            .collect(),
    }
}

#[async_trait]
impl SessionAdminConnection for PostgresSessionMonitor {
    async fn sessions(&self, with_blockers: bool) -> Result<Vec<UserSession>, EngineError> {
        Ok(self
            .client
            .query(&self.listing, &[&with_blockers])
            .await
            .map_err(sql_error(DOING))?
            .iter()
            .map(session)
            .collect())
    }

    async fn end(&self, id: u64) -> Result<bool, EngineError> {
        let sql = format!(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE {} AND pid = {id}",
            of_users()
        );
        Ok(self
            .client
            .query(&sql, &[])
            .await
            .map_err(sql_error("end a session"))?
            .iter()
            .any(|row| row.get(0)))
    }
}
