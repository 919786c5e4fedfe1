//! Implements the engine-independent SQL server traits for MySQL and MariaDB.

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
use rand::Rng;

use crate::replication::text;
use crate::session_monitor::MysqlSessionMonitor;
use crate::{
    MysqlUpgrade, PasswordHash, RunningMysql, follow_state, go_on_alone, is_log_read_by_users,
    run_migrations, set_master_password, temporary_files, wait_for_standby,
};

/// Bytes of the administrator's password, which each start makes anew.
const ADMIN_PASSWORD_BYTES: usize = 24;

/// Generates a random administrator password, valid until the server restarts.
#[must_use]
pub fn admin_password() -> String {
    let mut bytes = [0; ADMIN_PASSWORD_BYTES];
    rand::rng().fill_bytes(&mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[async_trait]
impl SqlServer for RunningMysql {
    async fn monitor_sessions(&self) -> Result<Box<dyn SessionAdminConnection>, EngineError> {
        Ok(Box::new(MysqlSessionMonitor {
            connection: self.session(),
            flavour: self.flavour(),
        }))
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
        match mode {
            StopMode::Fast => self.stop(within).await,
            StopMode::Immediate => Ok(self.process().kill().await),
        }
    }

    async fn reload_certificates(&self) -> Result<(), EngineError> {
        // Neither statement is written to the binlog, so replicas do not run it.
        let reload = match self.flavour() {
            super::Flavour::Mariadb => "FLUSH LOCAL SSL",
            super::Flavour::Mysql => "ALTER INSTANCE RELOAD TLS",
        };
        self.run("reload the certificates", reload).await
    }

    async fn settings_taken(&self) -> Result<ParameterApplyResult, EngineError> {
        Ok(self.settings_taken().await)
    }

    async fn keep_up(&self, master_user: &str) -> Result<(), EngineError> {
        run_migrations(self, master_user).await
    }

    async fn set_master_password(&self, user: &str, verifier: &str) -> Result<(), EngineError> {
        set_master_password(self, user, &PasswordHash::parse(verifier)?).await
    }

    async fn keep_password_users(&self) -> Result<(), EngineError> {
        // Nothing to do: each account uses either a password or tokens.
        Ok(())
    }

    fn guards_commits(&self) -> bool {
        true
    }

    async fn cancel(&self, _packet: &[u8]) -> Result<bool, EngineError> {
        // The MySQL protocol has no cancel requests.
        Ok(false)
    }

    async fn ping(&self) -> Result<(), EngineError> {
        self.run("ask whether the server answers", "DO 0").await
    }

    async fn answers_login(&self) {
        // The server speaks first.
        answers_login(&self.paths().socket(), &[]).await;
    }

    async fn flushed_position(&self) -> Result<Option<u64>, EngineError> {
        let query = match self.flavour() {
            super::Flavour::Mariadb => "SHOW GLOBAL STATUS LIKE 'Innodb_lsn_flushed'",
            super::Flavour::Mysql => {
                "SHOW GLOBAL STATUS LIKE 'Innodb_redo_log_flushed_to_disk_lsn'"
            }
        };
        let rows = self.ask("ask what is flushed", query).await?;
        Ok(text(&rows, "Value").and_then(|lsn| lsn.parse().ok()))
    }

    async fn received_transaction(&self) -> Result<Option<LastRelayLogTransaction>, EngineError> {
        crate::replication::last_received(self).await
    }

    async fn activity(&self) -> Result<ServerActivityStats, EngineError> {
        super::server_statistics::read(self).await
    }

    async fn log_usage(&self) -> Result<TransactionLogUsage, EngineError> {
        Ok(TransactionLogUsage {
            binlog_bytes: Some(super::binlog_retention::log_bytes(self).await? as f64),
            ..TransactionLogUsage::default()
        })
    }

    async fn temporary_files(&self) -> Result<TemporaryFileUsage, EngineError> {
        temporary_files::measure(self).await
    }

    async fn end_spilling_sessions(&self, _bytes_max: u64) -> Result<usize, EngineError> {
        temporary_files::end_working_sessions(self).await
    }

    async fn log_bytes_held_by_users(&self) -> Result<u64, EngineError> {
        super::binlog_retention::retained_bytes(self).await
    }

    async fn is_streaming(&self) -> Result<bool, EngineError> {
        Ok(follow_state(self)
            .await?
            .is_some_and(|state| state.streaming))
    }

    async fn wait_for_standby(
        &self,
        _name: &str,
        is_promised: bool,
        within: Duration,
    ) -> Result<(), EngineError> {
        let waits = wait_for_standby(self, within).await;
        if waits.is_err() && !is_promised {
            go_on_alone(self).await?;
        }
        waits
    }

    async fn go_on_alone(&self, _within: Duration) -> Result<(), EngineError> {
        go_on_alone(self).await
    }

    async fn send_rest(&self, _within: Duration) -> Result<(), EngineError> {
        // Deliberately do nothing: a graceful shutdown could acknowledge commits that no standby has.
        Ok(())
    }

    async fn warning_for_log_readers(&self) -> Result<Option<&'static str>, EngineError> {
        const POSITIONS: &str = "The new primary has a binary log of its own: clients that keep a file and a position must \
            go on by GTID, or copy the data anew";
        Ok(is_log_read_by_users(self).await?.then_some(POSITIONS))
    }

    async fn gather_statistics(&self) -> Result<(), EngineError> {
        Ok(())
    }

    async fn checksums(
        &self,
        from: Option<TableChecksumCursor>,
        deadline: Instant,
    ) -> Result<RestoreCheckChecksums, EngineError> {
        self.checksums(from, deadline).await
    }

    async fn ended(&self, copy: &str) -> Result<String, EngineError> {
        Ok(self.mark(copy).await?.1)
    }

    async fn mark(&self, copy: &str) -> Result<(ArchivedLogPosition, String), EngineError> {
        let end = self.log_end(copy).await?;
        let ended = format!("{} {}", end.file, end.position);
        Ok((ArchivedLogPosition::Mariadb(end), ended))
    }

    async fn log_between(
        &self,
        after: &ArchivedLogPosition,
        end: &ArchivedLogPosition,
        bytes_max: u64,
    ) -> Result<TransactionLogTail<ArchivedLogPosition>, EngineError> {
        let (ArchivedLogPosition::Mariadb(after), ArchivedLogPosition::Mariadb(end)) = (after, end)
        else {
            return Err(ArchivedLogPosition::of_another_engine());
        };
        Ok(self
            .logged(after, end, bytes_max)
            .await?
            .ending(ArchivedLogPosition::Mariadb))
    }

    async fn release_archived(&self, _archived: &ArchivedLogPosition) -> Result<(), EngineError> {
        // Nothing to do: `keep_logs` controls binlog retention by age.
        Ok(())
    }

    fn unarchived_bytes(
        &self,
        archived: &ArchivedLogPosition,
        _end: &ArchivedLogPosition,
    ) -> Result<u64, EngineError> {
        match archived {
            ArchivedLogPosition::Mariadb(archived) => self.held_back_bytes(archived),
            ArchivedLogPosition::Postgres(_) => Ok(0),
        }
    }
}

/// A major version upgrade: the target version's tool, and the running server whose data it upgrades.
pub struct MysqlMajorUpgradeJob {
    /// The upgrade tool of the target version.
    pub tool: MysqlUpgrade,
    /// The running server whose data is to be upgraded.
    pub server: Arc<RunningMysql>,
}

#[async_trait]
impl MajorVersionUpgrader for MysqlMajorUpgradeJob {
    async fn check(&self) -> Result<(), EngineError> {
        self.tool.check(&self.server).await
    }

    async fn before_stop(&self) -> Result<(), EngineError> {
        Ok(())
    }

    async fn bring_over(&self) -> Result<(), EngineError> {
        self.tool
            .upgrade_data(&self.server, &admin_password())
            .await
    }
}
