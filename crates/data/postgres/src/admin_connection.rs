//! The administrator's connection to a server on this machine.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_engines::EngineError;
use tokio::sync::Mutex;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, NoTls};

use crate::error_conversion::sql_error;
use crate::{ADMIN_DATABASE, ADMIN_ROLE};

/// The longest that one statement of the administrator runs.
const STATEMENT_TIMEOUT_MS: u32 = 10_000;
/// The longest that the server may take to let the administrator in.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The database to connect to until the administrator's own has been created.
const FIRST_DATABASE: &str = "postgres";
/// Turns off whatever records a statement's text: the administrator's may contain password verifiers. `pgaudit` redacts those.
const QUIET: &str = "-c log_statement=none -c log_min_error_statement=panic \
    -c log_min_duration_statement=-1 -c log_min_duration_sample=-1 -c log_transaction_sample_rate=0 \
    -c debug_print_parse=off -c debug_print_rewritten=off -c debug_print_plan=off \
    -c pg_stat_statements.track_utility=off";

/// Opens Quorate's administrator connections to a server, and caches one of them.
#[derive(Debug)]
pub(crate) struct PostgresAdminConnector {
    socket: PathBuf,
    port: u16,
    kept: Mutex<Option<Arc<Client>>>,
}

/// Whether the commits of a connection wait for the synchronous standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommitWaitMode {
    /// The connection's commits return after the local WAL flush, so the administrator never hangs on a dead synchronous standby.
    Local,
    /// Commits wait for the synchronous standby, whatever the parameters say.
    Synchronous,
}

impl PostgresAdminConnector {
    pub(crate) fn new(socket: PathBuf, port: u16) -> PostgresAdminConnector {
        PostgresAdminConnector {
            socket,
            port,
            kept: Mutex::new(None),
        }
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// The cached connection, reopened if it is broken.
    pub(crate) async fn cached_connection(&self) -> Result<Arc<Client>, EngineError> {
        let mut kept = self.kept.lock().await;
        if let Some(client) = kept.as_ref().filter(|client| !client.is_closed()) {
            return Ok(Arc::clone(client));
        }
        let failed = sql_error("connect as the administrator");
        let client = match self.connect(ADMIN_DATABASE, CommitWaitMode::Local).await {
            // Do not cache this fallback connection: later callers need the tables in the administrator's database.
            Err(error) if error.code() == Some(&SqlState::INVALID_CATALOG_NAME) => {
                let first = self.connect(FIRST_DATABASE, CommitWaitMode::Local).await;
                return first.map(Arc::new).map_err(failed);
            }
            client => Arc::new(client.map_err(failed)?),
        };
        *kept = Some(Arc::clone(&client));
        Ok(client)
    }

    /// Opens a new connection to the administrator's database, or to `postgres` if that does not exist yet.
    pub(crate) async fn connect_somewhere(
        &self,
        commits: CommitWaitMode,
    ) -> Result<Client, tokio_postgres::Error> {
        match self.connect(ADMIN_DATABASE, commits).await {
            Err(error) if error.code() == Some(&SqlState::INVALID_CATALOG_NAME) => {
                self.connect(FIRST_DATABASE, commits).await
            }
            other => other,
        }
    }

    /// Opens a new, uncached connection to one database.
    pub(crate) async fn connect(
        &self,
        database: &str,
        commits: CommitWaitMode,
    ) -> Result<Client, tokio_postgres::Error> {
        let commits = match commits {
            CommitWaitMode::Local => "local",
            CommitWaitMode::Synchronous => "on",
        };
        // Fix `search_path` and others, which users' databases may override.
        let options = format!(
            "-c statement_timeout={STATEMENT_TIMEOUT_MS} -c synchronous_commit={commits} {QUIET} \
             -c default_transaction_read_only=off -c lock_timeout=5000 -c search_path=pg_catalog \
             -c default_transaction_isolation=read\\ committed -c exit_on_error=off -c idle_session_timeout=0 \
             -c standard_conforming_strings=on -c role=none"
        );
        let mut config = Config::new();
        config
            .host_path(&self.socket)
            .port(self.port)
            .user(ADMIN_ROLE)
            .dbname(database)
            .application_name("quorate")
            .connect_timeout(CONNECT_TIMEOUT)
            .options(options);
        let (client, connection) = config.connect(NoTls).await?;
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "an administrator's connection ended");
            }
        });
        Ok(client)
    }
}
