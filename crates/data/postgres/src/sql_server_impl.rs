//! Implements the engine-independent SQL server traits for PostgreSQL.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use quorate_engines::{
    ArchivedLogPosition, CutoverOperations, EngineError, EngineExitKind, EngineProcess,
    LastRelayLogTransaction, MajorVersionUpgrader, ParameterApplyResult, RestoreCheckChecksums,
    ServerActivityStats, SessionAdminConnection, SqlServer, StopMode, TableChecksumCursor,
    TemporaryFileUsage, TransactionLogTail, TransactionLogUsage, answers_login,
};

use crate::error_conversion::sql_error;
use crate::sessions::PostgresSessionMonitor;
use crate::{
    CancelRequestOutcome, PostgresConfig, PostgresUpgrade, RunningPostgres, analyze,
    end_async_streams, keep_password_users, run_migrations, set_master_password, temp_file_usage,
};

#[async_trait]
impl SqlServer for RunningPostgres {
    async fn monitor_sessions(&self) -> Result<Box<dyn SessionAdminConnection>, EngineError> {
        Ok(Box::new(PostgresSessionMonitor::open(self).await?))
    }

    fn cutover(&self) -> &dyn CutoverOperations {
        self
    }

    fn process(&self) -> &EngineProcess {
        self.process()
    }

    async fn address(&self) -> SocketAddr {
        self.config().await.listen
    }

    async fn wait_ready(&self, within: Duration) -> Result<(), EngineError> {
        self.wait_ready(within).await
    }

    async fn stop(&self, mode: StopMode, within: Duration) -> Result<EngineExitKind, EngineError> {
        self.stop(mode, within).await
    }

    async fn reload_certificates(&self) -> Result<(), EngineError> {
        let process = self.process();
        process
            .signal(quorate_engines::guard::Signal::Hangup)
            .then_some(())
            .ok_or_else(|| process.not_running())
    }

    async fn settings_taken(&self) -> Result<ParameterApplyResult, EngineError> {
        self.settings_taken().await
    }

    async fn keep_up(&self, _master_user: &str) -> Result<(), EngineError> {
        run_migrations(self, crate::REPLAY_PRIVILEGES).await
    }

    async fn set_master_password(&self, user: &str, verifier: &str) -> Result<(), EngineError> {
        set_master_password(self, user, verifier).await
    }

    async fn keep_password_users(&self) -> Result<(), EngineError> {
        keep_password_users(self).await
    }

    fn guards_commits(&self) -> bool {
        self.guards_commits()
    }

    async fn cancel(&self, packet: &[u8]) -> Result<bool, EngineError> {
        Ok(self.deliver_cancel(packet).await? == CancelRequestOutcome::Delivered)
    }

    async fn ping(&self) -> Result<(), EngineError> {
        let answer = self.admin().await?.batch_execute("").await;
        answer.map_err(sql_error("ask whether the server answers"))
    }

    async fn answers_login(&self) {
        /// The request for TLS, which a new backend answers before it looks at any catalog.
        const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
        let name = format!(".s.PGSQL.{}", self.admin.port());
        answers_login(&self.paths().socket().join(name), &SSL_REQUEST).await;
    }

    async fn flushed_position(&self) -> Result<Option<u64>, EngineError> {
        let wal = self.flushed_wal().await?;
        Ok(wal.flushed.max(wal.replayed).map(|at| at.0))
    }

    async fn received_transaction(&self) -> Result<Option<LastRelayLogTransaction>, EngineError> {
        // A follower's WAL is the log that it has received.
        Ok(None)
    }

    async fn activity(&self) -> Result<ServerActivityStats, EngineError> {
        super::server_statistics::read(&*self.admin().await?).await
    }

    async fn log_usage(&self) -> Result<TransactionLogUsage, EngineError> {
        super::server_statistics::log_usage(&*self.admin().await?).await
    }

    async fn temporary_files(&self) -> Result<TemporaryFileUsage, EngineError> {
        temp_file_usage::measure(&*self.admin().await?).await
    }

    async fn end_spilling_sessions(&self, bytes_max: u64) -> Result<usize, EngineError> {
        temp_file_usage::end_largest(&*self.admin().await?, bytes_max).await
    }

    async fn log_bytes_held_by_users(&self) -> Result<u64, EngineError> {
        super::status_queries::bytes_held_by_users_slots(&*self.admin().await?).await
    }

    async fn is_streaming(&self) -> Result<bool, EngineError> {
        let lag = self.follower_lag().await?;
        Ok(lag.is_some_and(|lag| lag.streaming))
    }

    async fn wait_for_standby(
        &self,
        name: &str,
        _is_promised: bool,
        within: Duration,
    ) -> Result<(), EngineError> {
        self.establish_sync_standby(name, within).await.map(drop)
    }

    async fn go_on_alone(&self, within: Duration) -> Result<(), EngineError> {
        self.release_sync_standby(within).await
    }

    async fn send_rest(&self, within: Duration) -> Result<(), EngineError> {
        // Disconnect asynchronous replicas first, so that they miss the WAL that the shutdown writes. They cannot reconnect
        // during it.
        let cut_off = async { end_async_streams(&*self.admin().await?).await };
        if let Ok(Err(error)) = tokio::time::timeout(within, cut_off).await {
            tracing::debug!(%error, "a replaced primary goes on sending to its replicas");
        }
        match self.stop(StopMode::Fast, within).await {
            Err(EngineError::Timeout { .. }) => Ok(()),
            stopped => stopped.map(drop),
        }
    }

    async fn warning_for_log_readers(&self) -> Result<Option<&'static str>, EngineError> {
        // No warning is needed: logical slots survive a failover, and lost ones were reported at the promotion.
        Ok(None)
    }

    async fn gather_statistics(&self) -> Result<(), EngineError> {
        analyze(self).await
    }

    async fn checksums(
        &self,
        from: Option<TableChecksumCursor>,
        deadline: Instant,
    ) -> Result<RestoreCheckChecksums, EngineError> {
        self.checksums(from, deadline).await
    }

    async fn ended(&self, _copy: &str) -> Result<String, EngineError> {
        self.ended_transactions().await
    }

    async fn mark(&self, _copy: &str) -> Result<(ArchivedLogPosition, String), EngineError> {
        let (place, ended) = self.mark_log().await?;
        Ok((ArchivedLogPosition::Postgres(place), ended))
    }

    async fn log_between(
        &self,
        after: &ArchivedLogPosition,
        end: &ArchivedLogPosition,
        bytes_max: u64,
    ) -> Result<TransactionLogTail<ArchivedLogPosition>, EngineError> {
        let (ArchivedLogPosition::Postgres(after), ArchivedLogPosition::Postgres(end)) =
            (after, end)
        else {
            return Err(ArchivedLogPosition::of_another_engine());
        };
        Ok(self
            .logged(*after, *end, bytes_max)
            .await?
            .ending(ArchivedLogPosition::Postgres))
    }

    async fn release_archived(&self, archived: &ArchivedLogPosition) -> Result<(), EngineError> {
        match archived {
            ArchivedLogPosition::Postgres(place) => self.release_log(place.position).await,
            ArchivedLogPosition::Mariadb(_) => Ok(()),
        }
    }

    fn unarchived_bytes(
        &self,
        archived: &ArchivedLogPosition,
        end: &ArchivedLogPosition,
    ) -> Result<u64, EngineError> {
        Ok(match (archived, end) {
            (ArchivedLogPosition::Postgres(archived), ArchivedLogPosition::Postgres(end)) => {
                end.position.bytes_since(archived.position)
            }
            _ => 0,
        })
    }
}

/// A major version upgrade: `pg_upgrade`, and the running server whose data it upgrades.
pub struct PostgresUpgradeTool {
    /// The runner of `pg_upgrade` for this upgrade.
    pub tool: PostgresUpgrade,
    /// The configuration of the new version's server during the upgrade, when no client can reach it.
    pub later: PostgresConfig,
    /// The running server whose data is to be upgraded.
    pub server: Arc<RunningPostgres>,
}

#[async_trait]
impl MajorVersionUpgrader for PostgresUpgradeTool {
    async fn check(&self) -> Result<(), EngineError> {
        self.tool.prepare(self.later.clone()).await?;
        self.tool.check(&self.server).await
    }

    async fn before_stop(&self) -> Result<(), EngineError> {
        // Checkpoint in advance, to shorten the shutdown checkpoint that clients wait for.
        self.server.checkpoint().await
    }

    async fn bring_over(&self) -> Result<(), EngineError> {
        let config = self.server.config().await;
        self.tool.upgrade_data(config, self.later.clone()).await
    }
}
