//! The operations that the agent needs of an engine. `postgres` and `mysql` implement them, and the rest of the agent calls only these.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use quorate_control::Progress;
use quorate_engines::trial::TrialBench;
use quorate_engines::{
    Checksums, Comparison, EngineAccount, EngineError, LogPlace, MemberPaths, SettingInfo,
    SqlServer, UpgradeTool,
};

use crate::agent::assignment::Assignment;
use crate::agent::driver::StepError;
use crate::agent::host::AgentHost;
use crate::agent::log_check::LogEnd;
use crate::agent::member::{Engine, Member};
use crate::agent::mysql::Mysql;
use crate::agent::postgres::Postgres;
use crate::agent::snapshot::SnapshotError;
use crate::agent::starts::Start;
use crate::agent::taking::{Source, Wanted};
use crate::decide::member::{MemberFacts, UpstreamFacts};
use crate::model::{MajorUpgrade, RestoreLog, Snapshot};
use crate::offerings::Program;

/// An engine, whether or not a server of it runs.
#[async_trait]
pub(crate) trait InstanceEngine: Sync {
    /// Whether the member's folder holds a whole database.
    fn holds_data(&self, member: &Member) -> Result<bool, EngineError>;

    /// The size of the data that counts against its storage. It blocks.
    fn data_bytes(&self, paths: &MemberPaths, account: &EngineAccount) -> Result<u64, EngineError>;

    /// The parameters of an installed version.
    async fn describe(
        &self,
        host: &AgentHost,
        bench: &TrialBench,
        version: &str,
    ) -> Result<Vec<SettingInfo>, String>;

    /// Makes an empty database.
    async fn make_files(&self, member: &Member, assignment: &Assignment) -> Result<(), StepError>;

    /// Whether a starting primary must wait for its synchronous standby from its very first commit.
    async fn waits_from_start(
        &self,
        member: &Member,
        assignment: &Assignment,
    ) -> Result<bool, StepError>;

    /// The end of the log in the member's folder; none if its files do not tell.
    async fn log_end(
        &self,
        member: &Member,
        assignment: &Assignment,
    ) -> Result<Option<LogEnd>, StepError>;

    /// Whether `archived` is a position in this copy's own log, and the files end before it.
    async fn ends_before(
        &self,
        member: &Member,
        assignment: &Assignment,
        archived: &LogPlace,
    ) -> Result<bool, StepError>;

    /// Starts a server without these parameters, and waits until it takes connections.
    async fn launch(
        &self,
        member: &Member,
        assignment: &Assignment,
        start: &Start,
        without: &BTreeSet<String>,
    ) -> Result<Engine, StepError>;

    /// Starts or continues copying the primary's data to build a standby or replica.
    async fn copy(
        &self,
        member: &mut Member,
        assignment: &Assignment,
        from: &UpstreamFacts,
    ) -> Result<Progress, StepError>;

    /// Rewinds or recopies a member's data, so that it can replicate from a primary whose log has diverged from its own.
    async fn realign(
        &self,
        member: &mut Member,
        assignment: &Assignment,
        facts: &MemberFacts,
        to: &UpstreamFacts,
    ) -> Result<(), StepError>;

    /// Polls a standby or replica whose server fails to start. Its data is copied afresh, as when replication stalls.
    async fn watch_unstarted(
        &self,
        member: &mut Member,
        assignment: &Assignment,
        facts: &MemberFacts,
    ) -> Result<Progress, StepError>;

    /// Runs the backup tool's prepare phase on a snapshot that was stored without it.
    async fn prepare_copy(
        &self,
        member: &Member,
        assignment: &Assignment,
        place: &MemberPaths,
    ) -> Result<(), StepError>;

    /// Replays the copy at `place` to the point in time that `log` names, or to that of checksums taken before it. It uses a
    /// separate server that clients cannot reach.
    async fn replay(
        &self,
        member: &Member,
        assignment: &Assignment,
        place: &MemberPaths,
        log: &RestoreLog,
        sums: Option<&mut Checksums>,
    ) -> Result<(), StepError>;

    /// Starts a server on the copy at `place`, compares it with its source's checksums, and has it read all that it holds.
    async fn scan_through(
        &self,
        member: &Member,
        assignment: &Assignment,
        place: &MemberPaths,
        sums: &Checksums,
    ) -> Result<Comparison, StepError>;
}

/// A running server of an instance.
#[async_trait]
pub(crate) trait InstanceServer: SqlServer {
    /// Creates the SQL accounts and the first database of a new instance. It is idempotent.
    async fn make_accounts(
        &self,
        member: &Member,
        assignment: &Assignment,
    ) -> Result<(), StepError>;

    /// Updates the SQL roles after a major version upgrade.
    async fn renew_roles(&self, member: &Member, assignment: &Assignment) -> Result<(), StepError>;

    /// Prepares a new primary to accept replicas.
    async fn admit_followers(
        &self,
        member: &Member,
        assignment: &Assignment,
    ) -> Result<(), StepError>;

    /// Runs the engine-specific part of a primary's supervision round.
    async fn lead_round(
        self: Arc<Self>,
        member: &mut Member,
        assignment: &Assignment,
    ) -> Result<Progress, StepError>;

    /// Runs the engine-specific part of a follower's supervision round.
    async fn follow_round(
        self: Arc<Self>,
        member: &mut Member,
        assignment: &Assignment,
        facts: &MemberFacts,
    ) -> Result<Progress, StepError>;

    /// Has a follower apply what it has received, and lead.
    async fn take_over(
        &self,
        member: &mut Member,
        assignment: &Assignment,
        facts: &MemberFacts,
    ) -> Result<(), StepError>;

    /// Whether this attempt at a snapshot streams to the archive, without staging a copy on the node's disk. A slow archive can
    /// make a stream fail, as the engine keeps only so much log for it.
    fn streams_snapshot(&self, member: &Member, snapshot: &Snapshot)
    -> Result<bool, SnapshotError>;

    /// The source of the data of an attempt at a snapshot.
    async fn snapshot_source(
        self: Arc<Self>,
        member: &Member,
        assignment: &Assignment,
        wanted: Wanted<'_>,
    ) -> Result<Box<dyn Source>, SnapshotError>;

    /// The tool that brings its data to another major version, in a copy at `place`.
    fn upgrade_tool(
        self: Arc<Self>,
        member: &Member,
        assignment: &Assignment,
        wanted: &MajorUpgrade,
        place: &MemberPaths,
    ) -> Result<Arc<dyn UpgradeTool>, StepError>;
}

/// The server of a member.
pub(crate) type Server = Arc<dyn InstanceServer>;

/// The engine that runs a version.
pub(crate) fn engine_of(engine_version: &str) -> &'static dyn InstanceEngine {
    match Program::of_version(engine_version) {
        Program::Postgres => &Postgres,
        Program::Mariadb | Program::Mysql => &Mysql,
    }
}

impl Assignment {
    /// The instance's engine.
    pub(crate) fn engine(&self) -> &'static dyn InstanceEngine {
        engine_of(&self.instance().settings.engine_version)
    }
}
