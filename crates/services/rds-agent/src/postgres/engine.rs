//! Implements the RDS agent's engine traits for PostgreSQL.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use quorate_backup::ArchivedLogRun;
use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::smoke_test::SmokeTestEnvironment;
use quorate_engines::{
    ArchivedLogPosition, ArchivedWalPosition, ChecksumComparison, DataFolderState, EngineError,
    EngineOsAccount, EngineParameterInfo, MajorVersionUpgrader, MemberPaths, RestoreCheckChecksums,
};
use quorate_integrity::{
    CheckpointLossCheckDepth, FirstBadPage, PageFormat, PostgresPageFormat, RecoverableLogEnd,
};
use quorate_postgres::{
    PostgresUpgrade, PostgresUpgradeTool, RunningPostgres, check_data, describe_postgres,
    renew_roles, scan_wal, waits_from_start,
};
use quorate_rds::decide::member::{MemberStepInputs, UpstreamPrimary};
use quorate_rds::model::{ArchivedLogOffset, LogToReplay, MajorUpgrade, Snapshot};

use crate::agent_context::NodeAgentContext;
use crate::archived_log_fetch::RestoreLogFolder;
use crate::assignment::MemberAssignment;
use crate::engine_start::{EngineStartOptions, START_TIMEOUT};
use crate::engine_traits::{EngineDataFolderOperations, InstanceServer};
use crate::member_state::{LocalMember, RunningEngine};
use crate::postgres::primary::keep_slots;
use crate::postgres::snapshot::PostgresSnapshotSource;
use crate::primary_log_loss_check::{ComparableLogEnd, read_log};
use crate::reconcile_loop::ReconcileError;
use crate::snapshot::{SnapshotError, is_last_attempt};
use crate::snapshot_attempt::{SnapshotAttemptInputs, SnapshotCopyMethod};

pub(crate) struct PostgresEngine;

#[async_trait]
impl EngineDataFolderOperations for PostgresEngine {
    fn holds_data(&self, member: &LocalMember) -> Result<bool, EngineError> {
        Ok(member.paths.data_state() == DataFolderState::Whole)
    }

    fn data_bytes(
        &self,
        paths: &MemberPaths,
        _account: &EngineOsAccount,
    ) -> Result<u64, EngineError> {
        paths.data_bytes()
    }

    async fn describe(
        &self,
        host: &NodeAgentContext,
        bench: &SmokeTestEnvironment,
        version: &str,
    ) -> Result<Vec<EngineParameterInfo>, String> {
        let found = host.postgres(version).map_err(|error| error.to_string())?;
        describe_postgres(bench, &found.install)
            .await
            .map_err(|error| error.to_string())
    }

    async fn make_files(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        Ok(member.tools(assignment)?.initdb().await?)
    }

    async fn waits_from_start(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<bool, ReconcileError> {
        let host = member
            .host
            .postgres_now(&assignment.instance().settings.engine_version)
            .await?;
        Ok(waits_from_start(host.install.version()))
    }

    async fn scan_log(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<Option<RecoverableLogEnd>, ReconcileError> {
        let control = member.tools(assignment)?.controldata().await?;
        let data = member.paths.data();
        read_log(move || scan_wal(&data, &control, control.redo)).await
    }

    async fn lacks_received_log(&self, _member: &LocalMember) -> Result<bool, ReconcileError> {
        Ok(false)
    }

    async fn record_checkpoint(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        recorded: Option<u64>,
    ) -> Result<Option<u64>, ReconcileError> {
        member.record_extent(assignment, recorded).await
    }

    async fn lost_files(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        check: CheckpointLossCheckDepth,
    ) -> Result<Vec<FirstBadPage>, ReconcileError> {
        member.lost_since_checkpoint(assignment, check).await
    }

    fn major_version_of(&self, data: &Path) -> Result<Option<String>, EngineError> {
        match std::fs::read_to_string(data.join("PG_VERSION")) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            read => Ok(Some(
                read.map_err(EngineError::io("read PG_VERSION"))?
                    .trim()
                    .to_owned(),
            )),
        }
    }

    async fn mend_log(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        archived: &[ArchivedLogRun<ArchivedLogOffset>],
        from: u64,
    ) -> Result<bool, ReconcileError> {
        member.mend_wal(assignment, archived, from).await
    }

    async fn page_format(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<Option<&'static dyn PageFormat>, ReconcileError> {
        let control = member.tools(assignment)?.controldata().await?;
        Ok(control.has_checksums.then_some(&PostgresPageFormat))
    }

    async fn lost_pages(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        only: Option<&[PathBuf]>,
        bytes_per_s: u64,
    ) -> Result<Vec<FirstBadPage>, ReconcileError> {
        let (data, control) = (
            member.paths.data(),
            member.tools(assignment)?.controldata().await?,
        );
        let mut lost = Vec::from_iter(
            read_log(move || quorate_postgres::damaged_history(&data, &control)).await?,
        );
        if lost.is_empty() {
            lost = member
                .lost_since_checkpoint(assignment, CheckpointLossCheckDepth::Pages)
                .await?;
        }
        lost.retain(|bad| only.is_none_or(|only| only.contains(&bad.file)));
        if lost.is_empty() {
            lost = member.compare_pages(assignment, only, bytes_per_s).await?;
        }
        Ok(lost)
    }

    async fn prepare_scrub(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        // A checkpoint would end the record that shows a lost file.
        if member
            .lost_since_checkpoint(assignment, CheckpointLossCheckDepth::Pages)
            .await?
            .is_empty()
        {
            member
                .host
                .postgres_server(&member.resource_id)?
                .checkpoint()
                .await?;
        }
        Ok(())
    }

    async fn log_end(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        scan: Option<RecoverableLogEnd>,
    ) -> Result<Option<ComparableLogEnd>, ReconcileError> {
        Ok(match scan {
            Some(scan) => Some(ComparableLogEnd(scan.end)),
            None => wal_end(member, assignment)
                .await?
                .map(|end| ComparableLogEnd(end.position.0)),
        })
    }

    async fn ends_before(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        scan: Option<RecoverableLogEnd>,
        archived: &ArchivedLogPosition,
    ) -> Result<bool, ReconcileError> {
        let ArchivedLogPosition::Postgres(archived) = archived else {
            return Ok(false);
        };
        let end = wal_end(member, assignment).await?;
        Ok(scan.is_some_and(|scan| scan.end < archived.position.0)
            || end.is_some_and(|end| {
                (end.timeline, end.position) < (archived.timeline, archived.position)
            }))
    }

    async fn launch(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        start: &EngineStartOptions,
        without: &BTreeSet<String>,
    ) -> Result<RunningEngine, ReconcileError> {
        member.launch_postgres(assignment, start, without).await
    }

    async fn copy(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        from: &UpstreamPrimary,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        member.copy_from(assignment, from).await
    }

    async fn realign(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
        to: &UpstreamPrimary,
    ) -> Result<(), ReconcileError> {
        member.rewind_to(assignment, facts, to).await
    }

    async fn watch_unstarted(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        member.watch_stream(assignment, facts, false).await
    }

    async fn prepare_copy(
        &self,
        _member: &LocalMember,
        _assignment: &MemberAssignment,
        _place: &MemberPaths,
    ) -> Result<(), ReconcileError> {
        // A copy of PostgreSQL's data needs no prepare step: the server recovers when it starts.
        Ok(())
    }

    async fn replay(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
        log: &LogToReplay,
        sums: Option<&mut RestoreCheckChecksums>,
    ) -> Result<(), ReconcileError> {
        let folder = place.data().join("pg_wal");
        let laid = member
            .download_log(assignment, place, log, RestoreLogFolder::Wal(&folder))
            .await?;
        let (server, config, control) = member.temporary_postgres(assignment, place).await?;
        // If no transaction follows the restore target, recover to the end of the WAL.
        let to = log.to.filter(|_| laid.goes_beyond);
        let is_marked = !member.restores_replica(assignment)?;
        Ok(match sums {
            Some(sums) => server.replay_to_checksums(config, &control, sums).await,
            None => server.replay(config, &control, to, is_marked).await,
        }?)
    }

    async fn drop_unapplied(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
    ) -> Result<(), ReconcileError> {
        member.prepare_place(place)?;
        let (server, config, control) = member.temporary_postgres(assignment, place).await?;
        Ok(server.replay_to_end_of_backup(config, &control).await?)
    }

    async fn scan_through(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
        place: &MemberPaths,
        sums: &RestoreCheckChecksums,
    ) -> Result<ChecksumComparison, ReconcileError> {
        member.prepare_place(place)?;
        let (server, config, _) = member.temporary_postgres(assignment, place).await?;
        let running = server.start(config, None, START_TIMEOUT).await?;
        // Compare the checksums first, because the integrity check changes the data.
        let comparison = running.compare(sums).await?;
        check_data(&running).await?;
        running.process().kill().await;
        Ok(comparison)
    }
}

#[async_trait]
impl InstanceServer for RunningPostgres {
    async fn make_accounts(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        member.make_roles(assignment, self).await
    }

    async fn renew_roles(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        let version = member.postgres(assignment)?.install.version();
        Ok(renew_roles(
            self,
            version,
            &assignment.instance().settings.master_username,
        )
        .await?)
    }

    async fn admit_followers(
        &self,
        member: &LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        // Write a checkpoint on the new primary, because its followers' rewinds need one.
        self.checkpoint().await?;
        keep_slots(&*self.admin().await?, &member.wanted_slots(assignment)).await
    }

    async fn reconcile_primary(
        self: Arc<Self>,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        member.keep_postgres(assignment, &self).await
    }

    async fn follow_round(
        self: Arc<Self>,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        member
            .supervise_postgres_follower(assignment, facts, &self)
            .await
    }

    async fn take_over(
        &self,
        member: &mut LocalMember,
        assignment: &MemberAssignment,
        facts: &MemberStepInputs,
    ) -> Result<(), ReconcileError> {
        member.promote_postgres(assignment, facts, self).await
    }

    fn streams_snapshot(
        &self,
        _member: &LocalMember,
        snapshot: &Snapshot,
    ) -> Result<bool, SnapshotError> {
        Ok(!is_last_attempt(snapshot))
    }

    async fn snapshot_source(
        self: Arc<Self>,
        member: &LocalMember,
        assignment: &MemberAssignment,
        wanted: SnapshotAttemptInputs<'_>,
    ) -> Result<Box<dyn SnapshotCopyMethod>, SnapshotError> {
        Ok(Box::new(
            PostgresSnapshotSource::new(member, assignment, &self, wanted).await?,
        ))
    }

    fn upgrade_tool(
        self: Arc<Self>,
        member: &LocalMember,
        assignment: &MemberAssignment,
        wanted: &MajorUpgrade,
        place: &MemberPaths,
    ) -> Result<Arc<dyn MajorVersionUpgrader>, ReconcileError> {
        let old = member.postgres(assignment)?;
        let new = member.host.postgres(&wanted.to)?;
        Ok(Arc::new(PostgresUpgradeTool {
            tool: PostgresUpgrade::new(old, new, member.paths.clone(), place.clone()),
            later: member.upgrade_target_postgres(assignment.instance(), wanted, place)?,
            server: self,
        }))
    }
}

async fn wal_end(
    member: &LocalMember,
    assignment: &MemberAssignment,
) -> Result<Option<ArchivedWalPosition>, ReconcileError> {
    let control = member.tools(assignment)?.controldata().await?;
    let data = member.paths.data();
    read_log(move || quorate_postgres::wal_end(&data, &control)).await
}
