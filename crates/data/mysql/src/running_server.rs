//! Monitors, queries and reconfigures a running MySQL or MariaDB server.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use mysql_async::Row;
use quorate_base::Backoff;
use quorate_engines::{
    EngineError, EngineExitKind, EngineOsAccount, EngineProcess, durable_files, millis,
};
use tokio::sync::Mutex;

use crate::admin::{MysqlAdminConnector, literal};
use crate::binlog_retention::BinlogRetentionStartTimes;
use crate::binlog_statement_scan::BinlogScanPosition;
use crate::config::{EVENT_SCHEDULER, MysqlConfig, MysqlRole};
use crate::error_conversion::mysql_error;
use crate::event_scheduler_tracking::ScheduledEventStatuses;
use crate::external_source::ExternalReplicationAttempt;
use crate::flavour::Flavour;
use crate::install::{MysqlInstall, MysqlVersion};
use crate::internal_account_repair::{AdminAccount, InternalAccountLossDetector};
use crate::live_parameter_apply::ParameterStatus;
use crate::myisam_aria_repair::repair_tables;
use crate::nondeterministic_statements::DIFFERS;
use crate::parameter_translation::READ_ONLY;
use crate::paths::MysqlPaths;
use crate::replica_only_parameters::ReplicaWriteAndFilterState;
use crate::scheduled_events::restore_event_status;
use crate::semi_sync::{NO_SUCH_THREAD, waits};
use crate::server_extensions::AddedServerExtensions;
use crate::{ADMIN_USER, memory_tables, table_name_case};

const READY_POLL_BACKOFF: Backoff = Backoff::from_millis(5, 50);

/// How long a stopping server may take to finish its commits and disconnect its replicas.
const QUIET_MAX: Duration = Duration::from_secs(1);

/// A started MySQL or MariaDB server. Dropping it kills the server's processes.
#[derive(Debug)]
pub struct RunningMysql {
    process: EngineProcess,
    install: MysqlInstall,
    paths: MysqlPaths,
    account: EngineOsAccount,
    pub(crate) config: Mutex<MysqlConfig>,
    pub(crate) additions: AddedServerExtensions,
    pub(crate) outcome: Mutex<ParameterStatus>,
    /// None unless the server is a read replica.
    pub(crate) replica: Mutex<Option<ReplicaWriteAndFilterState>>,
    started: BinlogRetentionStartTimes,
    /// Whether the server started as a replica with MEMORY tables, and so lacks some of their rows.
    lacks_memory_rows: bool,
    admin: MysqlAdminConnector,
    /// Whether the server has errant transactions, which its intended source lacks.
    stray: AtomicBool,
    /// A separate connection for binlog queries: they wait while commits wait for a standby, and nothing else may wait with them.
    log_admin: MysqlAdminConnector,
    account_watch: InternalAccountLossDetector,
    /// How far the binlog has been scanned for non-deterministic statements.
    scanned_through: Mutex<Option<BinlogScanPosition>>,
    /// The latest attempt to replicate from an external source.
    applying: Mutex<Option<ExternalReplicationAttempt>>,
}

/// The SQL condition that selects users' connections.
pub(crate) fn of_clients() -> String {
    format!(
        "user NOT IN ('{ADMIN_USER}', 'system user', 'event_scheduler') AND command NOT LIKE 'Binlog Dump%'"
    )
}

impl RunningMysql {
    /// The server's process.
    #[must_use]
    pub fn process(&self) -> &EngineProcess {
        &self.process
    }

    pub(crate) fn adopt(
        process: EngineProcess,
        install: MysqlInstall,
        paths: MysqlPaths,
        account: EngineOsAccount,
        (config, outcome, additions, started): (
            MysqlConfig,
            ParameterStatus,
            AddedServerExtensions,
            BinlogRetentionStartTimes,
        ),
        lacks_memory_rows: bool,
        (admin, admin_password): (AdminAccount, &str),
    ) -> RunningMysql {
        let flavour = install.flavour;
        let first = MysqlAdminConnector::new(flavour, &paths.socket(), admin_password);
        let connection = || first.another();
        RunningMysql {
            admin: connection(),
            log_admin: connection(),
            account_watch: InternalAccountLossDetector::new(admin, connection()),
            outcome: Mutex::new(outcome),
            config: Mutex::new(config),
            replica: Mutex::new(None),
            additions,
            started,
            scanned_through: Mutex::new(None),
            lacks_memory_rows,
            process,
            install,
            paths,
            account,
            stray: AtomicBool::new(false),
            applying: Mutex::new(None),
        }
    }

    /// Opens a separate administrator session, for statements that are slow or hold locks.
    pub(crate) fn session(&self) -> MysqlAdminConnector {
        self.admin.another()
    }

    /// Writes an option file with which a tool logs in as the administrator.
    pub(crate) fn write_account(&self, file: &Path) -> Result<(), EngineError> {
        self.account.write_private(file, &self.admin.option_file())
    }

    pub(crate) fn account(&self) -> &EngineOsAccount {
        &self.account
    }

    pub(crate) fn scanned_through(&self) -> &Mutex<Option<BinlogScanPosition>> {
        &self.scanned_through
    }

    pub(crate) fn account_watch(&self) -> &InternalAccountLossDetector {
        &self.account_watch
    }

    pub(crate) fn started(&self) -> BinlogRetentionStartTimes {
        self.started
    }

    pub(crate) fn applying(&self) -> &Mutex<Option<ExternalReplicationAttempt>> {
        &self.applying
    }

    pub(crate) fn note_stray(&self, stray: bool) {
        self.stray.store(stray, Ordering::Relaxed);
    }

    pub(crate) fn is_stray(&self) -> bool {
        self.stray.load(Ordering::Relaxed)
    }

    /// Whether the server is MySQL or MariaDB.
    pub(crate) fn flavour(&self) -> Flavour {
        self.install.flavour
    }

    pub(crate) fn version(&self) -> MysqlVersion {
        self.install.version
    }

    /// Stops the server gracefully and waits for its end.
    ///
    /// # Errors
    /// As [`EngineProcess::stop`].
    pub async fn stop(&self, within: Duration) -> Result<EngineExitKind, EngineError> {
        match tokio::time::timeout(QUIET_MAX, self.drain_for_shutdown()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::debug!(%error, "a server stops in the middle of its work"),
            Err(_) => tracing::debug!("a server does not answer the request to stop"),
        }
        self.process.stop(within).await
    }

    /// Drains the commits and connections that would delay a shutdown.
    async fn drain_for_shutdown(&self) -> Result<(), EngineError> {
        const DOING: &str = "prepare a stop";
        let has_standby = waits(self).await?;
        if has_standby {
            // Wait for pending commits by setting `read_only`. A stopping server no longer receives its standby's
            // acknowledgements, and would wait for them forever.
            self.run(DOING, "SET GLOBAL read_only = 1").await?;
        }
        // A MySQL server with connected replicas waits up to eight seconds for idle clients at shutdown, so disconnect the replicas
        // first. They later resume from their binlog positions.
        match self.flavour() {
            Flavour::Mariadb => Ok(()),
            Flavour::Mysql if has_standby => self.run(DOING, "SET GLOBAL offline_mode = ON").await,
            Flavour::Mysql => {
                self.end_connections(DOING, "command LIKE 'Binlog Dump%'")
                    .await
            }
        }
    }

    /// The paths of the server's files.
    #[must_use]
    pub fn paths(&self) -> &MysqlPaths {
        &self.paths
    }

    /// The configuration that the server was last given.
    pub async fn config(&self) -> MysqlConfig {
        self.config.lock().await.clone()
    }

    /// Waits until the server has recovered and lets the administrator in. A follower has repaired its tables then.
    ///
    /// # Errors
    /// [`EngineError::ExitedEarly`], [`EngineError::NoSpace`], [`EngineError::PortInUse`] when it ended;
    /// [`EngineError::NotReady`] after `within` (it still runs then); [`EngineError::Mysql`] when it refuses the
    /// administrator.
    pub async fn wait_ready(&self, within: Duration) -> Result<(), EngineError> {
        let since = Instant::now();
        let mut backoff = READY_POLL_BACKOFF;
        loop {
            if let Some(kind) = self.process.exit() {
                let error = self.process.explain_end(&kind);
                if let Some(value) = table_name_case::named_by(&error) {
                    table_name_case::record_table_case(&self.paths.data(), Some(value))?;
                }
                return Err(error);
            }
            let left = within.saturating_sub(since.elapsed());
            match tokio::time::timeout(left, self.admin.connect()).await {
                Ok(Ok(())) => {
                    let config = self.config().await;
                    self.take_all(&config).await?;
                    if config.role.follows() {
                        memory_tables::forget_dropped(self).await?;
                        repair_tables(self).await?;
                    }
                    // Drop the role that bypasses `read_only`, which a former primary or its snapshot may still have. A failure
                    // must not block the start.
                    if config.aurora.is_none()
                        && let Err(error) = self.drop_free_storage_role().await
                    {
                        tracing::warn!(%error, "the master user may keep a role that ignores `read_only`");
                    }
                    return Ok(());
                }
                Ok(Err(error @ mysql_async::Error::Server(_))) => {
                    return Err(mysql_error("connect as the administrator")(error));
                }
                // The server is not listening yet, or closed the connection while exiting.
                Ok(Err(_)) => {}
                Err(_) => {
                    return Err(EngineError::NotReady {
                        waited_ms: millis(since.elapsed()),
                        phase: String::from("it does not answer yet"),
                        log_tail: self.process.read_log_tail(),
                    });
                }
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    pub(crate) fn install(&self) -> &MysqlInstall {
        &self.install
    }

    /// Makes a server writable after its replication has been stopped.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`], [`EngineError::Parameter`].
    pub async fn make_writable(&self) -> Result<(), EngineError> {
        let mut held = self.config.lock().await;
        let doing = "take writes";
        self.end_clients(doing).await?;
        let answers = self.flavour().word("rpl_semi_sync_slave_enabled");
        self.run(doing, &format!("SET GLOBAL {answers} = 0"))
            .await?;
        // Remove the marker file that says the data has diverged from its source: a primary's data is authoritative.
        durable_files::remove(&self.paths.data().join(DIFFERS)).map_err(EngineError::io(doing))?;
        if self.lacks_memory_rows {
            memory_tables::empty_all(self).await?;
        }
        if let MysqlRole::Writer { replicates, .. } = &mut held.role {
            *replicates = false;
        }
        self.set_limit("follows", false).await?;
        if held.aurora.is_some() && self.additions.plugins.is_some() {
            self.run(doing, "SET GLOBAL aurora_reads = 0").await?;
        }
        self.outcome.lock().await.is_full = false;
        self.take(&held, READ_ONLY).await?;
        restore_event_status(self, &ScheduledEventStatuses::default()).await?;
        self.take(&held, EVENT_SCHEDULER).await
    }

    /// Makes the server read-only again, undoing `make_writable`. It must restart before it replicates, or it would not log what it
    /// applies.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn demote(&self) -> Result<(), EngineError> {
        let mut held = self.config.lock().await;
        let doing = "stop taking writes";
        self.applying().lock().await.take();
        self.run(doing, "SET GLOBAL event_scheduler = OFF").await?;
        // Disconnect clients first: their locks would block `read_only`, which waits for all commits to end.
        self.end_clients(doing).await?;
        self.ask_apart(doing, &[crate::read_only::WAIT, "SET GLOBAL read_only = 1"])
            .await?;
        if let MysqlRole::Writer { replicates, .. } = &mut held.role {
            *replicates = true;
        }
        self.set_limit("follows", true).await
    }

    /// Lets users pause this follower with `mysql.rds_stop_replication`.
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Timeout`].
    pub async fn allow_pausing(&self) -> Result<(), EngineError> {
        self.set_limit("may_pause", true).await
    }

    /// Sets a variable of the plugin `rds_limits`.
    async fn set_limit(&self, name: &str, value: bool) -> Result<(), EngineError> {
        if !self
            .additions
            .plugins
            .as_ref()
            .is_some_and(|plugins| plugins.limits)
        {
            return Ok(());
        }
        self.run(
            "set the users' limits",
            &format!("SET GLOBAL rds_limits_{name} = {value}"),
        )
        .await
    }

    /// Disconnects all clients, as a promotion does at AWS. A session may still have the binlog disabled from the server's time
    /// as a replica.
    pub(crate) async fn end_clients(&self, doing: &str) -> Result<(), EngineError> {
        self.end_connections(doing, &of_clients()).await
    }

    /// Whether a user is connected.
    ///
    /// # Errors
    /// [`EngineError::Mysql`].
    pub async fn has_clients(&self) -> Result<bool, EngineError> {
        let found = format!(
            "SELECT 1 FROM information_schema.processlist WHERE {} LIMIT 1",
            of_clients()
        );
        Ok(!self.ask("look for clients", &found).await?.is_empty())
    }

    /// Kills the server's connections whose `processlist` rows match the SQL `condition`.
    pub(crate) async fn end_connections(
        &self,
        doing: &str,
        condition: &str,
    ) -> Result<(), EngineError> {
        let found = format!(
            "SELECT CAST(id AS CHAR) FROM information_schema.processlist WHERE {condition}"
        );
        for row in self.ask(doing, &found).await? {
            let (id,): (String,) = mysql_async::from_row(row);
            match self.run(doing, &format!("KILL {id}")).await {
                // The connection has already closed.
                Err(error) if error.mysql_code() == Some(NO_SUCH_THREAD) => {}
                killed => killed?,
            }
        }
        Ok(())
    }

    /// Passes the server its Aurora cluster's list of instances; see [`crate::AuroraDriverInfo::members`].
    ///
    /// # Errors
    /// [`EngineError::Mysql`], [`EngineError::Parameter`].
    pub async fn set_members(&self, members: &str) -> Result<(), EngineError> {
        let mut held = self.config.lock().await;
        let reported = held
            .aurora
            .as_mut()
            .filter(|reported| reported.members != members);
        let plugins = self.additions.plugins.as_ref();
        let Some(reported) = reported.filter(|_| plugins.is_some_and(|p| p.aurora)) else {
            return Ok(());
        };
        let sql = format!("SET GLOBAL aurora_members = {}", literal(members)?);
        self.run("publish the list of members", &sql).await?;
        members.clone_into(&mut reported.members);
        Ok(())
    }

    /// Runs one statement as the administrator, and returns its rows.
    pub(crate) async fn ask(&self, doing: &str, sql: &str) -> Result<Vec<Row>, EngineError> {
        self.admin.ask(doing, sql).await
    }

    /// As `ask`, with a custom timeout.
    pub(crate) async fn ask_within(
        &self,
        within: Duration,
        doing: &str,
        sql: &str,
    ) -> Result<Vec<Row>, EngineError> {
        self.admin.ask_within(within, doing, sql).await
    }

    /// As `ask`, on the administrator's separate connection for binlog queries.
    pub(crate) async fn ask_log(&self, doing: &str, sql: &str) -> Result<Vec<Row>, EngineError> {
        self.log_admin.ask(doing, sql).await
    }

    /// Runs statements as the administrator, in a separate session.
    pub(crate) async fn ask_apart(
        &self,
        doing: &str,
        statements: &[&str],
    ) -> Result<(), EngineError> {
        self.admin.ask_apart(doing, statements).await
    }

    /// Runs one statement as the administrator.
    pub(crate) async fn run(&self, doing: &str, sql: &str) -> Result<(), EngineError> {
        self.ask(doing, sql).await.map(drop)
    }
}
