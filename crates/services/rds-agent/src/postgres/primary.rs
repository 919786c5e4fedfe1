//! A PostgreSQL primary: its replication slots, roles, parameters and standby.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_engines::WalPosition;
use quorate_postgres::{
    ARCHIVE_SLOT, PgStatReplicationRow, PostgresInitialRoles, RunningPostgres, bootstrap,
    create_slot, drop_slot, end_writes_before, keep_password_users, replication_peers,
    server_state, server_time, slots, unreplicated,
};
use quorate_rds::decide::sync_replication::CAUGHT_UP_BYTES;
use quorate_rds::desired_parameters::host_memory_bytes;
use quorate_rds::model::PrimaryOrStandby;
use quorate_rds::model::{EventCategory, QueuedInstanceOperation};

use crate::assignment::MemberAssignment;
use crate::engine_config::{replica_slot, standby_slot};
use crate::log_archiver::is_archived;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;
use crate::sync_replication::{StandbyIncarnation, StandbyObservation};

impl LocalMember {
    /// The PostgreSQL-specific part of a primary's supervision pass.
    pub(crate) async fn keep_postgres(
        &mut self,
        assignment: &MemberAssignment,
        server: &Arc<RunningPostgres>,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let admin = server.admin().await?;
        keep_slots(&admin, &self.wanted_slots(assignment)).await?;
        self.record_logical_slots(assignment, server).await;
        self.keep_archiving(assignment)?;
        self.reconcile_checksums(assignment)?;
        self.keep_statistics(assignment, server.clone()).await?;
        self.watch_data(assignment).await;
        self.storage_full = self.data.is_disk_full;
        self.report_as_primary(assignment);
        if self.renews_in_place(assignment, server).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        let state = server_state(&admin).await?;
        let peers = replication_peers(&admin).await?;
        if self
            .keep_postgres_in_step(assignment, &peers, state.position())
            .await?
        {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        let reported = self.data_report().reads_only;
        if self.keep_parameters(assignment, server).await?
            || self.data_report().reads_only != reported
        {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        self.end_postgres_writes(&admin).await?;
        if self.keep_password(assignment, server.as_ref()).await? {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        Ok(DatabaseMemberReconcileOutcome::Steady)
    }

    /// Applies a new class or version by an in-place restart, if a switchover would lose unreplicated state. Returns whether it
    /// ordered the restart.
    ///
    /// This runs before the restarted standby is declared in sync, because that declaration starts the switchover.
    pub(crate) async fn renews_in_place(
        &self,
        assignment: &MemberAssignment,
        server: &RunningPostgres,
    ) -> Result<bool, ReconcileError> {
        if assignment.instance().order != Some(QueuedInstanceOperation::HandOver) {
            return Ok(false);
        }
        let Some(kept) = unreplicated(server).await? else {
            return Ok(false);
        };
        let message = format!(
            "The primary restarts in place with the new class or version, to keep its {kept}"
        );
        let event = Some((message.as_str(), EventCategory::Maintenance));
        assignment
            .change(&self.host, event, |instance| {
                if instance.order == Some(QueuedInstanceOperation::HandOver) {
                    instance.order = Some(QueuedInstanceOperation::Reboot);
                }
            })
            .await?;
        Ok(true)
    }

    /// Creates the roles and the first database of a new instance. Can be run again.
    pub(crate) async fn make_roles(
        &self,
        assignment: &MemberAssignment,
        server: &RunningPostgres,
    ) -> Result<(), ReconcileError> {
        let settings = &assignment.instance().settings;
        let want = PostgresInitialRoles {
            version: self.postgres(assignment)?.install.version(),
            master_user: settings.master_username.clone(),
            master_verifier: settings.master_verifier.expose().to_owned(),
            database: settings.db_name.clone(),
            in_each_database: quorate_postgres::REPLAY_PRIVILEGES,
        };
        Ok(bootstrap(server, &want).await?)
    }

    /// The replication slots that this instance's followers and its WAL archiver need.
    pub(crate) fn wanted_slots(&self, assignment: &MemberAssignment) -> BTreeSet<String> {
        let instance = assignment.instance();
        let archives = self.host.archive.is_some() && is_archived(instance);
        let followers = instance.topology.followers().map(standby_slot);
        followers
            .chain(assignment.replicas.iter().map(|id| replica_slot(id)))
            .chain(archives.then(|| ARCHIVE_SLOT.to_owned()))
            .collect()
    }

    /// Applies the desired parameters to the engine. Returns true if it wrote something.
    pub(crate) async fn keep_parameters(
        &mut self,
        assignment: &MemberAssignment,
        server: &Arc<RunningPostgres>,
    ) -> Result<bool, ReconcileError> {
        let digest = self.reload_parameters(assignment, server).await?;
        self.note_parameters(assignment, digest, server.settings_taken().await?)
            .await
    }

    /// Makes the engine reload its configuration with the desired parameters, if they changed. Returns their digest.
    pub(crate) async fn reload_parameters(
        &mut self,
        assignment: &MemberAssignment,
        server: &Arc<RunningPostgres>,
    ) -> Result<String, ReconcileError> {
        let digest = assignment.wanted()?.digest();
        let reads_only = self.data.reads_only();
        let engine = self.engine.as_ref();
        if engine.is_some_and(|e| e.digest != digest || e.reads_only != reads_only) {
            let mut wanted = assignment.wanted_without(&self.starts.withheld.names(&digest))?;
            wanted.fit_to_host(host_memory_bytes(), assignment.group.as_ref());
            let mut config = server.config().await;
            // Only a read replica keeps limits such as `max_connections` raised to its primary's. A standby must report a pending
            // restart, so that it takes lower limits once its primary has them.
            let role = assignment
                .instance()
                .topology
                .role_of(&self.host.config.node);
            if config.upstream.is_some() && role == Some(PrimaryOrStandby::Primary) {
                let floors = self.tools(assignment)?.controldata().await?.floors;
                wanted.raise_to(&server.floors_met(&floors).await?);
            }
            config.token_logins = self.token_logins(assignment.instance(), &wanted);
            config.parameters = wanted.settings;
            let follows = config.upstream.is_some();
            self.limit_replay(assignment.instance(), follows, &mut config.parameters);
            self.data.restrict(&mut config.parameters);
            config.force_ssl = wanted.force_ssl;
            server.reload_and_wait(config, RELOAD_TIMEOUT).await?;
            if let Some(engine) = &mut self.engine {
                engine.digest.clone_from(&digest);
                engine.reads_only = reads_only;
            }
        }
        keep_password_users(server).await?;
        Ok(digest)
    }

    /// Terminates the writes that were in progress when a PostgreSQL primary became read-only.
    pub(crate) async fn end_postgres_writes(
        &mut self,
        admin: &tokio_postgres::Client,
    ) -> Result<(), ReconcileError> {
        if !self.engine.as_ref().is_some_and(|engine| engine.reads_only) {
            self.data.read_only_at = None;
            return Ok(());
        }
        match &self.data.read_only_at {
            Some(read_only_at) => end_writes_before(admin, read_only_at).await?,
            // Only note the time for now: short write transactions may end by themselves before the next poll.
            None => self.data.read_only_at = Some(server_time(admin).await?),
        }
        Ok(())
    }

    /// Polls a PostgreSQL's standby, and takes the next step of synchronous replication. Returns whether it took one.
    pub(crate) async fn keep_postgres_in_step(
        &mut self,
        assignment: &MemberAssignment,
        peers: &[PgStatReplicationRow],
        head: WalPosition,
    ) -> Result<bool, ReconcileError> {
        let standby = StandbyIncarnation::of(&assignment.instance().topology);
        let peer = peers
            .iter()
            .find(|p| Some(&p.application_name) == standby.as_ref().map(|s| &s.name));
        self.reconcile_sync_replication(
            assignment,
            StandbyObservation::postgres_standby_status(peer, head),
        )
        .await
    }
}

/// How long a server may take to read its configuration again.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates missing replication slots, and drops those that no follower uses any more.
pub(crate) async fn keep_slots(
    admin: &tokio_postgres::Client,
    wanted: &BTreeSet<String>,
) -> Result<(), ReconcileError> {
    let present = slots(admin).await?;
    let lost = |name: &String| {
        present
            .iter()
            .any(|s| s.name == *name && s.wal_status.as_deref() == Some("lost"))
    };
    for name in wanted {
        if lost(name) {
            drop_slot(admin, name).await?;
        }
        if lost(name) || !present.iter().any(|slot| slot.name == *name) {
            create_slot(admin, name).await?;
        }
    }
    for slot in present
        .iter()
        .filter(|s| s.physical && !wanted.contains(&s.name))
    {
        // Drop only Quorate's permanent slots. A base backup in progress has temporary slots of its own.
        if slot.name.starts_with("quorate_") || slot.name.starts_with("replica_") {
            drop_slot(admin, &slot.name).await?;
        }
    }
    Ok(())
}

impl StandbyObservation {
    /// The standby's state as PostgreSQL reports it. `head` is the end of the primary's WAL.
    fn postgres_standby_status(
        peer: Option<&PgStatReplicationRow>,
        head: WalPosition,
    ) -> StandbyObservation {
        let flushed = peer.and_then(|peer| peer.flush);
        let streams = peer.is_some_and(|peer| peer.state == "streaming");
        StandbyObservation {
            progress: flushed.map(|at| at.0),
            has_all: flushed.is_some_and(|at| at >= head),
            is_near: streams && flushed.is_some_and(|at| head.bytes_since(at) < CAUGHT_UP_BYTES),
        }
    }
}
