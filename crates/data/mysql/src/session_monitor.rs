//! Users' sessions, from the process list. The Performance Schema would need a restart, and 200 MB.

use async_trait::async_trait;
use mysql_async::Row;
use quorate_engines::{EngineError, SessionAdminConnection, SessionWaitEvent, UserSession};

use crate::admin::MysqlAdminConnector;
use crate::running_server::of_clients;
use crate::semi_sync::USER_PREFIX;
use crate::table_checksums::column;
use crate::{Flavour, REPLICATION_USER};

const DOING: &str = "read the sessions";
/// Infers who blocks each lock wait. Without its Performance Schema, MySQL lists no lock waits. Every queue ends at a transaction
/// that has locks and does not wait, so the blocker is known if only one of those is as old as the wait.
const ONLY_HOLDERS: &str = "SELECT r.trx_mysql_thread_id, MIN(b.trx_mysql_thread_id) FROM information_schema.innodb_trx r
    JOIN information_schema.innodb_trx b ON b.trx_wait_started IS NULL AND b.trx_rows_locked > 0 AND b.trx_started <= r.trx_wait_started
    GROUP BY 1 HAVING COUNT(*) = 1";
const COMMIT: &str = "IO:Commit";

pub(crate) struct MysqlSessionMonitor {
    pub(crate) connection: MysqlAdminConnector,
    pub(crate) flavour: Flavour,
}

fn of_users() -> String {
    format!(
        "{} AND user NOT IN ('{REPLICATION_USER}', 'unauthenticated user') AND user NOT LIKE '{USER_PREFIX}%'",
        of_clients()
    )
}

fn wait(command: &str, state: &str, transaction: &str) -> SessionWaitEvent {
    let state = state.to_ascii_lowercase();
    let other = |name: &str| SessionWaitEvent::Other(name.to_owned());
    match state.as_str() {
        _ if command == "Sleep" => SessionWaitEvent::Idle,
        _ if transaction == "LOCK WAIT" => other("Lock:row"),
        _ if state.contains("semi-sync") => SessionWaitEvent::Standby,
        "waiting for backup lock" => SessionWaitEvent::Backup,
        "commit" | "waiting for handler commit" => SessionWaitEvent::LogSync(COMMIT.to_owned()),
        "user sleep" => other("Timeout:Sleep"),
        "user lock" => other("Lock:user"),
        "writing to net" | "sending to client" => other("Client:ClientWrite"),
        _ => match state.strip_prefix("waiting for ") {
            Some(what) => SessionWaitEvent::Other(
                what.strip_suffix(" lock")
                    .map_or_else(|| format!("IPC:{what}"), |lock| format!("Lock:{lock}")),
            ),
            None => SessionWaitEvent::Cpu,
        },
    }
}

fn number(row: &Row, at: usize) -> u64 {
    column(row, at).parse().unwrap_or(0)
}

#[async_trait]
impl SessionAdminConnection for MysqlSessionMonitor {
    async fn sessions(&self, with_blockers: bool) -> Result<Vec<UserSession>, EngineError> {
        let sql = format!(
            "SELECT id, user, host, db, LEFT(info, 4096), command, state, trx_state, time
            FROM information_schema.processlist LEFT JOIN information_schema.innodb_trx ON trx_mysql_thread_id = id
            WHERE {} AND (command <> 'Sleep' OR trx_state IS NOT NULL)",
of_users());
        let rows = self.connection.ask(DOING, &sql).await?;
        let mut sessions = Vec::from_iter(rows.iter().map(|row| {
            let host = column(row, 2);
            UserSession {
                id: number(row, 0),
                kind: String::from("foreground"),
                user: column(row, 1),
                host: host
                    .rsplit_once(':')
                    .map_or(&*host, |(host, _)| host)
                    .to_owned(),
                database: column(row, 3),
                statement: column(row, 4),
                wait: wait(&column(row, 5), &column(row, 6), &column(row, 7)),
                age_s: number(row, 8) as f64,
                ..UserSession::default()
            }
        }));
        // In a group commit, only the leading session shows that it waits for the standby. So report all sessions that wait for the
        // log sync as waiting for the standby too.
        if sessions
            .iter()
            .any(|it| it.wait == SessionWaitEvent::Standby)
        {
            sessions
                .iter_mut()
                .filter(|it| matches!(it.wait, SessionWaitEvent::LogSync(_)))
                .for_each(|it| it.wait = SessionWaitEvent::Standby);
        }
        if with_blockers {
            let (waits, key) = match self.flavour {
                Flavour::Mariadb => ("information_schema.innodb_lock_waits", "trx_id"),
                Flavour::Mysql => (
                    "performance_schema.data_lock_waits",
                    "engine_transaction_id",
                ),
            };
            let sql = format!(
                "SELECT DISTINCT r.trx_mysql_thread_id, b.trx_mysql_thread_id FROM {waits}
                JOIN information_schema.innodb_trx r ON r.trx_id = requesting_{key} JOIN information_schema.innodb_trx b ON b.trx_id = blocking_{key} LIMIT 100000"
);
            let mut pairs = self.connection.ask(DOING, &sql).await?;
            if pairs.is_empty() {
                pairs = self.connection.ask(DOING, ONLY_HOLDERS).await?;
            }
            for row in pairs {
                let waiter = number(&row, 0);
                if let Some(session) = sessions.iter_mut().find(|it| it.id == waiter) {
                    session.blocked_by.push(number(&row, 1));
                }
            }
        }
        Ok(sessions)
    }

    async fn end(&self, id: u64) -> Result<bool, EngineError> {
        let sql = format!(
            "SELECT id FROM information_schema.processlist WHERE {} AND id = {id}",
            of_users()
        );
        let exists = !self.connection.ask(DOING, &sql).await?.is_empty();
        if exists {
            self.connection
                .ask("end a session", &format!("KILL {id}"))
                .await?;
        }
        Ok(exists)
    }
}
