//! The writer's engine: its initial accounts, parameters, passwords and reports.

use std::path::Path;

use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::EngineError;
use quorate_mysql::UNREPEATABLE;
use quorate_rds::clusters::model::{AuroraEngineState, AuroraMemberReport};
use quorate_rds::clusters::record_changes;
use quorate_rds::model::{EngineParameterStatus, EventCategory};
use quorate_rds_agent::ReconcileError;
use tokio::time::Instant;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::{EngineRole, ServerProcessHandle};
use crate::agent::member_state::LocalMemberState;

/// Updates the objects that an earlier release created in the engine. If that fails, the engine serves as before.
pub(super) async fn update_internal_objects(
    assignment: &MemberCatalogSnapshot,
    server: &ServerProcessHandle,
) {
    if let Err(error) = server
        .cluster
        .keep_up(&assignment.cluster().settings.master_username)
        .await
    {
        tracing::warn!(%error, "objects that an earlier version created in the engine could not be updated");
    }
}

impl LocalMemberState {
    pub(super) async fn start_writer(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        self.settle_upgrade(assignment).await?;
        if assignment.cluster().holds_files_of_source() {
            forget_slots(&self.paths.data())?;
        }
        let part = self.role_of_writer(assignment).await?;
        self.start_engine(assignment, part).await?;
        self.begin_to_serve(assignment).await
    }

    /// Creates any missing database accounts, then records in the catalog that the engine is serving, which opens the endpoints.
    pub(super) async fn begin_to_serve(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let Some(server) = self.server() else {
            return Ok(());
        };
        let is_first = assignment.cluster().credentials_applied.is_none();
        let takes_writes = self.takes_writes();
        if takes_writes && assignment.cluster().replicates.is_some() {
            server.cluster.stand_alone().await?;
        }
        if is_first && !self.bootstrapped {
            server.cluster.make_accounts(self, assignment).await?;
        } else if takes_writes
            && assignment.member().pause.is_some()
            && !assignment.cluster().upgrades.unfinished
        {
            // Open the endpoints early: a client is waiting, and the engine has served with these accounts before.
            self.open_endpoints(assignment, &server).await?;
            update_internal_objects(assignment, &server).await;
            return Ok(());
        } else if takes_writes {
            if assignment.cluster().upgrades.unfinished {
                server.cluster.renew_roles(self, assignment).await?;
            }
            update_internal_objects(assignment, &server).await;
            // Drop the blue/green publications and subscriptions that came with copied files: users cannot remove them.
            if assignment.cluster().holds_files_of_source()
                && assignment.cluster().access.is_open()
                && let Err(error) = server.sql.cutover().unlink().await
            {
                tracing::warn!(%error, "a restored database may keep objects of a blue/green deployment");
            }
        }
        self.open_endpoints(assignment, &server).await
    }

    pub(super) async fn open_endpoints(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<(), ReconcileError> {
        let settings = &assignment.cluster().settings;
        let is_first = assignment.cluster().credentials_applied.is_none();
        let takes_writes = self.takes_writes();
        self.bootstrapped = true;
        let address = server.sql.address().await;
        let fingerprint = settings.master_verifier.fingerprint();
        let digest = self.engine.as_ref().map_or("", |engine| &engine.digest);
        let applied = assignment.member().parameters_applied.restarted(digest);
        assignment
            .change(&self.host, |cluster, at| {
                let mut record = record_changes::writer_serves(cluster, at, address)?;
                record = record_changes::parameters_taken(&record, at, &applied).unwrap_or(record);
                if takes_writes {
                    record.replicates.take_if(|source| source.promoted);
                }
                if is_first {
                    record = record_changes::credentials_taken(&record, at, &fingerprint)
                        .unwrap_or(record);
                }
                Some(record)
            })
            .await
    }

    pub(super) fn takes_writes(&self) -> bool {
        self.engine
            .as_ref()
            .is_some_and(|engine| engine.part == EngineRole::Writes)
    }

    /// Runs one periodic supervision pass over a running writer.
    pub(super) async fn supervise_writer(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let Some(server) = self.server() else {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        };
        if self.is_promoted(assignment) {
            return self
                .promote_replica(assignment, &server)
                .await
                .map(|()| DatabaseMemberReconcileOutcome::Done);
        }
        if self.keep_demotion(assignment, &server).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        let is_promoting = assignment
            .cluster()
            .replicates
            .as_ref()
            .is_some_and(|source| source.promoted);
        if !assignment.cluster().runs(assignment.member())
            || !assignment.cluster().is_serving()
            || is_promoting
        {
            self.begin_to_serve(assignment).await?;
        }
        let following = self.follow_source(assignment, &server).await?;
        if let Some(following) = &following
            && following.paused
            && self.stops_for_higher_limits(assignment, &server).await?
        {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        let (lag_ms, trouble) = following.map_or((None, None), |f| (f.lag_ms, f.trouble));
        let detail = self.storage_trouble().or(trouble);
        self.send_report(AuroraMemberReport {
            engine: AuroraEngineState::Writing,
            epoch: assignment.epoch(),
            gave_up: false,
            is_idle: self.is_idle(assignment),
            lag_ms,
            detail,
        });
        if self.keep_version(assignment).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        if self.keep_upgrade(assignment, &server).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.keep_statistics(assignment, &server).await?;
        if self.crash_on_order().await || self.keep_password(assignment, &server).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.keep_readers_equal(assignment, &server).await?;
        server.cluster.keep_logs().await?;
        if assignment.cluster().followed().is_none() {
            self.keep_checkpoints(assignment, &server);
            server
                .cluster
                .keep_configuration(&assignment.cluster().resource_id)
                .await?;
        }
        self.keep_parameters(assignment, &server).await
    }

    /// Has the readers restart once the writer has logged a nondeterministic statement.
    async fn keep_readers_equal(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<(), ReconcileError> {
        self.has_unrepeatable |= server.cluster.has_logged_unrepeatable().await?;
        if !self.has_unrepeatable {
            return Ok(());
        }
        let message = format!(
            "Readers restart, because {UNREPEATABLE}. Replica clusters may have other values in that column: create them again"
        );
        let event = Some((message.as_str(), EventCategory::Notification));
        assignment
            .change_with_event(&self.host, event, |cluster, at| {
                let mut record = cluster.clone();
                record.unrepeatable_at = Some(at.now);
                Some(record)
            })
            .await?;
        self.has_unrepeatable = false;
        Ok(())
    }

    /// Writes the running engine's version to the cluster's record, if the host had another version than the recorded one.
    async fn keep_version(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<bool, ReconcileError> {
        let recorded = &assignment.cluster().settings.engine_version;
        let taken = self.engine.as_ref().map(|engine| &engine.version);
        let Some((taken, runs)) = taken.and_then(|t| Some((t, t.correction(recorded)?))) else {
            return Ok(false);
        };
        let (message, category) = taken.event("Database cluster");
        assignment
            .change_with_event(&self.host, Some((&message, category)), |cluster, at| {
                record_changes::version_taken(cluster, at, recorded, runs)
            })
            .await?;
        Ok(true)
    }

    /// The status message while the volume is unwritable.
    fn storage_trouble(&mut self) -> Option<String> {
        let status = self.mount_state()?.volume?;
        self.storage.poll(&status, Instant::now())
    }

    /// Applies a master password that was asked for, once. A replica cluster keeps its source's.
    async fn keep_password(
        &self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<bool, ReconcileError> {
        let settings = &assignment.cluster().settings;
        let fingerprint = settings.master_verifier.fingerprint();
        let is_applied = assignment.cluster().credentials_applied.as_ref() == Some(&fingerprint);
        if is_applied || assignment.cluster().followed().is_some() {
            return Ok(false);
        }
        if assignment.cluster().inherited_password.as_ref() != Some(&fingerprint) {
            let verifier = settings.master_verifier.expose();
            let sql = &server.sql;
            sql.set_master_password(&settings.master_username, verifier)
                .await?;
        }
        assignment
            .change(&self.host, |cluster, at| {
                record_changes::credentials_taken(cluster, at, &fingerprint)
            })
            .await?;
        Ok(true)
    }

    /// Applies the requested parameters to the engine, and reports those in effect.
    pub(super) async fn keep_parameters(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        server: &ServerProcessHandle,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let digest = assignment.parameters()?.digest;
        let members = assignment.reported_members();
        let engine = self.engine.as_ref();
        let is_given = engine.is_some_and(|e| e.digest == digest && e.members == members);
        if !is_given {
            let wanted = assignment.parameters_without(&self.withheld.names(&digest))?;
            server
                .cluster
                .give_parameters(self, assignment, wanted)
                .await?;
            if let Some(engine) = &mut self.engine {
                engine.digest.clone_from(&digest);
                engine.members = members;
            }
        }
        server.cluster.keep_lags(self, assignment).await?;
        server.sql.keep_password_users().await?;
        let taken = server.sql.settings_taken().await?;
        let applied =
            EngineParameterStatus::of(digest, taken, Some(&assignment.groups()), &self.withheld);
        let before = &assignment.member().parameters_applied;
        if *before == applied {
            return Ok(DatabaseMemberReconcileOutcome::Steady);
        }
        let news = applied
            .change_event_message(before)
            .map(|news| format!("DB instance {}: {news}", assignment.name()));
        let reported = news
            .as_deref()
            .map(|news| (news, EventCategory::ConfigurationChange));
        assignment
            .change_with_event(&self.host, reported, |cluster, at| {
                record_changes::parameters_taken(cluster, at, &applied)
            })
            .await?;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }
}

/// Drops replication slots copied from another server. They would retain WAL forever, and stop an engine whose `wal_level` is too
/// low for them.
pub(super) fn forget_slots(data: &Path) -> Result<(), EngineError> {
    let folder = data.join("pg_replslot");
    let remove = || -> std::io::Result<()> {
        for slot in std::fs::read_dir(&folder)? {
            std::fs::remove_dir_all(slot?.path())?;
        }
        Ok(())
    };
    match remove() {
        // MariaDB has no replication slots, so their folder does not exist.
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(EngineError::io("remove the source's replication slots")),
    }
}
