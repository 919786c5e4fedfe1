//! Implements the RDS agent's engine traits for MySQL and MariaDB.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use quorate_backup::LogRun;
use quorate_base::Epoch;
use quorate_control::Progress;
use quorate_engines::trial::TrialBench;
use quorate_engines::{
    Checksums, Comparison, EngineAccount, EngineError, LogPlace, MemberPaths, MemberRole,
    SettingInfo, UpgradeTool,
};
use quorate_integrity::{BadPage, ExtentCheck, InnodbPages, LogScan, PageFormat};
use quorate_mysql::{
    MysqlPaths, MysqlUpgradeTool, RunningMysql, admin_password, check_data, describe_mysql,
    forget_delay, last_transaction, log_ends_before, major_version_of, scan_logs, stand_alone,
};
use quorate_rds::decide::member::{MemberFacts, UpstreamFacts};
use quorate_rds::model::{LogOffset, MajorUpgrade, RestoreLog, Snapshot};
use quorate_rds::offerings::Program;

use crate::assignment::Assignment;
use crate::driver::StepError;
use crate::engine::{InstanceEngine, InstanceServer};
use crate::host::AgentHost;
use crate::laid_log::Layout;
use crate::log_check::{LogEnd, read_log};
use crate::member::{Engine, Member};
use crate::mysql::snapshot::MysqlSource;
use crate::snapshot::SnapshotError;
use crate::starts::Start;
use crate::taking::{Source, Wanted};

pub(crate) struct Mysql;

#[async_trait]
impl InstanceEngine for Mysql {
    fn holds_data(&self, member: &Member) -> Result<bool, EngineError> {
        Ok(member.mysql_paths()?.holds_data())
    }

    fn data_bytes(&self, paths: &MemberPaths, account: &EngineAccount) -> Result<u64, EngineError> {
        MysqlPaths::new(paths.root(), account)?.data_bytes()
    }

    async fn describe(
        &self,
        host: &AgentHost,
        bench: &TrialBench,
        version: &str,
    ) -> Result<Vec<SettingInfo>, String> {
        let found = host.mysql(version).map_err(|error| error.to_string())?;
        describe_mysql(bench, &found.install)
            .await
            .map_err(|error| error.to_string())
    }

    async fn make_files(&self, member: &Member, assignment: &Assignment) -> Result<(), StepError> {
        member.make_mysql_files(assignment).await
    }

    async fn waits_from_start(
        &self,
        _member: &Member,
        _assignment: &Assignment,
    ) -> Result<bool, StepError> {
        Ok(true)
    }

    async fn scan_log(
        &self,
        member: &Member,
        _assignment: &Assignment,
    ) -> Result<Option<LogScan>, StepError> {
        let data = member.mysql_paths()?.data();
        read_log(move || scan_logs(&data)).await
    }

    async fn lacks_received_log(&self, member: &Member) -> Result<bool, StepError> {
        let is_standby = member
            .marker()?
            .is_some_and(|it| it.role == MemberRole::Standby);
        let Some(received) = member.paths.received_transaction().filter(|_| is_standby) else {
            return Ok(false);
        };
        let data = member.mysql_paths()?.data();
        let last = read_log(move || last_transaction(&data, received.source)).await;
        let unreadable =
            |error: &StepError| tracing::warn!(%error, "a standby's log cannot be read");
        Ok(!last
            .inspect_err(unreadable)
            .is_ok_and(|last| last >= received.number))
    }

    async fn record_checkpoint(
        &self,
        member: &Member,
        _: &Assignment,
        due: Option<u64>,
    ) -> Result<Option<u64>, StepError> {
        Ok(member.record_versions(due).await?)
    }

    async fn lost_files(
        &self,
        member: &Member,
        assignment: &Assignment,
        check: ExtentCheck,
    ) -> Result<Vec<BadPage>, StepError> {
        // InnoDB keeps each file's length in its header, and refuses a table that is missing.
        let mut lost = member.older_tables().await?;
        lost.extend(member.missing_log().await?);
        // A crash may tear an Aria page that its log then mends, so an only copy starts all the same.
        let instance = assignment.instance();
        if check == ExtentCheck::Pages && (instance.topology.in_sync || instance.source.is_some()) {
            lost.extend(member.bad_system_files().await?);
        }
        Ok(lost)
    }

    fn major_version_of(&self, data: &Path) -> Result<Option<String>, EngineError> {
        major_version_of(data).map_err(EngineError::io("read the binary log's version"))
    }

    async fn mend_log(
        &self,
        _member: &Member,
        _assignment: &Assignment,
        _archived: &[LogRun<LogOffset>],
        _from: u64,
    ) -> Result<bool, StepError> {
        // The archive has the binary log, and not InnoDB's redo log.
        Ok(false)
    }

    async fn page_format(
        &self,
        _member: &Member,
        _assignment: &Assignment,
    ) -> Result<Option<&'static dyn PageFormat>, StepError> {
        Ok(Some(&InnodbPages))
    }

    async fn lost_pages(
        &self,
        member: &Member,
        assignment: &Assignment,
        only: Option<&[PathBuf]>,
        _bytes_per_s: u64,
    ) -> Result<Vec<BadPage>, StepError> {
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

    async fn prepare_scrub(&self, _: &Member, _: &Assignment) -> Result<(), StepError> {
        Ok(())
    }

    async fn log_end(
        &self,
        member: &Member,
        assignment: &Assignment,
        _scan: Option<LogScan>,
    ) -> Result<Option<LogEnd>, StepError> {
        let Some(primary) = &assignment.instance().topology.primary else {
            return Ok(None);
        };
        let epoch = assignment.instance().topology.epoch;
        let id_at = |epoch| member.mysql_server_id_at(epoch, primary);
        // MySQL numbers transactions by their server, and a promoted standby keeps its id until it restarts.
        let earlier = (assignment.instance().program() == Program::Mysql)
            .then(|| id_at(Epoch(epoch.0.saturating_sub(1))));
        let (ids, data) = (
            earlier.into_iter().chain([id_at(epoch)]),
            member.mysql_paths()?.data(),
        );
        Ok(Some(LogEnd(
            read_log(move || ids.map(|id| last_transaction(&data, id)).sum()).await?,
        )))
    }

    async fn ends_before(
        &self,
        member: &Member,
        assignment: &Assignment,
        _scan: Option<LogScan>,
        archived: &LogPlace,
    ) -> Result<bool, StepError> {
        let own = assignment.instance().copy_name(&member.host.config.node);
        match archived {
            LogPlace::Mariadb(place) if own.as_ref() == Some(&place.copy) => {
                Ok(log_ends_before(&member.mysql_paths()?.data(), place)?)
            }
            _ => Ok(false),
        }
    }

    async fn launch(
        &self,
        member: &Member,
        assignment: &Assignment,
        start: &Start,
        without: &BTreeSet<String>,
    ) -> Result<Engine, StepError> {
        member.launch_mysql(assignment, start, without).await
    }

    async fn copy(
        &self,
        member: &mut Member,
        assignment: &Assignment,
        from: &UpstreamFacts,
    ) -> Result<Progress, StepError> {
        member.seed(assignment, from).await
    }

    async fn realign(
        &self,
        member: &mut Member,
        assignment: &Assignment,
        _facts: &MemberFacts,
        to: &UpstreamFacts,
    ) -> Result<(), StepError> {
        member.return_to(assignment, to).await
    }

    async fn watch_unstarted(
        &self,
        member: &mut Member,
        assignment: &Assignment,
        facts: &MemberFacts,
    ) -> Result<Progress, StepError> {
        member
            .watch_mysql_stream(assignment, facts, false, true)
            .await
    }

    async fn prepare_copy(
        &self,
        member: &Member,
        assignment: &Assignment,
        place: &MemberPaths,
    ) -> Result<(), StepError> {
        Ok(member
            .aside_mysql(assignment, place)?
            .0
            .prepare_copy()
            .await?)
    }

    async fn replay(
        &self,
        member: &Member,
        assignment: &Assignment,
        place: &MemberPaths,
        log: &RestoreLog,
        sums: Option<&mut Checksums>,
    ) -> Result<(), StepError> {
        let folder = place.root().join("binlog");
        let legs = member
            .lay_log(assignment, place, log, Layout::Binlog(&folder))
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
        _member: &Member,
        _assignment: &Assignment,
        _place: &MemberPaths,
    ) -> Result<(), StepError> {
        // A restored server never applies a relay log.
        Ok(())
    }

    async fn scan_through(
        &self,
        member: &Member,
        assignment: &Assignment,
        place: &MemberPaths,
        sums: &Checksums,
    ) -> Result<Comparison, StepError> {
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
        member: &Member,
        assignment: &Assignment,
    ) -> Result<(), StepError> {
        member.make_mysql_accounts(assignment, self).await
    }

    async fn leave_source(&self) -> Result<(), EngineError> {
        stand_alone(self).await?;
        forget_delay(self).await?;
        self.lead().await
    }

    async fn renew_roles(
        &self,
        _member: &Member,
        _assignment: &Assignment,
    ) -> Result<(), StepError> {
        Ok(())
    }

    async fn admit_followers(
        &self,
        _member: &Member,
        _assignment: &Assignment,
    ) -> Result<(), StepError> {
        Ok(())
    }

    async fn lead_round(
        self: Arc<Self>,
        member: &mut Member,
        assignment: &Assignment,
    ) -> Result<Progress, StepError> {
        member.keep_mysql(assignment, &self).await
    }

    async fn follow_round(
        self: Arc<Self>,
        member: &mut Member,
        assignment: &Assignment,
        facts: &MemberFacts,
    ) -> Result<Progress, StepError> {
        member
            .supervise_mysql_follower(assignment, facts, &self)
            .await
    }

    async fn take_over(
        &self,
        member: &mut Member,
        assignment: &Assignment,
        facts: &MemberFacts,
    ) -> Result<(), StepError> {
        member.promote_mysql(assignment, facts, self).await
    }

    fn streams_snapshot(
        &self,
        member: &Member,
        snapshot: &Snapshot,
    ) -> Result<bool, SnapshotError> {
        Ok(snapshot.failures == 0
            && member.all_nodes(|host| host.prepares_snapshots)?
            && self.streams_copy()?)
    }

    async fn snapshot_source(
        self: Arc<Self>,
        member: &Member,
        assignment: &Assignment,
        wanted: Wanted<'_>,
    ) -> Result<Box<dyn Source>, SnapshotError> {
        Ok(Box::new(MysqlSource::new(
            member, assignment, self, &wanted,
        )?))
    }

    fn upgrade_tool(
        self: Arc<Self>,
        member: &Member,
        assignment: &Assignment,
        wanted: &MajorUpgrade,
        place: &MemberPaths,
    ) -> Result<Arc<dyn UpgradeTool>, StepError> {
        Ok(Arc::new(MysqlUpgradeTool {
            tool: member.later_mysql(assignment.instance(), wanted, place)?,
            server: self,
        }))
    }
}
