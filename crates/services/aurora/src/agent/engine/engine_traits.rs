//! The operations that the agent needs of an engine. `postgres` and `mysql` implement them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use quorate_base::BoxedFuture;
use quorate_engines::{
    CgroupLimits, EngineError, EngineProcess, MajorVersionUpgrader, MemberPaths, SqlServer,
    StopMode,
};
use quorate_postgres::UpstreamSettings;
use quorate_rds::clusters::member_parameters::AuroraMemberEffectiveParameters;
use quorate_rds::clusters::model::ClusterMajorUpgrade;
use quorate_rds::offerings::EngineProgram;
use quorate_rds_agent::{ReconcileError, RecordedVersionCorrection};

use super::mysql::MysqlEngine;
use super::postgres::PostgresEngine;
use crate::agent::alternate_mount_slots::MemberMountSlot;
use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::checkpoints::CheckpointTask;
use crate::agent::member_state::LocalMemberState;
use crate::decide::early_engine_checkpoint::WalReplayBacklog;

/// The running engine of a member.
pub(in crate::agent) struct RunningEngine {
    pub(in crate::agent) server: ServerProcessHandle,
    /// The role (writer, reader or replica cluster's writer) in which the engine was started.
    pub(in crate::agent) part: EngineRole,
    /// Whether the writer's engine was made read-only while running, and must restart before it replicates from a new primary.
    pub(in crate::agent) is_demoted: bool,
    /// The digest of the parameter values that were last applied to the engine.
    pub(in crate::agent) digest: String,
    /// The list of cluster members that the engine was last given.
    pub(in crate::agent) members: String,
    pub(in crate::agent) version: RecordedVersionCorrection,
    /// The task that has a writer write checkpoints.
    pub(in crate::agent) checkpoints: CheckpointTask,
}

/// A server process.
#[derive(Clone)]
pub(in crate::agent) struct ServerProcessHandle {
    /// The server's interface that is common to all SQL databases.
    pub(in crate::agent) sql: Arc<dyn SqlServer>,
    /// The server's interface as a member of an Aurora cluster.
    pub(in crate::agent) cluster: Arc<dyn RunningMemberServer>,
    /// The operations of an engine whose readers share the writer's files.
    pub(in crate::agent) sharing: Option<Arc<dyn PhysicallyReplicatedServer>>,
    /// The operations of an engine whose readers do not share the writer's files.
    pub(in crate::agent) replaceable: Option<Arc<dyn ReplaceOnlyReaderEngine>>,
}

/// A running reader that cannot switch to a newer snapshot (view) of the volume in place. A second server must replace it.
#[async_trait]
pub(in crate::agent) trait ReplaceOnlyReaderEngine: Send + Sync {
    /// How far the reader has applied the writer's log.
    async fn applied(&self) -> Result<String, EngineError>;
    /// Whether the reader reaches the position `applied` before the timeout.
    async fn reaches(&self, applied: &str, within: Duration) -> Result<bool, EngineError>;
    /// Closes the sessions that are between transactions.
    async fn end_idle_sessions(&self) -> Result<(), EngineError>;
}

/// A running server of an engine whose readers use physical replication.
#[async_trait]
pub(in crate::agent) trait PhysicallyReplicatedServer: Send + Sync {
    /// The WAL that a crash recovery of this writer would replay.
    async fn backlog(&self) -> Result<WalReplayBacklog, EngineError>;

    /// Has a writer write a checkpoint.
    async fn checkpoint(&self) -> Result<(), EngineError>;

    /// Waits until a reader has replayed all that the writer has logged by now.
    async fn catch_up(&self, writer: &UpstreamSettings) -> Result<(), EngineError>;

    /// Stops this reader's replication from the writer, and terminates its user sessions.
    async fn stop_following(&self) -> Result<(), EngineError>;

    /// Replays all WAL in the reader's files, and pauses before accepting writes.
    async fn begin_promotion(&self) -> Result<(), EngineError>;

    /// Completes the promotion, so that the server accepts writes.
    async fn finish_promotion(&self) -> Result<(), EngineError>;
}

/// The engine-specific operations on an Aurora member that need no running server.
#[async_trait]
pub(in crate::agent) trait OfflineMemberOperations: Sync {
    /// Whether this engine's readers share the writer's files by physical replication, so that its servers are
    /// [`PhysicallyReplicatedServer`]s.
    fn shares_files(&self) -> bool;

    /// Initializes an empty database on the mounted volume.
    async fn make_files(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError>;

    /// Turns the raw files of a snapshot, stored without the backup's prepare step, into a usable database.
    async fn prepare_snapshot(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError>;

    /// Starts a server on the mounted volume; it may still be recovering. Returns it with the version of its binary.
    async fn launch(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
        launch: EngineStartOptions,
    ) -> Result<(ServerProcessHandle, String), ReconcileError>;
}

/// A running server of a cluster's member.
#[async_trait]
pub(in crate::agent) trait RunningMemberServer: Send + Sync {
    /// Makes a new cluster's accounts and its first database. Can be run again.
    async fn make_accounts(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError>;

    /// Updates the SQL roles after a major version upgrade.
    async fn renew_roles(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError>;

    /// Updates the SQL accounts and functions that an earlier release of Quorate created in the database.
    async fn keep_up(&self, master_user: &str) -> Result<(), EngineError>;

    /// Applies changed parameters to the server.
    async fn give_parameters(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
        wanted: AuroraMemberEffectiveParameters,
    ) -> Result<(), ReconcileError>;

    /// Tells the server the replica lag of the cluster's readers, unless the engine tracks that itself.
    async fn keep_lags(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), EngineError>;

    /// Has a reader end the sessions that hold up its replay, unless it does so by itself.
    async fn end_blockers(&self, lags: bool) -> Result<(), EngineError>;

    /// Makes this server replicate from the writer at this address. Returns true if that changed its replication source.
    async fn keep_source(
        &self,
        member: &LocalMemberState,
        writer: SocketAddr,
    ) -> Result<bool, ReconcileError>;

    /// The server's replication status.
    async fn following(&self) -> Result<ReaderReplicationStatus, EngineError>;

    /// Whether this server cannot replay the writer's log because a limit such as `max_connections` is higher on the writer.
    /// Restarting the server raises its limit to match.
    async fn is_outgrown(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<bool, ReconcileError>;

    /// A future that resizes the server's buffer cache; none if the engine cannot do that while it runs.
    fn resize_cache(&self, bytes: u64) -> Option<BoxedFuture<'static, Result<(), EngineError>>>;

    /// Whether a user is connected.
    async fn has_clients(&self) -> Result<bool, EngineError>;

    /// Promotes the writer of a replica cluster: it applies all log that it has received from its source, and then accepts writes.
    async fn promote_replica(&self) -> Result<(), EngineError>;

    /// Makes a writer stop accepting writes. Returns false if only a restart can do that.
    async fn demote(&self) -> Result<bool, EngineError>;

    /// Removes the server's replication source.
    async fn stand_alone(&self) -> Result<(), EngineError>;

    /// Whether a writer has logged a statement that no reader can replay, since the last call.
    async fn has_logged_unrepeatable(&self) -> Result<bool, EngineError>;

    /// Makes a writer purge the binlogs that no follower needs. Backups need none, because they are taken from the volume.
    async fn keep_logs(&self) -> Result<(), EngineError>;

    /// Makes a writable server apply the settings that users configured through stored procedures.
    async fn keep_configuration(&self, cluster: &str) -> Result<(), EngineError>;

    /// The tool that upgrades this server's data to another major version, in a copy in the folder `place`.
    fn upgrade_tool(
        self: Arc<Self>,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
        wanted: &ClusterMajorUpgrade,
        place: &MemberPaths,
    ) -> Result<Arc<dyn MajorVersionUpgrader>, ReconcileError>;
}

/// An engine's shutdown mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) enum EngineShutdownMode {
    /// A clean shutdown: closes connections and flushes data.
    InOrder,
    /// An immediate shutdown, like a crash.
    AtOnce,
}

/// The arguments for starting an engine.
pub(in crate::agent) struct EngineStartOptions {
    pub(super) listen: SocketAddr,
    pub(super) parameters: AuroraMemberEffectiveParameters,
    pub(super) part: EngineRole,
    pub(super) slot: MemberMountSlot,
}

/// The role of an engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) enum EngineRole {
    /// The engine is the writer, and accepts writes.
    Writes,
    /// The engine is the writer of a replica cluster, and rejects clients' writes. It replicates into its own volume from the
    /// source cluster's writer at this address, if that is known.
    Replicates(Option<SocketAddr>),
    /// The engine is a reader of its cluster. It replicates from the writer at this address, if that is known.
    Reads(Option<SocketAddr>),
}

/// A reader's replication status.
pub(in crate::agent) struct ReaderReplicationStatus {
    /// Whether the reader is streaming the writer's log.
    pub(in crate::agent) streams: bool,
    /// Whether replay is paused.
    pub(in crate::agent) paused: bool,
    /// The replica lag in milliseconds, if known.
    pub(in crate::agent) lag_ms: Option<u64>,
    /// Why replication is not running.
    pub(in crate::agent) trouble: Option<String>,
}

impl ServerProcessHandle {
    pub(in crate::agent) fn process(&self) -> &EngineProcess {
        self.sql.process()
    }

    /// Stops the engine. Returns false if it has not exited after `within`.
    pub(in crate::agent) async fn stop(&self, how: EngineShutdownMode, within: Duration) -> bool {
        let mode = match how {
            EngineShutdownMode::InOrder => StopMode::Fast,
            EngineShutdownMode::AtOnce => StopMode::Immediate,
        };
        matches!(
            tokio::time::timeout(within, self.sql.stop(mode, within)).await,
            Ok(Ok(_))
        )
    }
}

impl MemberCatalogSnapshot {
    /// The cluster's engine.
    pub(in crate::agent) fn engine(&self) -> &'static dyn OfflineMemberOperations {
        match EngineProgram::of_version(&self.cluster().settings.engine_version) {
            EngineProgram::Postgres => &PostgresEngine,
            EngineProgram::Mariadb | EngineProgram::Mysql => &MysqlEngine,
        }
    }
}

impl LocalMemberState {
    /// Starts a server on the mounted volume. It may still be recovering when this returns.
    pub(in crate::agent) async fn launch(
        &self,
        assignment: &MemberCatalogSnapshot,
        listen: SocketAddr,
        part: EngineRole,
        slot: MemberMountSlot,
    ) -> Result<RunningEngine, ReconcileError> {
        let digest = assignment.parameters()?.digest;
        let parameters = assignment.parameters_without(&self.withheld.names(&digest))?;
        let launch = EngineStartOptions {
            listen,
            parameters,
            part,
            slot,
        };
        let recorded = &assignment.cluster().settings.engine_version;
        let (server, runs) = assignment.engine().launch(self, assignment, launch).await?;
        Ok(RunningEngine {
            server,
            part,
            digest,
            members: assignment.reported_members(),
            is_demoted: false,
            checkpoints: CheckpointTask::default(),
            version: RecordedVersionCorrection::new(recorded, &runs),
        })
    }
}

pub(super) fn limits(assignment: &MemberCatalogSnapshot) -> CgroupLimits {
    let class = assignment.cluster().class_of(assignment.member());
    // Only a provisioned member gets a hard memory limit. A serverless member's capacity throttles its memory, and never kills it.
    let is_provisioned = assignment
        .cluster()
        .scaling_of(assignment.member())
        .is_none();
    CgroupLimits {
        cpu: class.as_ref().map(|class| f64::from(class.vcpus)),
        memory_bytes: class
            .filter(|_| is_provisioned)
            .map(|class| class.memory_bytes),
    }
}
