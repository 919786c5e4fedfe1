//! The traits through which the RDS agent controls a database engine. The modules `postgres` and `mysql` implement them, and the
//! rest of the agent calls only these.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use quorate_backup::ArchivedLogRun;
use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::smoke_test::SmokeTestEnvironment;
use quorate_engines::{
    ArchivedLogPosition, ChecksumComparison, EngineError, EngineOsAccount, EngineParameterInfo,
    MajorVersionUpgrader, MemberPaths, RestoreCheckChecksums, SqlServer,
};
use quorate_integrity::{CheckpointLossCheckDepth, FirstBadPage, PageFormat, RecoverableLogEnd};
use quorate_rds::decide::member::{MemberStepInputs, UpstreamPrimary};
use quorate_rds::model::{ArchivedLogOffset, LogToReplay, MajorUpgrade, Snapshot};
use quorate_rds::offerings::EngineProgram;

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::engine_start::EngineStartOptions;
use crate::member_state::{LocalMember, RunningEngine};
use crate::mysql::MysqlEngine;
use crate::postgres::PostgresEngine;
use crate::primary_log_loss_check::ComparableLogEnd;
use crate::reconcile_loop::ReconcileError;
use crate::snapshot::SnapshotError;
use crate::snapshot_attempt::{SnapshotAttemptInputs, SnapshotCopyMethod};

/// The engine-specific operations on a DB instance's data that need no running server.
#[async_trait]
pub(crate) trait EngineDataFolderOperations: Sync {
    /// Whether the member's folder holds a whole database.
    fn holds_data(&self, member: &LocalMember) -> Result<bool, EngineError>;

    /// The size of the member's data that counts against its allocated storage. This call does blocking I/O.
    fn data_bytes(
        &self,
        paths: &MemberPaths,
        account: &EngineOsAccount,
    ) -> Result<u64, EngineError>;

    /// Describes the configuration parameters of an installed engine version.
    async fn describe(
        &self,
        host: &NodeAgentContext,
        bench: &SmokeTestEnvironment,
        version: &str,
    ) -> Result<Vec<EngineParameterInfo>, String>;

    /// Initializes an empty database in the member's data folder.
    async fn make_files(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError>;

    /// Whether a starting primary must wait for its synchronous standby from its very first commit.
    async fn waits_from_start(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<bool, ReconcileError>;

    /// How far crash recovery would get in the member's data folder, by the checksums; none if the files do not tell.
    async fn scan_log(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<Option<RecoverableLogEnd>, ReconcileError>;

    /// Whether a standby's files lack log that it had received, and that crash recovery does not read.
    async fn lacks_received_log(&self, member: &LocalMember) -> Result<bool, ReconcileError>;

    /// Records what the data files have durably. `recorded` is the last call's result, by which the engine skips needless work.
    async fn record_checkpoint(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        recorded: Option<u64>,
    ) -> Result<Option<u64>, ReconcileError>;

    /// The files that lack something of that record.
    async fn lost_files(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        check: CheckpointLossCheckDepth,
    ) -> Result<Vec<FirstBadPage>, ReconcileError>;

    /// The major version of a data folder; none if the folder holds no whole database. Blocks.
    fn major_version_of(&self, data: &Path) -> Result<Option<String>, EngineError>;

    /// Writes the archived log from the position `from` on into the member's own log. False if that cannot be done.
    async fn mend_log(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        archived: &[ArchivedLogRun<ArchivedLogOffset>],
        from: u64,
    ) -> Result<bool, ReconcileError>;

    /// The format of the member's pages; none if they have no checksums.
    async fn page_format(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<Option<&'static dyn PageFormat>, ReconcileError>;

    /// The pages that a running member lacks although no checksum shows it, in all files or in those that are named.
    async fn lost_pages(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        only: Option<&[PathBuf]>,
        bytes_per_s: u64,
    ) -> Result<Vec<FirstBadPage>, ReconcileError>;

    /// Has a running member write its changed pages, if [`EngineDataFolderOperations::lost_pages`] can then judge more of them.
    async fn prepare_scrub(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError>;

    /// The end of the WAL or binlog in the member's data folder, as far as `scan` has found it intact; none if it cannot be
    /// determined from the files.
    async fn log_end(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        scan: Option<RecoverableLogEnd>,
    ) -> Result<Option<ComparableLogEnd>, ReconcileError>;

    /// Whether this member's log files end before `archived`, although that position was archived from this very copy of the data.
    async fn ends_before(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        scan: Option<RecoverableLogEnd>,
        archived: &ArchivedLogPosition,
    ) -> Result<bool, ReconcileError>;

    /// Starts a server, omitting the parameters in `without`, and waits until it accepts connections.
    async fn launch(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        start: &EngineStartOptions,
        without: &BTreeSet<String>,
    ) -> Result<RunningEngine, ReconcileError>;

    /// Starts or continues copying the primary's data to build a standby or replica.
    async fn copy(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        from: &UpstreamPrimary,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError>;

    /// Rewinds or recopies a member's data, so that it can replicate from a primary whose log has diverged from its own.
    async fn realign(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        to: &UpstreamPrimary,
    ) -> Result<(), ReconcileError>;

    /// Polls a standby or replica whose server fails to start. Its data is copied afresh, as when replication stalls.
    async fn watch_unstarted(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError>;

    /// Runs the backup tool's prepare phase on a snapshot that was stored without it.
    async fn prepare_copy(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
    ) -> Result<(), ReconcileError>;

    /// Replays the archived log on the restored data in the folder `place`, on a temporary server that clients cannot reach. It
    /// stops at the target time in `log`, or at the point in time of `sums` if that is earlier.
    async fn replay(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
        log: &LogToReplay,
        sums: Option<&mut RestoreCheckChecksums>,
    ) -> Result<(), ReconcileError>;

    /// Keeps the log that a read replica had received, and not applied, out of its restored snapshot in the folder `place`.
    async fn drop_unapplied(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
    ) -> Result<(), ReconcileError>;

    /// Verifies the restored data in the folder `place`: starts a server on it, compares it with the source's checksums, and reads
    /// all data.
    async fn scan_through(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
        sums: &RestoreCheckChecksums,
    ) -> Result<ChecksumComparison, ReconcileError>;
}

/// A running server of an instance.
#[async_trait]
pub(crate) trait InstanceServer: SqlServer {
    /// Creates the SQL accounts and the first database of a new instance. It is idempotent.
    async fn make_accounts(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError>;

    /// Makes data that was restored from a read replica's backup that of a primary.
    async fn leave_source(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Updates the SQL roles after a major version upgrade.
    async fn renew_roles(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError>;

    /// Prepares a new primary to accept replicas.
    async fn admit_followers(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError>;

    /// Runs the engine-specific part of one periodic supervision pass over a primary.
    async fn reconcile_primary(
        self: Arc<Self>,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError>;

    /// Runs the engine-specific part of one periodic supervision pass over a standby or replica.
    async fn follow_round(
        self: Arc<Self>,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError>;

    /// Promotes a standby or replica to primary, after it has applied all log that it received.
    async fn take_over(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError>;

    /// Whether this attempt at a snapshot streams to the archive, without staging a copy on the node's disk. A slow archive can
    /// make a stream fail, as the engine keeps only so much log for it.
    fn streams_snapshot(
        &self,
        member: &LocalMember,
        snapshot: &Snapshot,
    ) -> Result<bool, SnapshotError>;

    /// Prepares the engine-specific method that copies the data for one snapshot attempt.
    async fn snapshot_source(
        self: Arc<Self>,
        member: &LocalMember,
        assignment: &MemberAssignment,
        wanted: SnapshotAttemptInputs<'_>,
    ) -> Result<Box<dyn SnapshotCopyMethod>, SnapshotError>;

    /// The tool that upgrades this server's data to another major version, in a copy in the folder `place`.
    fn upgrade_tool(
        self: Arc<Self>,
        member: &LocalMember,
        assignment: &MemberAssignment,
        wanted: &MajorUpgrade,
        place: &MemberPaths,
    ) -> Result<Arc<dyn MajorVersionUpgrader>, ReconcileError>;
}

/// A shared handle to a member's running database server.
pub(crate) type ServerHandle = Arc<dyn InstanceServer>;

/// The implementation (PostgreSQL, or MySQL and MariaDB) for an engine version.
pub(crate) fn engine_of(engine_version: &str) -> &'static dyn EngineDataFolderOperations {
    match EngineProgram::of_version(engine_version) {
        EngineProgram::Postgres => &PostgresEngine,
        EngineProgram::Mariadb | EngineProgram::Mysql => &MysqlEngine,
    }
}

impl MemberAssignment {
    /// The instance's engine.
    pub(crate) fn engine(&self) -> &'static dyn EngineDataFolderOperations {
        engine_of(&self.instance().settings.engine_version)
    }
}
