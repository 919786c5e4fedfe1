//! A server that has been started.
//!
//! Invariants
//! - No process of the server outlives [`RunningPostgres`].
//! - The configuration changes under one lock, so that files and memory never disagree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_engines::guard::Signal;
use quorate_engines::{
    EngineError, EngineExitKind, EngineOsAccount, EngineProcess, MemberPaths, StopMode, millis,
};
use tokio::sync::{Mutex, MutexGuard};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use crate::admin_connection::{CommitWaitMode, PostgresAdminConnector};
use crate::bundled_preload_libraries::PreloadModulePaths;
use crate::config::PostgresConfig;
use crate::error_conversion::sql_error;
use crate::status_queries::{ask, get, pending_restart};

/// Bounds of the backoff between readiness polls.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(50);

/// A started server.
#[derive(Debug)]
pub struct RunningPostgres {
    process: EngineProcess,
    paths: MemberPaths,
    pub(crate) account: EngineOsAccount,
    pub(crate) config: Mutex<PostgresConfig>,
    modules: PreloadModulePaths,
    pub(crate) admin: PostgresAdminConnector,
    /// The settings that the last reload rejected, with the reasons.
    pub(crate) refused: Mutex<BTreeMap<String, String>>,
    /// The configuration's load time, and the settings that were pending a restart as of that load.
    pending: Mutex<(String, Vec<String>)>,
    /// When a follower was last seen to have applied all that it knew of.
    pub(crate) caught_up_at: Mutex<Option<Instant>>,
    /// The materialized views' versions by database and name, as a blue/green switchover last saw them.
    pub(crate) view_versions: Mutex<BTreeMap<(String, String), String>>,
    /// The result of the last check of its files' lengths.
    pub removals: Mutex<crate::KnownDroppedFiles>,
}

/// A newly started server's process, with the paths and settings that it was started with.
pub(crate) struct NewlyStartedPostgres {
    pub(crate) process: EngineProcess,
    pub(crate) paths: MemberPaths,
    pub(crate) account: EngineOsAccount,
    pub(crate) config: PostgresConfig,
    pub(crate) modules: PreloadModulePaths,
}

impl RunningPostgres {
    /// The features that users lose, one for each of Quorate's preloaded libraries that the server lacks.
    pub(crate) fn missing_features(&self) -> impl Iterator<Item = &'static str> {
        self.modules.missing_features()
    }

    /// The server's process.
    #[must_use]
    pub fn process(&self) -> &EngineProcess {
        &self.process
    }

    /// Wraps a newly started server process in a handle.
    pub(crate) fn adopt(launched: NewlyStartedPostgres) -> RunningPostgres {
        let NewlyStartedPostgres {
            process,
            paths,
            account,
            config,
            modules,
        } = launched;
        let admin = PostgresAdminConnector::new(paths.socket().to_path_buf(), config.listen.port());
        RunningPostgres {
            process,
            paths,
            account,
            config: Mutex::new(config),
            modules,
            admin,
            refused: Mutex::default(),
            pending: Mutex::default(),
            caught_up_at: Mutex::default(),
            view_versions: Mutex::default(),
            removals: Mutex::default(),
        }
    }

    /// The paths of the server's files.
    #[must_use]
    pub fn paths(&self) -> &MemberPaths {
        &self.paths
    }

    /// The configuration that was last written.
    pub async fn config(&self) -> PostgresConfig {
        self.config.lock().await.clone()
    }

    /// Whether the server has the module that keeps cancels from ending a commit's wait for the
    /// standby.
    #[must_use]
    pub fn guards_commits(&self) -> bool {
        self.modules.commit_guard.is_some()
    }

    /// Waits until the server accepts connections.
    ///
    /// # Errors
    /// [`EngineError::ExitedEarly`], [`EngineError::NoSpace`], [`EngineError::PortInUse`] when it
    /// ended; [`EngineError::NotReady`] after `within` (it still runs then); [`EngineError::Sql`]
    /// when it refuses the administrator.
    pub async fn wait_ready(&self, within: Duration) -> Result<(), EngineError> {
        let since = Instant::now();
        let mut pause = POLL_PAUSE_MIN;
        let mut phase = String::from("it does not listen yet");
        loop {
            if let Some(kind) = self.process.exit() {
                return Err(self.process.explain_end(&kind));
            }
            let left = within.saturating_sub(since.elapsed());
            match tokio::time::timeout(left, self.admin.connect_somewhere(CommitWaitMode::Local))
                .await
            {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(error)) => match error.as_db_error() {
                    Some(db) if *db.code() == SqlState::CANNOT_CONNECT_NOW => {
                        phase = db.detail().unwrap_or(db.message()).to_owned();
                    }
                    Some(_) => return Err(sql_error("connect as the administrator")(error)),
                    None => {}
                },
                Err(_) => {
                    return Err(EngineError::NotReady {
                        waited_ms: millis(since.elapsed()),
                        phase,
                        log_tail: self.process.read_log_tail(),
                    });
                }
            }
            tokio::time::sleep(pause).await;
            pause = (since.elapsed() / 10).clamp(POLL_PAUSE_MIN, POLL_PAUSE_MAX);
        }
    }

    /// The administrator's connection: kept, and made anew when broken. Its statements are bounded
    /// in time, and its commits do not wait for a standby.
    ///
    /// # Errors
    /// [`EngineError::Sql`] when the server does not let it in.
    pub async fn admin(&self) -> Result<Arc<Client>, EngineError> {
        self.admin.cached_connection().await
    }

    /// Stops the server and waits for its end.
    ///
    /// # Errors
    /// [`EngineError::Timeout`] when it has not ended `within`: kill it, or wait on.
    pub async fn stop(
        &self,
        mode: StopMode,
        within: Duration,
    ) -> Result<EngineExitKind, EngineError> {
        let signal = match mode {
            StopMode::Fast => Signal::Interrupt,
            StopMode::Immediate => Signal::Quit,
        };
        self.process.stop_by(signal, within).await
    }

    /// Writes the configuration anew and has the server read it. Settings that need a restart wait
    /// for it; where to listen, and whether to follow at all, are among them.
    ///
    /// # Errors
    /// [`EngineError::Parameter`], [`EngineError::Io`], [`EngineError::NotRunning`].
    pub async fn reload(&self, config: PostgresConfig) -> Result<(), EngineError> {
        let mut held = self.config.lock().await;
        self.apply(&mut held, config)
    }

    /// As [`RunningPostgres::reload`], and waits until the server has read the files: later queries, such as for settings pending
    /// a restart, reflect the new configuration.
    ///
    /// # Errors
    /// Those of `reload`; [`EngineError::Sql`]; [`EngineError::Timeout`] after `within`.
    pub async fn reload_and_wait(
        &self,
        config: PostgresConfig,
        within: Duration,
    ) -> Result<(), EngineError> {
        let admin = self.admin().await?;
        let before = configuration_read_at(&admin).await?;
        let since = Instant::now();
        self.reload(config).await?;
        while configuration_read_at(&admin).await? == before {
            if since.elapsed() > within {
                return Err(EngineError::Timeout {
                    doing: String::from("wait for the server to reload its configuration"),
                    waited_ms: millis(within),
                });
            }
            tokio::time::sleep(POLL_PAUSE_MIN).await;
        }
        self.note_refused(&admin).await
    }

    /// The settings that wait for a restart. Listing them is the costliest part of a poll, and only a reload changes them.
    pub(crate) async fn pending_settings(&self) -> Result<Vec<String>, EngineError> {
        let admin = self.admin().await?;
        let read_at = configuration_read_at(&admin).await?;
        let mut known = self.pending.lock().await;
        if known.0 != read_at {
            *known = (read_at, pending_restart(&admin).await?);
        }
        Ok(known.1.clone())
    }

    /// Writes the configuration files, and signals a reload. Does not wait: the server reads the files asynchronously.
    pub(crate) fn apply(
        &self,
        held: &mut MutexGuard<'_, PostgresConfig>,
        config: PostgresConfig,
    ) -> Result<(), EngineError> {
        config.write(&self.paths, &self.account, &self.modules, None)?;
        **held = config;
        if self.process.signal(Signal::Hangup) {
            Ok(())
        } else {
            Err(self.not_running())
        }
    }

    /// Ends recovery: the server takes writes, on a timeline of its own. Does nothing on one that
    /// does already. The configuration no longer has an upstream after that. Write a
    /// [`RunningPostgres::checkpoint`] before others rewind to this server.
    ///
    /// # Errors
    /// [`EngineError::Timeout`] when it still recovers after `within`: whether it will take writes
    /// is unknown.
    pub async fn promote(&self, within: Duration) -> Result<(), EngineError> {
        let since = Instant::now();
        let mut ordered = false;
        loop {
            if self.process.exit().is_some() {
                return Err(self.not_running());
            }
            match self.in_recovery().await {
                Ok(false) => break,
                Ok(true) | Err(EngineError::Sql { .. }) if !ordered => {
                    self.order_promotion()?;
                    ordered = true;
                }
                Ok(true) | Err(EngineError::Sql { .. }) => {}
                Err(other) => return Err(other),
            }
            if since.elapsed() > within {
                return Err(EngineError::Timeout {
                    doing: String::from("promote the server"),
                    waited_ms: millis(within),
                });
            }
            tokio::time::sleep((since.elapsed() / 5).clamp(POLL_PAUSE_MIN, POLL_PAUSE_MAX)).await;
        }
        let mut held = self.config.lock().await;
        let mut config = held.clone();
        config.upstream = None;
        self.apply(&mut held, config)
    }

    pub(crate) async fn in_recovery(&self) -> Result<bool, EngineError> {
        let requested = sql_error("ask whether the server recovers");
        let row = self
            .admin()
            .await?
            .query_one("SELECT pg_is_in_recovery()", &[])
            .await;
        row.and_then(|row| row.try_get(0)).map_err(requested)
    }

    /// Signals the server as `pg_ctl promote` does; it also works before the server accepts connections.
    pub(crate) fn order_promotion(&self) -> Result<(), EngineError> {
        let file = self.paths.data().join("promote");
        self.account.write_private(&file, "")?;
        if self.process.signal(Signal::User1) {
            Ok(())
        } else {
            Err(self.not_running())
        }
    }

    /// Writes a checkpoint and waits for it.
    ///
    /// # Errors
    /// [`EngineError::Sql`].
    pub async fn checkpoint(&self) -> Result<(), EngineError> {
        let admin = self.admin.connect_somewhere(CommitWaitMode::Local).await;
        let admin = admin.map_err(sql_error("connect as the administrator"))?;
        // No statement timeout: a checkpoint of a large buffer pool can take long.
        admin
            .batch_execute("SET statement_timeout = 0; CHECKPOINT")
            .await
            .map_err(sql_error("write a checkpoint"))
    }

    pub(crate) fn not_running(&self) -> EngineError {
        self.process.not_running()
    }
}

/// The time at which the connection's backend last loaded the configuration, as text that changes with each reload.
async fn configuration_read_at(client: &Client) -> Result<String, EngineError> {
    let doing = "ask when the configuration was read";
    get(
        &ask(client, doing, "SELECT pg_conf_load_time()::text", &[]).await?[0],
        0,
    )
}
