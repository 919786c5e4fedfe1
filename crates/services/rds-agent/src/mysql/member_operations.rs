//! MySQL or MariaDB as an instance's engine: its data, its start, its accounts and parameters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_base::NodeId;
use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::EngineError;
use quorate_mysql::{
    MysqlConfig, MysqlEnvironment, MysqlInitialAccounts, MysqlPaths, MysqlRole, MysqlServer,
    PasswordHash, REPLICATION_USER, RunningMysql, SemiSyncRole, admin_password, bootstrap,
    install_in_place, keep_external_source, keep_logs, keep_own_accounts, logged_caveats,
    note_disabled_events, purge_logs_beyond, server_id, set_audit,
};
use quorate_rds::decide::member::MemberDataProvenance;
use quorate_rds::model::{EventCategory, PrimaryOrStandby};
use quorate_rds::offerings::{AuditPluginSetting, EngineProgram, audit_settings};
use quorate_region::EngineCertificateIssuer;

use crate::assignment::MemberAssignment;
use crate::engine_start::{EngineStartOptions, START_TIMEOUT, limits};
use crate::lease_fencing::deadline;
use crate::log_archiver::is_archived;
use crate::member_state::{LocalMember, RunningEngine};
use crate::reconcile_loop::ReconcileError;
use crate::version_selection::RecordedVersionCorrection;

/// The interval between checks of the binlogs' size against the instance's free storage.
const CHECK_LOGS_EVERY: Duration = Duration::from_secs(2);

fn first_accounts(assignment: &MemberAssignment) -> Result<MysqlInitialAccounts, EngineError> {
    let settings = &assignment.instance().settings;
    Ok(MysqlInitialAccounts {
        master_user: settings.master_username.clone(),
        master_hash: PasswordHash::parse(settings.master_verifier.expose())?,
        follower_subject: EngineCertificateIssuer::client_subject(REPLICATION_USER),
        database: settings.db_name.clone(),
    })
}

impl LocalMember {
    pub(super) fn mysql_paths(&self) -> Result<MysqlPaths, EngineError> {
        MysqlPaths::new(self.paths.root(), &self.host.account)
    }

    /// Initializes an empty MySQL or MariaDB data folder.
    pub(super) async fn make_mysql_files(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        let paths = self.mysql_paths()?;
        self.host.account.make_private_dir(&paths.data())?;
        let host = self
            .host
            .mysql(&assignment.instance().settings.engine_version)?;
        let settings = assignment.wanted()?.settings;
        let lower_case = settings.get(quorate_mysql::LOWER_CASE).map(String::as_str);
        Ok(install_in_place(&host, &paths, lower_case).await?)
    }

    pub(super) async fn launch_mysql(
        &self,
        assignment: &MemberAssignment,
        start: &EngineStartOptions,
        without: &BTreeSet<String>,
    ) -> Result<RunningEngine, ReconcileError> {
        let recorded = &assignment.instance().settings.engine_version;
        let host: MysqlEnvironment = self.host.mysql_now(recorded).await?;
        let version = RecordedVersionCorrection::new(recorded, &host.install.version.to_string());
        let follows = start.upstream.as_ref();
        let config = MysqlConfig {
            listen: start.listen,
            server_id: self.mysql_server_id(assignment, &self.host.config.node),
            parameters: assignment.wanted_without(without)?.settings,
            role: MysqlRole::Writer {
                doublewrite: true,
                in_order: false,
                replicates: follows.is_some(),
                pair: self.semi_sync_role(assignment, start)?,
            },
            // Start read-only if the storage is full. The first supervision pass sets read-only mode again, with the accounts that
            // may still write.
            reads_only: self.data.reads_only(),
            aurora: None,
            token_server: self.host.token_server(&self.resource_id),
        };
        let paths = self.mysql_paths()?;
        let server = MysqlServer::new(host, paths, limits(assignment.instance()));
        let running = server.launch(config, &admin_password()).await?;
        let lease = &self.host.lease;
        let until = start.fenced.then(|| deadline(*lease.watch().borrow()));
        running.process().set_lease(until);
        let server = Arc::new(running);
        let digest = assignment.wanted()?.digest();
        let leads = follows.is_none();
        let class = &assignment.instance().settings.class;
        let engine = RunningEngine::new(
            server.clone(),
            leads,
            digest,
            version,
            class,
            start.fenced,
            self,
        );
        let ready = async {
            server.wait_ready(START_TIMEOUT).await?;
            match self.paths.received_transaction().filter(|_| !leads) {
                Some(received) => server.find_log_hole(received.source).await,
                None => Ok(()),
            }
        };
        if let Err(e) = ready.await {
            engine.server.process().kill().await;
            return Err(e.into());
        }
        Ok(engine)
    }

    /// This MySQL server's role in semi-synchronous replication.
    fn semi_sync_role(
        &self,
        assignment: &MemberAssignment,
        start: &EngineStartOptions,
    ) -> Result<SemiSyncRole, EngineError> {
        let instance = assignment.instance();
        let topology = &instance.topology;
        Ok(match topology.role_of(&self.host.config.node) {
            Some(PrimaryOrStandby::Standby) => match self.copy(instance)? {
                MemberDataProvenance::Led(_) => SemiSyncRole::Returns,
                _ => SemiSyncRole::Answers,
            },
            // A standby that restarts during its promotion keeps the semi-sync replica role: it has yet to apply the events that it
            // acknowledged.
            _ if start.upstream.is_some() && instance.source.is_none() => SemiSyncRole::Answers,
            _ if start.waits_for.is_some() => SemiSyncRole::Waits,
            _ => SemiSyncRole::Apart,
        })
    }

    /// The server id, which differs in each epoch. Otherwise a replaced primary would skip events that it once wrote itself and
    /// has rolled back.
    pub(super) fn mysql_server_id(&self, assignment: &MemberAssignment, node: &NodeId) -> u32 {
        self.mysql_server_id_at(assignment.instance().topology.epoch, node)
    }

    pub(super) fn mysql_server_id_at(&self, epoch: quorate_base::Epoch, node: &NodeId) -> u32 {
        server_id(&format!("{}/{node}/{epoch}", self.resource_id))
    }

    /// Creates the SQL accounts and the first database of a new instance. It is idempotent.
    pub(super) async fn make_mysql_accounts(
        &self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<(), ReconcileError> {
        Ok(bootstrap(server, &first_accounts(assignment)?).await?)
    }

    /// The MySQL-specific part of a primary's supervision pass, such as applying the requested parameters and credentials.
    pub(super) async fn keep_mysql(
        &mut self,
        assignment: &MemberAssignment,
        server: &Arc<RunningMysql>,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.watch_data(assignment).await;
        self.storage_full = self.data.is_disk_full;
        self.keep_archiving(assignment)?;
        self.reconcile_checksums(assignment)?;
        self.report_as_primary(assignment);
        if self.keep_upgrade(assignment, server.clone()).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if self.keep_mysql_in_step(assignment, server).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if keep_own_accounts(server, Some(&first_accounts(assignment)?)).await? {
            let message = "The accounts that Quorate needs in the database were removed or changed, and have been restored";
            assignment
                .emit_event(&self.host, message, EventCategory::Notification)
                .await?;
        }
        if self.keep_mysql_writes(assignment, server).await?
            || self.keep_mysql_parameters(assignment, server).await?
        {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if self.keep_password(assignment, server.as_ref()).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.keep_audit(assignment, server).await?;
        keep_logs(server, self.log_needed_from(assignment)?).await?;
        keep_external_source(server, &self.resource_id).await?;
        let has_copies = !assignment.replicas.is_empty()
            || assignment.instance().topology.followers().next().is_some();
        // Treat log archiving like a follower here, because a restore applies the binlog as a follower does.
        if has_copies || is_archived(assignment.instance()) {
            note_disabled_events(server).await?;
            // Only log an error: failing this supervision pass would delay the next poll of the standby.
            if let Err(error) = self.report_caveats(assignment, server).await {
                tracing::warn!(instance = %assignment.id(), %error, "the log was not checked for statements that copies apply differently");
            }
        }
        if !has_copies && let Err(error) = self.fit_binary_logs(assignment, server).await {
            tracing::warn!(instance = %assignment.id(), %error, "binary logs were not fitted into the storage");
        }
        self.drop_mirror().await?;
        Ok(DatabaseMemberReconcileOutcome::Steady)
    }

    /// Removes binary logs that nobody needs before their one-hour retention ends, if they exceed the free storage.
    async fn fit_binary_logs(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<(), ReconcileError> {
        let rests = self
            .data
            .logs_checked_at
            .is_some_and(|at| at.elapsed() < CHECK_LOGS_EVERY);
        let Some(free_bytes) = self.data_report().free_bytes.filter(|_| !rests) else {
            return Ok(());
        };
        self.data.logs_checked_at = Some(Instant::now());
        let archived_until = self.archived_until()?;
        // Keep all binlogs while a snapshot in progress, or log archiving that is about to begin, may need them.
        if self.taking.is_some() || (is_archived(assignment.instance()) && archived_until.is_none())
        {
            return Ok(());
        }
        if purge_logs_beyond(server, free_bytes, archived_until).await?
            && !self.data.has_reported_purge
        {
            let message = "Binary logs are removed early, because they exceed the free storage. Backups are not affected.";
            assignment
                .emit_event(&self.host, message, EventCategory::Notification)
                .await?;
            self.data.has_reported_purge = true;
        }
        Ok(())
    }

    /// Makes a MySQL or MariaDB primary read-only for clients, or writable again. Returns true if that changed.
    pub(crate) async fn keep_mysql_writes(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<bool, ReconcileError> {
        let reads_only = self.data.reads_only();
        let Some(engine) = self.engine.as_mut() else {
            return Ok(false);
        };
        // Check the server's own state too: one that started read-only for lack of storage may have space again before its first
        // poll.
        if engine.reads_only == reads_only && server.is_full().await == reads_only {
            return Ok(false);
        }
        if !reads_only {
            server.allow_writes().await?;
        } else if !server
            .stop_writes(&assignment.instance().settings.master_username)
            .await?
        {
            return Ok(false);
        }
        engine.reads_only = reads_only;
        Ok(true)
    }

    /// Tells users of statements that make replicas diverge, once for each kind while the server runs.
    async fn report_caveats(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<(), ReconcileError> {
        for caveat in logged_caveats(server).await? {
            if self
                .engine
                .as_mut()
                .is_some_and(|engine| engine.caveats.insert(caveat))
            {
                assignment
                    .emit_event(&self.host, &caveat.to_string(), EventCategory::Notification)
                    .await?;
            }
        }
        Ok(())
    }

    /// Configures the server's audit log, as its option group says.
    pub(super) async fn keep_audit(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<(), ReconcileError> {
        let Some(engine) = self.engine.as_mut() else {
            return Ok(());
        };
        if engine.audit.as_ref() == Some(&assignment.audit) {
            return Ok(());
        }
        let settings = assignment.audit.as_ref().map(|set| {
            let known = audit_settings(EngineProgram::Mariadb).iter();
            let value = |known: &AuditPluginSetting| {
                let set = set.get(known.name).map_or(known.default, String::as_str);
                (known.name.to_lowercase(), set.to_owned())
            };
            known.map(value).collect::<Vec<_>>()
        });
        set_audit(server, settings.as_deref()).await?;
        engine.audit = Some(assignment.audit.clone());
        Ok(())
    }

    /// Applies the desired parameters to the server, if they changed. Returns whether the instance's record was updated to say so.
    pub(super) async fn keep_mysql_parameters(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<bool, ReconcileError> {
        let digest = self.apply_mysql_parameters(assignment, server).await?;
        self.note_parameters(assignment, digest, server.settings_taken().await)
            .await
    }

    /// Applies the desired parameters to the server, if they changed. Returns their digest.
    pub(super) async fn apply_mysql_parameters(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<String, ReconcileError> {
        let wanted = assignment.wanted()?;
        let digest = wanted.digest();
        if let Some(engine) = self.engine.as_mut().filter(|e| e.digest != digest) {
            server.set_parameters(wanted.settings).await?;
            engine.digest.clone_from(&digest);
        }
        Ok(digest)
    }
}
