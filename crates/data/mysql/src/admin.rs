//! The administrator's connection to a server on this machine.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder, Row};
use quorate_engines::{EngineError, millis};
use tokio::sync::Mutex;

use crate::ADMIN_USER;
use crate::error_conversion::mysql_error;
use crate::flavour::Flavour;

/// Timeout for the administrator's statements and logins.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);
const PACKET_BYTES_MAX: usize = 16 << 20;
const IDLE_SECONDS_MAX: usize = 28_800;

/// Turns off query logging for the administrator's session, whose statements may contain password hashes.
pub(crate) fn quiet_session(flavour: Flavour) -> &'static str {
    match flavour {
        Flavour::Mariadb => "SET SESSION sql_log_off = 1, SESSION slow_query_log = 0",
        // MySQL's slow query log has no session switch.
        Flavour::Mysql => {
            "SET SESSION sql_log_off = 1, SESSION min_examined_row_limit = 4294967295"
        }
    }
}

/// A statement that keeps the parameter group's values from changing what a session's statements do.
pub(crate) fn plain_session(flavour: Flavour) -> String {
    let privileged = match flavour {
        Flavour::Mariadb => "",
        Flavour::Mysql => ", sql_require_primary_key = 0",
    };
    unlimited_session(flavour) + privileged
}

/// The part of [`plain_session`] that needs no privilege.
pub(crate) fn unlimited_session(flavour: Flavour) -> String {
    let own = match flavour {
        Flavour::Mariadb => {
            "max_statement_time = 0, idle_transaction_timeout = 0, max_session_mem_used = 9223372036854775807"
        }
        Flavour::Mysql => "max_execution_time = 0",
    };
    format!(
        "SET NAMES utf8mb4 COLLATE utf8mb4_general_ci, autocommit = 1, completion_type = 0, sql_safe_updates = 0, \
         sql_select_limit = {0}, max_join_size = {0}, {own}",
        u64::MAX
    )
}

/// Opens Quorate's administrator connections to a server, and caches one of them.
pub(crate) struct MysqlAdminConnector {
    options: Opts,
    kept: Mutex<Option<Conn>>,
    /// The number of connections opened so far, shared by all of the administrator's sessions.
    begun: Arc<AtomicU64>,
}

impl std::fmt::Debug for MysqlAdminConnector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MysqlAdminConnector")
    }
}

impl MysqlAdminConnector {
    pub(crate) fn new(
        flavour: Flavour,
        socket: &std::path::Path,
        password: &str,
    ) -> MysqlAdminConnector {
        let quiet = quiet_session(flavour);
        let socket = PathBuf::from(socket).to_string_lossy().into_owned();
        let options = OptsBuilder::default()
            .socket(Some(socket))
            .user(Some(ADMIN_USER))
            .pass(Some(password))
            .stmt_cache_size(0)
            .max_allowed_packet(Some(PACKET_BYTES_MAX))
            .wait_timeout(Some(IDLE_SECONDS_MAX))
            .setup(vec![format!("{}; {quiet}", plain_session(flavour))]);
        MysqlAdminConnector {
            options: options.into(),
            begun: Arc::default(),
            kept: Mutex::new(None),
        }
    }

    /// Creates a separate administrator session. Its locks are released when it is dropped.
    pub(crate) fn another(&self) -> MysqlAdminConnector {
        MysqlAdminConnector {
            options: self.options.clone(),
            begun: self.begun.clone(),
            kept: Mutex::new(None),
        }
    }

    async fn open(&self) -> Result<Conn, mysql_async::Error> {
        self.begun.fetch_add(1, Ordering::Relaxed);
        Conn::new(self.options.clone()).await
    }

    pub(crate) fn begun(&self) -> u64 {
        self.begun.load(Ordering::Relaxed)
    }

    /// An option file with which a tool logs in as the administrator.
    pub(crate) fn option_file(&self) -> String {
        let password = self.options.pass();
        let socket = self.options.socket();
        format!(
            "[client]\nuser={ADMIN_USER}\npassword={}\nsocket=\"{}\"\n",
            password.unwrap_or_default(),
            socket.unwrap_or_default()
        )
    }

    /// Opens a connection and caches it.
    pub(crate) async fn connect(&self) -> Result<(), mysql_async::Error> {
        let connection = self.open().await?;
        *self.kept.lock().await = Some(connection);
        Ok(())
    }

    /// The rows of one statement.
    ///
    /// # Errors
    /// [`EngineError::Mysql`]; [`EngineError::Timeout`], after which the outcome is unknown.
    pub(crate) async fn ask(&self, doing: &str, sql: &str) -> Result<Vec<Row>, EngineError> {
        self.ask_within(STATEMENT_TIMEOUT, doing, sql).await
    }

    /// Runs one statement as `ask` does, with a custom timeout.
    pub(crate) async fn ask_within(
        &self,
        within: Duration,
        doing: &str,
        sql: &str,
    ) -> Result<Vec<Row>, EngineError> {
        let mut kept = self.kept.lock().await;
        let asking = async {
            // Take the connection out of the cache, so that a timeout or a fatal error discards it.
            let mut connection = match kept.take() {
                Some(connection) => connection,
                None => self.open().await?,
            };
            let rows = connection.query(sql).await;
            if !matches!(&rows, Err(error) if error.is_fatal()) {
                *kept = Some(connection);
            }
            rows
        };
        match tokio::time::timeout(within, asking).await {
            Ok(rows) => rows.map_err(mysql_error(doing)),
            Err(_) => Err(EngineError::Timeout {
                doing: doing.to_owned(),
                waited_ms: millis(within),
            }),
        }
    }
}

impl MysqlAdminConnector {
    /// Runs statements on a connection of their own, which ends with them: what they set for their session goes with it.
    ///
    /// # Errors
    /// As `ask`: the statements before the failed one were executed.
    pub(crate) async fn ask_apart(
        &self,
        doing: &str,
        statements: &[&str],
    ) -> Result<(), EngineError> {
        let asking = async {
            let mut connection = self.open().await?;
            for sql in statements {
                connection.query_drop(*sql).await?;
            }
            connection.disconnect().await
        };
        match tokio::time::timeout(STATEMENT_TIMEOUT, asking).await {
            Ok(done) => done.map_err(mysql_error(doing)),
            Err(_) => Err(EngineError::Timeout {
                doing: doing.to_owned(),
                waited_ms: millis(STATEMENT_TIMEOUT),
            }),
        }
    }
}

/// Quotes an SQL identifier.
pub(crate) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes an SQL string literal. Backslashes are rejected, because their meaning depends on `sql_mode`.
pub(crate) fn literal(text: &str) -> Result<String, EngineError> {
    if text.contains('\\') || text.contains(char::is_control) {
        return Err(EngineError::Parameter {
            parameter: String::from("text"),
            why: String::from("it has a backslash or a control character in it"),
        });
    }
    Ok(format!("'{}'", text.replace('\'', "''")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_texts_stay_in_their_quotes() {
        assert_eq!(identifier("a`; DROP"), "`a``; DROP`");
        assert_eq!(literal("a'b").unwrap(), "'a''b'");
        assert!(literal("a\\'b").is_err());
    }
}
