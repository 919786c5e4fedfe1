//! Implements the RDS agent's engine traits for MySQL and MariaDB.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use quorate_backup::ArchivedLogRun;
use quorate_base::Epoch;
use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::smoke_test::SmokeTestEnvironment;
use quorate_engines::{
    ArchivedLogPosition, ChecksumComparison, EngineError, EngineOsAccount, EngineParameterInfo,
    MajorVersionUpgrader, MemberPaths, MemberRole, RestoreCheckChecksums,
};
use quorate_integrity::{
    CheckpointLossCheckDepth, FirstBadPage, InnodbPageFormat, PageFormat, RecoverableLogEnd,
};
use quorate_mysql::{
    MysqlMajorUpgradeJob, MysqlPaths, RunningMysql, admin_password, check_data, describe_mysql,
    forget_delay, last_transaction, log_ends_before, major_version_of, reset_replication,
    scan_logs,
};
use quorate_rds::decide::member::{MemberStepInputs, UpstreamPrimary};
use quorate_rds::model::{ArchivedLogOffset, LogToReplay, MajorUpgrade, Snapshot};
use quorate_rds::offerings::EngineProgram;

use crate::agent_context::NodeAgentContext;
use crate::archived_log_fetch::RestoreLogFolder;
use crate::assignment::MemberAssignment;
use crate::engine_start::EngineStartOptions;
use crate::engine_traits::{EngineDataFolderOperations, InstanceServer};
use crate::member_state::{LocalMember, RunningEngine};
use crate::mysql::snapshot::MysqlSnapshotSource;
use crate::primary_log_loss_check::{ComparableLogEnd, read_log};
use crate::reconcile_loop::ReconcileError;
use crate::snapshot::SnapshotError;
use crate::snapshot_attempt::{SnapshotAttemptInputs, SnapshotCopyMethod};

pub(crate) struct MysqlEngine;

#[async_trait]
impl EngineDataFolderOperations for MysqlEngine {
    fn holds_data(&self, member: &LocalMember) -> Result<bool, EngineError> {
        Ok(member.mysql_paths()?.holds_data())
    }

    fn data_bytes(
        &self,
        paths: &MemberPaths,
        account: &EngineOsAccount,
    ) -> Result<u64, EngineError> {
        MysqlPaths::new(paths.root(), account)?.data_bytes()
    }

    async fn describe(
        &self,
        host: &NodeAgentContext,
        bench: &SmokeTestEnvironment,
        version: &str,
    ) -> Result<Vec<EngineParameterInfo>, String> {
        let found = host.mysql(version).map_err(|error| error.to_string())?;
        describe_mysql(bench, &found.install)
            .await
            .map_err(|error| error.to_string())
    }

    async fn make_files(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        member.make_mysql_files(assignment).await
    }

    async fn waits_from_start(
        &self,
        _member: &LocalMember,
        _assignment: &MemberAssignment,
    ) -> Result<bool, ReconcileError> {
        Ok(true)
    }

    async fn scan_log(
        &self,
        member: &LocalMember,
        _assignment: &MemberAssignment,
    ) -> Result<Option<RecoverableLogEnd>, ReconcileError> {
        let data = member.mysql_paths()?.data();
        read_log(move || scan_logs(&data)).await
    }

    async fn lacks_received_log(&self, member: &LocalMember) -> Result<bool, ReconcileError> {
        let is_standby = member
            .marker()?
            .is_some_and(|it| it.role == MemberRole::Standby);
        let Some(received) = member.paths.received_transaction().filter(|_| is_standby) else {
            return Ok(false);
        };
        let data = member.mysql_paths()?.data();
        let last = read_log(move || last_transaction(&data, received.source)).await;
        let unreadable =
            |error: &ReconcileError| tracing::warn!(%error, "a standby's log cannot be read");
        Ok(!last
            .inspect_err(unreadable)
            .is_ok_and(|last| last >= received.number))
    }

    async fn record_checkpoint(
        &self,
        member: &LocalMember,
        _: &MemberAssignment,
        due: Option<u64>,
    ) -> Result<Option<u64>, ReconcileError> {
        Ok(member.record_versions(due).await?)
    }

    async fn lost_files(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        check: CheckpointLossCheckDepth,
    ) -> Result<Vec<FirstBadPage>, ReconcileError> {
        // InnoDB keeps each file's length in its header, and refuses a table that is missing.
        let mut lost = member.older_tables().await?;
        lost.extend(member.missing_log().await?);
        // A crash may tear an Aria page that its log then mends, so an only copy starts all the same.
        let instance = assignment.instance();
        if check == CheckpointLossCheckDepth::Pages
            && (instance.topology.in_sync || instance.source.is_some())
        {
            lost.extend(member.bad_system_files().await?);
        }
        Ok(lost)
    }

    fn major_version_of(&self, data: &Path) -> Result<Option<String>, EngineError> {
        major_version_of(data).map_err(EngineError::io("read the binary log's version"))
    }

    async fn mend_log(
        &self,
        _member: &LocalMember,
        _assignment: &MemberAssignment,
        _archived: &[ArchivedLogRun<ArchivedLogOffset>],
        _from: u64,
    ) -> Result<bool, ReconcileError> {
        // The archive has the binary log, and not InnoDB's redo log.
        Ok(false)
    }

    async fn page_format(
        &self,
        _member: &LocalMember,
        _assignment: &MemberAssignment,
    ) -> Result<Option<&'static dyn PageFormat>, ReconcileError> {
        Ok(Some(&InnodbPageFormat))
    }

    async fn lost_pages(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        only: Option<&[PathBuf]>,
        _bytes_per_s: u64,
    ) -> Result<Vec<FirstBadPage>, ReconcileError> {
        if let Err(error) = member.restore_log(assignment).await {
            tracing::warn!(instance = %assignment.id(), %error, "a deleted binary log was not restored");
        }
        let mut lost = member.older_tables().await?;
        lost.extend(member.missing_log().await?);
        lost.extend(member.bad_system_files().await?);
        lost.retain(|bad| only.is_none_or(|only| only.contains(&bad.file)));
        if let Some(server) = member.host.mysql_server(&member.resource_id) {
            lost.extend(server.unopenable_tables(only).await?);
        }
        Ok(lost)
    }

    async fn prepare_scrub(
        &self,
        _: &LocalMember,
        _: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        Ok(())
    }

    async fn log_end(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        _scan: Option<RecoverableLogEnd>,
    ) -> Result<Option<ComparableLogEnd>, ReconcileError> {
        let Some(primary) = &assignment.instance().topology.primary else {
            return Ok(None);
        };
        let epoch = assignment.instance().topology.epoch;
        let id_at = |epoch| member.mysql_server_id_at(epoch, primary);
        // MySQL numbers transactions by their server, and a promoted standby keeps its id until it restarts.
        let earlier = (assignment.instance().program() == EngineProgram::Mysql)
            .then(|| id_at(Epoch(epoch.0.saturating_sub(1))));
        let (ids, data) = (
            earlier.into_iter().chain([id_at(epoch)]),
            member.mysql_paths()?.data(),
        );
        Ok(Some(ComparableLogEnd(
            read_log(move || ids.map(|id| last_transaction(&data, id)).sum()).await?,
        )))
    }

    async fn ends_before(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        _scan: Option<RecoverableLogEnd>,
        archived: &ArchivedLogPosition,
    ) -> Result<bool, ReconcileError> {
        let own = assignment.instance().copy_name(&member.host.config.node);
        match archived {
            ArchivedLogPosition::Mariadb(place) if own.as_ref() == Some(&place.copy) => {
                Ok(log_ends_before(&member.mysql_paths()?.data(), place)?)
            }
            _ => Ok(false),
        }
    }

    async fn launch(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        start: &EngineStartOptions,
        without: &BTreeSet<String>,
    ) -> Result<RunningEngine, ReconcileError> {
        member.launch_mysql(assignment, start, without).await
    }

    async fn copy(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        from: &UpstreamPrimary,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        member.seed(assignment, from).await
    }

    async fn realign(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        _facts: &MemberStepInputs,
        to: &UpstreamPrimary,
    ) -> Result<(), ReconcileError> {
        member.rejoin_as_replica(assignment, to).await
    }

    async fn watch_unstarted(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        member
            .watch_mysql_stream(assignment, facts, false, true)
            .await
    }

    async fn prepare_copy(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
    ) -> Result<(), ReconcileError> {
        Ok(member
            .aside_mysql(assignment, place)?
            .0
            .prepare_copy()
            .await?)
    }

    async fn replay(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
        log: &LogToReplay,
        sums: Option<&mut RestoreCheckChecksums>,
    ) -> Result<(), ReconcileError> {
        let folder = place.root().join("binlog");
        let legs = member
            .download_log(assignment, place, log, RestoreLogFolder::Binlog(&folder))
            .await?
            .legs;
        let (server, mut config) = member.aside_mysql(assignment, place)?;
        config
            .parameters
            .extend(member.parameters_of_log(assignment, log)?);
        let password = admin_password();
        Ok(match sums {
            Some(sums) => {
                server
                    .replay_to_checksums(config, &password, legs, sums)
                    .await
            }
            None => server.replay(config, &password, legs, log.to).await,
        }?)
    }

    async fn drop_unapplied(
        &self,
        _member: &LocalMember,
        _assignment: &MemberAssignment,
        _place: &MemberPaths,
    ) -> Result<(), ReconcileError> {
        // A restored server never applies a relay log.
        Ok(())
    }

    async fn scan_through(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
        sums: &RestoreCheckChecksums,
    ) -> Result<ChecksumComparison, ReconcileError> {
        member.prepare_place(place)?;
        let (server, config) = member.aside_mysql(assignment, place)?;
        let running = server.start(config, &admin_password()).await?;
        let comparison = running.compare(sums).await?;
        check_data(&running).await?;
        running.process().kill().await;
        Ok(comparison)
    }
}

#[async_trait]
impl InstanceServer for RunningMysql {
    async fn make_accounts(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        member.make_mysql_accounts(assignment, self).await
    }

    async fn leave_source(&self) -> Result<(), EngineError> {
        reset_replication(self).await?;
        forget_delay(self).await?;
        self.make_writable().await
    }

    async fn renew_roles(
        &self,
        _member: &LocalMember,
        _assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        Ok(())
    }

    async fn admit_followers(
        &self,
        _member: &LocalMember,
        _assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        Ok(())
    }

    async fn reconcile_primary(
        self: Arc<Self>,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        member.keep_mysql(assignment, &self).await
    }

    async fn follow_round(
        self: Arc<Self>,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        member
            .supervise_mysql_follower(assignment, facts, &self)
            .await
    }

    async fn take_over(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        member.promote_mysql(assignment, facts, self).await
    }

    fn streams_snapshot(
        &self,
        member: &LocalMember,
        snapshot: &Snapshot,
    ) -> Result<bool, SnapshotError> {
        Ok(snapshot.failures == 0
            && member.all_nodes_read_format(|host| host.prepares_snapshots)?
            && self.streams_copy()?)
    }

    async fn snapshot_source(
        self: Arc<Self>,
        member: &LocalMember,
        assignment: &MemberAssignment,
        wanted: SnapshotAttemptInputs<'_>,
    ) -> Result<Box<dyn SnapshotCopyMethod>, SnapshotError> {
        Ok(Box::new(MysqlSnapshotSource::new(
            member, assignment, self, &wanted,
        )?))
    }

    fn upgrade_tool(
        self: Arc<Self>,
        member: &LocalMember,
        assignment: &MemberAssignment,
        wanted: &MajorUpgrade,
        place: &MemberPaths,
    ) -> Result<Arc<dyn MajorVersionUpgrader>, ReconcileError> {
        Ok(Arc::new(MysqlMajorUpgradeJob {
            tool: member.upgrade_target_mysql(assignment.instance(), wanted, place)?,
            server: self,
        }))
    }
}
