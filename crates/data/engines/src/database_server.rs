//! The operations that services need of a running SQL server, whichever engine it is.

use std::any::Any;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use async_trait::async_trait;

use crate::CutoverOperations;
use crate::SessionAdminConnection;
use crate::{
    ArchivedLogPosition, EngineError, EngineExitKind, EngineProcess, ParameterApplyResult,
    RestoreCheckChecksums, TableChecksumCursor, TransactionLogTail,
};

/// How a server is to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopMode {
    /// Roll back open transactions, write a checkpoint, and send replicas the rest of the log.
    Fast,
    /// Stop at once, without a checkpoint. The next start runs crash recovery.
    Immediate,
}

/// The size of a server's temporary files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TemporaryFileUsage {
    /// The size of the temporary files that are freed when their database sessions end.
    pub session_bytes: u64,
    /// Bytes of InnoDB's shared temporary tablespace, which only a restart shrinks.
    pub shared_bytes: u64,
}

/// A database server's activity statistics. Totals count from an arbitrary earlier time. An engine may lack a figure.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ServerActivityStats {
    /// Users' sessions, including CDC connections that read the WAL or binlog.
    pub connections: f64,
    /// Sessions that run a statement.
    pub active: f64,
    /// Sessions that wait for a lock.
    pub blocked: f64,
    /// Reads and writes that wait for the disk.
    pub disk_queue: f64,
    /// The cumulative count of users' sessions. It may dip briefly while the administrator connects.
    pub sessions: f64,
    /// The cumulative number of deadlocks in the database server.
    pub deadlocks: Option<f64>,
    /// The cumulative number of page requests served from the buffer cache.
    pub hits: f64,
    /// The cumulative number of pages that the database server has read.
    pub reads: f64,
    /// The count and total duration of the disk reads that the engine timed.
    pub read_time: Option<DiskIoCounters>,
    /// The cumulative number of pages that the database server has written.
    pub writes: Option<f64>,
    /// The count and total duration of the disk writes that the engine timed.
    pub write_time: Option<DiskIoCounters>,
    /// Total bytes received over all connections.
    pub received_bytes: Option<f64>,
    /// Total bytes sent over all connections.
    pub sent_bytes: Option<f64>,
    /// The database server's page size, in bytes.
    pub page_bytes: f64,
    /// PostgreSQL: the age of the oldest transaction id that is not frozen.
    pub transaction_ids: Option<f64>,
    /// InnoDB: undo logs that are not purged.
    pub history_length: Option<f64>,
}

/// The cumulative count and duration of disk reads, or of disk writes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DiskIoCounters {
    /// The cumulative number of timed disk reads or writes.
    pub operations: f64,
    /// The cumulative duration of the timed disk reads or writes.
    pub seconds: f64,
}

/// The size of a server's transaction log. Each engine has some of the figures.
#[derive(Debug, Clone, Copy, Default)]
pub struct TransactionLogUsage {
    /// The binary log on disk.
    pub binlog_bytes: Option<f64>,
    /// The size of PostgreSQL's WAL on disk, in bytes.
    pub wal_bytes: Option<f64>,
    /// The position of the end of PostgreSQL's WAL, as a byte offset.
    pub wal_position: Option<f64>,
    /// The WAL that users' oldest replication slot retains.
    pub slot_lag_bytes: Option<f64>,
    /// The files of users' replication slots.
    pub slot_bytes: Option<f64>,
}

/// A running server. Errors are those of its statements, its process and its files.
#[async_trait]
pub trait SqlServer: Any + Send + Sync {
    /// The server's process.
    fn process(&self) -> &EngineProcess;

    /// Opens a connection for monitoring users' sessions on this server.
    async fn monitor_sessions(&self) -> Result<Box<dyn SessionAdminConnection>, EngineError>;

    /// The server's switchover operations.
    fn cutover(&self) -> &dyn CutoverOperations;

    /// The address on which the server listens.
    async fn address(&self) -> SocketAddr;

    /// Waits until the server has finished recovery and accepts connections.
    async fn wait_ready(&self, within: Duration) -> Result<(), EngineError>;

    /// Stops the database server in the given `mode`, with the timeout `within`.
    async fn stop(&self, mode: StopMode, within: Duration) -> Result<EngineExitKind, EngineError>;

    /// Makes the server reload its TLS certificates. Open connections are unaffected.
    async fn reload_certificates(&self) -> Result<(), EngineError>;

    /// Reports which parameters are pending a restart, refused, or without effect.
    async fn settings_taken(&self) -> Result<ParameterApplyResult, EngineError>;

    /// Migrates the database accounts and objects that an earlier Quorate release created.
    async fn keep_up(&self, master_user: &str) -> Result<(), EngineError>;

    /// Sets the master user's password from its hash (verifier).
    async fn set_master_password(&self, user: &str, verifier: &str) -> Result<(), EngineError>;

    /// Updates the server's list of users who keep password logins while others use tokens.
    async fn keep_password_users(&self) -> Result<(), EngineError>;

    /// Whether the server itself keeps cancel requests from ending a commit's wait for the standby.
    fn guards_commits(&self) -> bool;

    /// Forwards a client's cancel request to the server, if that is safe. True if it was forwarded.
    async fn cancel(&self, packet: &[u8]) -> Result<bool, EngineError>;

    /// Runs a trivial statement on the administrator's open connection. The caller bounds the time.
    async fn ping(&self) -> Result<(), EngineError>;

    /// Returns once the server reacts to a new connection, be it with a refusal. The caller bounds the time.
    async fn answers_login(&self);

    /// A position up to which the WAL or InnoDB's redo log is on the server's disk in whole records; none if it is unknown now.
    async fn flushed_position(&self) -> Result<Option<u64>, EngineError>;

    /// The last whole transaction in the relay log, of an engine that has one, while it follows a source.
    async fn received_transaction(
        &self,
    ) -> Result<Option<crate::LastRelayLogTransaction>, EngineError>;

    /// Reads the server's activity statistics.
    async fn activity(&self) -> Result<ServerActivityStats, EngineError>;

    /// Measures the size of the server's WAL or binlog.
    async fn log_usage(&self) -> Result<TransactionLogUsage, EngineError>;

    /// Measures the temporary files of all sessions.
    async fn temporary_files(&self) -> Result<TemporaryFileUsage, EngineError>;

    /// Ends clients' sessions to bring their temporary files down to `bytes_max`. Returns how many it ended.
    ///
    /// It never cancels only a statement. A cancel that meets a commit can end the wait for the standby, and report success.
    async fn end_spilling_sessions(&self, bytes_max: u64) -> Result<usize, EngineError>;

    /// Bytes of log that a primary keeps because users ask for it: by a replication slot, or by a retention of binary logs.
    async fn log_bytes_held_by_users(&self) -> Result<u64, EngineError>;

    /// Whether this follower is currently streaming its source's log.
    async fn is_streaming(&self) -> Result<bool, EngineError>;

    /// Returns once every commit waits for this standby. With `is_promised`, commits keep waiting for it even if this call fails.
    async fn wait_for_standby(
        &self,
        name: &str,
        is_promised: bool,
        within: Duration,
    ) -> Result<(), EngineError>;

    /// Turns synchronous replication off, and returns once no commit waits for a standby.
    async fn go_on_alone(&self, within: Duration) -> Result<(), EngineError>;

    /// After a planned failover, makes the old primary disconnect its replicas and send its remaining log to the standby. The
    /// caller then ends the server.
    async fn send_rest(&self, within: Duration) -> Result<(), EngineError>;

    /// A warning to show CDC clients after a failover; none if they can continue unchanged.
    async fn warning_for_log_readers(&self) -> Result<Option<&'static str>, EngineError>;

    /// Rebuilds the planner's statistics, which a major upgrade does not carry over.
    async fn gather_statistics(&self) -> Result<(), EngineError>;

    /// Computes table checksums, resuming where the previous pass stopped.
    async fn checksums(
        &self,
        from: Option<TableChecksumCursor>,
        deadline: Instant,
    ) -> Result<RestoreCheckChecksums, EngineError>;

    /// An opaque token that changes whenever a transaction ends. `copy` identifies the server's copy of the data.
    async fn ended(&self, copy: &str) -> Result<String, EngineError>;

    /// Returns a durable log position, and the value that [`SqlServer::ended`] keeps returning until a transaction ends after
    /// that position.
    async fn mark(&self, copy: &str) -> Result<(ArchivedLogPosition, String), EngineError>;

    /// The byte ranges of the WAL or binlog between two positions, limited to about `bytes_max`.
    async fn log_between(
        &self,
        after: &ArchivedLogPosition,
        end: &ArchivedLogPosition,
        bytes_max: u64,
    ) -> Result<TransactionLogTail<ArchivedLogPosition>, EngineError>;

    /// Allows the server to delete its WAL or binlog up to the archived position.
    async fn release_archived(&self, archived: &ArchivedLogPosition) -> Result<(), EngineError>;

    /// Bytes of WAL or binlog that the server retains because archiving has only reached `archived`.
    fn unarchived_bytes(
        &self,
        archived: &ArchivedLogPosition,
        end: &ArchivedLogPosition,
    ) -> Result<u64, EngineError>;
}

/// Upgrades a server's data to another major version, in a separate copy.
#[async_trait]
pub trait MajorVersionUpgrader: Send + Sync {
    /// Creates the copy's folder, and checks whether the data can be upgraded, while its server runs.
    async fn check(&self) -> Result<(), EngineError>;

    /// Prepares the running server just before it is stopped for an upgrade. PostgreSQL writes a checkpoint.
    async fn before_stop(&self) -> Result<(), EngineError>;

    /// Upgrades the stopped server's data into the new copy.
    async fn bring_over(&self) -> Result<(), EngineError>;
}
