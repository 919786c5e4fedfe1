//! PostgreSQL as a cluster's engine. A reader is a hot standby, streaming from the writer.
//!
//! A writer sends only durable WAL, and the next writer continues at the end of that WAL. So readers can follow the next writer
//! too.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use quorate_base::BoxedFuture;
use quorate_engines::{EngineError, MajorVersionUpgrader, MemberPaths};
use quorate_postgres::{
    PostgresConfig, PostgresInitialRoles, PostgresNodeContext, PostgresServer, PostgresTools,
    PostgresUpgrade, PostgresUpgradeTool, RunningPostgres, UpstreamSettings, bootstrap,
    log_since_checkpoint, raise_to, renew_roles, run_migrations, slots,
};
use quorate_rds::clusters::member_parameters::AuroraMemberEffectiveParameters;
use quorate_rds::clusters::model::ClusterMajorUpgrade;
use quorate_rds_agent::{ReconcileError, application_name, listen_address};
use quorate_volume::FORMAT_2;

use super::sql_functions::AURORA_FUNCTIONS;
use super::{
    EngineRole, EngineStartOptions, OfflineMemberOperations, PhysicallyReplicatedServer,
    ReaderReplicationStatus, RunningMemberServer, ServerProcessHandle, limits,
};
use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::member_state::LocalMemberState;
use crate::decide::early_engine_checkpoint::WalReplayBacklog;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a server may take to read its configuration again.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a reader may take to replay the WAL up to a newer snapshot (view) of the volume. A query may block its replay for 30 s.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout for a reader's promotion. Beyond it, a restart with crash recovery is faster.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The WAL segment size. A promotion copies the last WAL segment while clients wait. With the usual 16 MiB that is half of a
/// failover.
const SEGMENT_BYTES: u64 = 4 << 20;

/// Settings that apply unless a parameter group says otherwise. WAL segments are sparse and never recycled: the volume keeps what
/// changed of each page, and that is least where nothing was before. A lone writer's checkpoints are too frequent to log
/// (`checkpoints`). A tablespace lies in the volume with the rest: a link to a place of this member's would lead nowhere on
/// another one.
///
/// Before WAL replay, a server fsyncs all its files one by one. A single syncfs is enough here: everything that a mount finds is
/// durable, and any fsync makes all earlier writes durable, because the volume has one log.
///
/// Group commit: an fsync costs work on several nodes, so a commit waits briefly for others while five transactions are open.
///
/// As at AWS, vacuum leaves the rows that a reader's query still needs.
const DEFAULTS: [(&str, &str); 10] = [
    ("commit_delay", "500"),
    ("log_checkpoints", "off"),
    ("hot_standby_feedback", "on"),
    ("allow_in_place_tablespaces", "on"),
    ("recovery_init_sync_method", "syncfs"),
    ("wal_init_zero", "off"),
    ("wal_recycle", "off"),
    ("checkpoint_timeout", "300"),
    ("max_wal_size", "1024"),
    ("wal_keep_size", "1024"),
];

pub(super) struct PostgresEngine;

#[async_trait]
impl OfflineMemberOperations for PostgresEngine {
    fn shares_files(&self) -> bool {
        true
    }

    async fn make_files(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let mut tools = member.postgres_tools(assignment)?;
        // Use small WAL segments only from volume format 2 on: a node of an earlier release could not upgrade such a database's
        // major version.
        if member.layout(assignment)?.format >= FORMAT_2 {
            tools = tools.with_segment_bytes(SEGMENT_BYTES);
        }
        Ok(tools.initdb_in_place().await?)
    }

    async fn prepare_snapshot(
        &self,
        _member: &LocalMemberState,
        _assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        Ok(())
    }

    async fn launch(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
        launch: EngineStartOptions,
    ) -> Result<(ServerProcessHandle, String), ReconcileError> {
        let host = member
            .host
            .base
            .postgres_now(&assignment.cluster().settings.engine_version)
            .await?;
        let version = host.install.version().to_string();
        let server = member.launch_postgres(assignment, host, launch).await?;
        Ok((
            ServerProcessHandle {
                sql: server.clone(),
                sharing: Some(server.clone()),
                replaceable: None,
                cluster: server,
            },
            version,
        ))
    }
}

#[async_trait]
impl RunningMemberServer for RunningPostgres {
    async fn make_accounts(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        member.make_postgres_roles(assignment, self).await
    }

    async fn renew_roles(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let version = member.postgres(assignment)?.install.version();
        Ok(renew_roles(
            self,
            version,
            &assignment.cluster().settings.master_username,
        )
        .await?)
    }

    async fn keep_up(&self, _master_user: &str) -> Result<(), EngineError> {
        self.remove_later_timelines().await?;
        run_migrations(self, AURORA_FUNCTIONS).await
    }

    async fn give_parameters(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
        wanted: AuroraMemberEffectiveParameters,
    ) -> Result<(), ReconcileError> {
        member
            .give_postgres_parameters(assignment, self, wanted)
            .await
    }

    async fn keep_lags(
        &self,
        _member: &LocalMemberState,
        _assignment: &MemberCatalogSnapshot,
    ) -> Result<(), EngineError> {
        Ok(())
    }

    async fn end_blockers(&self, _lags: bool) -> Result<(), EngineError> {
        Ok(())
    }

    async fn keep_source(
        &self,
        member: &LocalMemberState,
        writer: SocketAddr,
    ) -> Result<bool, ReconcileError> {
        member.keep_postgres_upstream(self, writer).await
    }

    async fn following(&self) -> Result<ReaderReplicationStatus, EngineError> {
        following(self).await
    }

    async fn is_outgrown(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<bool, ReconcileError> {
        member.is_postgres_outgrown(assignment, self).await
    }

    fn resize_cache(&self, _bytes: u64) -> Option<BoxedFuture<'static, Result<(), EngineError>>> {
        None
    }

    async fn has_clients(&self) -> Result<bool, EngineError> {
        self.has_clients().await
    }

    async fn promote_replica(&self) -> Result<(), EngineError> {
        self.promote(PROMOTION_TIMEOUT).await
    }

    async fn demote(&self) -> Result<bool, EngineError> {
        Ok(false)
    }

    async fn stand_alone(&self) -> Result<(), EngineError> {
        // PostgreSQL's configuration already names its upstream.
        Ok(())
    }

    async fn has_logged_unrepeatable(&self) -> Result<bool, EngineError> {
        Ok(false)
    }

    async fn keep_logs(&self) -> Result<(), EngineError> {
        Ok(())
    }

    async fn keep_configuration(&self, _cluster: &str) -> Result<(), EngineError> {
        Ok(())
    }

    fn upgrade_tool(
        self: Arc<Self>,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
        wanted: &ClusterMajorUpgrade,
        place: &MemberPaths,
    ) -> Result<Arc<dyn MajorVersionUpgrader>, ReconcileError> {
        let old = member.postgres(assignment)?;
        let new = member.host.base.postgres(&wanted.major.to)?;
        let listen = listen_address(&member.host.base, None)?;
        Ok(Arc::new(PostgresUpgradeTool {
            tool: PostgresUpgrade::new(old, new, member.paths.clone(), place.clone())
                .with_built_in(AURORA_FUNCTIONS),
            later: member.upgrade_target_postgres(assignment, wanted, listen, place)?,
            server: self,
        }))
    }
}

#[async_trait]
impl PhysicallyReplicatedServer for RunningPostgres {
    async fn backlog(&self) -> Result<WalReplayBacklog, EngineError> {
        let admin = self.admin().await?;
        Ok(WalReplayBacklog {
            bytes: log_since_checkpoint(&admin).await?,
            has_slots: !slots(&admin).await?.is_empty(),
        })
    }

    async fn checkpoint(&self) -> Result<(), EngineError> {
        self.checkpoint().await
    }

    async fn catch_up(&self, writer: &UpstreamSettings) -> Result<(), EngineError> {
        self.catch_up(writer, CATCH_UP_TIMEOUT).await
    }

    async fn stop_following(&self) -> Result<(), EngineError> {
        self.stop_following(RELOAD_TIMEOUT).await
    }

    async fn begin_promotion(&self) -> Result<(), EngineError> {
        self.begin_promotion(PROMOTION_TIMEOUT).await
    }

    async fn finish_promotion(&self) -> Result<(), EngineError> {
        self.finish_promotion(PROMOTION_TIMEOUT).await
    }
}

/// Keeps queries' temporary files on the local disk, by a symlink out of the volume. Skipped for older volume formats: a node of an
/// earlier release would not create the link's target.
fn keep_temporary_files_local(
    member: &LocalMemberState,
    assignment: &MemberCatalogSnapshot,
) -> Result<(), ReconcileError> {
    member
        .host
        .base
        .account
        .make_private_dir(&member.paths.root().join("temporary"))?;
    let link = member.paths.data().join("base/pgsql_tmp");
    if link.is_symlink() || member.layout(assignment)?.format < FORMAT_2 {
        return Ok(());
    }
    let failed = || EngineError::io("link the folder of temporary files");
    if link.exists() {
        std::fs::remove_dir_all(&link).map_err(failed())?;
    }
    Ok(std::os::unix::fs::symlink("../../temporary", link).map_err(failed())?)
}

impl LocalMemberState {
    async fn launch_postgres(
        &self,
        assignment: &MemberCatalogSnapshot,
        host: PostgresNodeContext,
        launch: EngineStartOptions,
    ) -> Result<Arc<RunningPostgres>, ReconcileError> {
        keep_temporary_files_local(self, assignment)?;
        let mut wanted = launch.parameters;
        let control = self.postgres_tools(assignment)?.controldata().await?;
        let floors = match launch.part {
            EngineRole::Writes => control.floors_of_primary(&self.paths),
            _ => control.floors,
        };
        raise_to(&mut wanted.settings, &floors);
        let upstream = match launch.part {
            EngineRole::Writes => None,
            EngineRole::Replicates(writer) | EngineRole::Reads(writer) => {
                writer.map(|at| self.upstream(at))
            }
        };
        let mut config = self.configuration(assignment, wanted, launch.listen, upstream);
        config.waits_for_upstream = launch.part != EngineRole::Writes;
        let server = PostgresServer::new(host, self.paths.clone(), limits(assignment));
        Ok(Arc::new(server.launch(config, None).await?))
    }

    async fn make_postgres_roles(
        &self,
        assignment: &MemberCatalogSnapshot,
        server: &RunningPostgres,
    ) -> Result<(), ReconcileError> {
        let settings = &assignment.cluster().settings;
        let want = PostgresInitialRoles {
            version: self.postgres(assignment)?.install.version(),
            master_user: settings.master_username.clone(),
            master_verifier: settings.master_verifier.expose().to_owned(),
            database: settings.database_name.clone(),
            in_each_database: AURORA_FUNCTIONS,
        };
        bootstrap(server, &want).await?;
        // Checkpoint, so that the bootstrap's changes survive this writer.
        Ok(server.checkpoint().await?)
    }

    async fn give_postgres_parameters(
        &self,
        assignment: &MemberCatalogSnapshot,
        server: &RunningPostgres,
        mut wanted: AuroraMemberEffectiveParameters,
    ) -> Result<(), ReconcileError> {
        let current = server.config().await;
        if current.upstream.is_some() {
            let floors = self.postgres_tools(assignment)?.controldata().await?.floors;
            raise_to(&mut wanted.settings, &server.floors_met(&floors).await?);
        }
        let config = self.configuration(assignment, wanted, current.listen, current.upstream);
        Ok(server.reload_and_wait(config, RELOAD_TIMEOUT).await?)
    }

    async fn keep_postgres_upstream(
        &self,
        server: &RunningPostgres,
        writer: SocketAddr,
    ) -> Result<bool, ReconcileError> {
        let wanted = self.upstream(writer);
        let mut config = server.config().await;
        if config.upstream.as_ref() == Some(&wanted) {
            return Ok(false);
        }
        config.upstream = Some(wanted);
        server.reload(config).await?;
        Ok(true)
    }

    /// Whether one of the writer's limits, such as `max_connections`, exceeds this reader's.
    async fn is_postgres_outgrown(
        &self,
        assignment: &MemberCatalogSnapshot,
        server: &RunningPostgres,
    ) -> Result<bool, ReconcileError> {
        let floors = self.postgres_tools(assignment)?.controldata().await?.floors;
        Ok(server.falls_short(&floors).await?)
    }

    /// The configuration of a major upgrade's target PostgreSQL server, while clients cannot reach it.
    fn upgrade_target_postgres(
        &self,
        assignment: &MemberCatalogSnapshot,
        wanted: &ClusterMajorUpgrade,
        listen: SocketAddr,
        place: &MemberPaths,
    ) -> Result<PostgresConfig, ReconcileError> {
        let mut parameters = assignment.upgrade_target_parameters(&self.host, wanted)?;
        // Use the default buffer size, because the old version's server still holds the memory. Users' jobs wait until the new
        // server serves.
        parameters.settings.remove("shared_buffers");
        let jobs = (String::from("cron.launch_active_jobs"), String::from("off"));
        parameters.settings.extend([jobs]);
        parameters.token_logins = false;
        Ok(PostgresConfig {
            tls: place.server_tls(),
            ..self.configuration(assignment, parameters, listen, None)
        })
    }

    fn configuration(
        &self,
        assignment: &MemberCatalogSnapshot,
        wanted: AuroraMemberEffectiveParameters,
        listen: SocketAddr,
        upstream: Option<UpstreamSettings>,
    ) -> PostgresConfig {
        let mut parameters = wanted.settings;
        for (name, value) in DEFAULTS {
            parameters
                .entry(name.to_owned())
                .or_insert_with(|| value.to_owned());
        }
        // These settings feed the Aurora SQL functions that drivers call (`sql_functions.rs`).
        let events = [
            ("aurora.instance", assignment.name().to_owned()),
            ("aurora.members", assignment.reported_members()),
        ];
        parameters.extend(events.map(|(name, value)| (name.to_owned(), value)));
        let settings = &assignment.cluster().settings;
        let version = &settings.engine_version;
        let master = &settings.master_username;
        let request = || {
            self.host
                .base
                .token_logins(version, master, &self.resource_id)
        };
        let token_logins = wanted.token_logins.then(request).unwrap_or_default();
        PostgresConfig {
            listen,
            cluster_name: assignment.cluster().resource_id.to_lowercase(),
            parameters,
            tls: self.paths.server_tls(),
            force_ssl: wanted.force_ssl,
            token_logins,
            upstream,
            synchronous_standby: None,
            full_page_writes: false,
            shares_files: self.follows_volume(),
            waits_for_upstream: false,
        }
    }

    /// The connection settings for replicating from the writer.
    pub(in crate::agent) fn upstream(&self, writer: SocketAddr) -> UpstreamSettings {
        UpstreamSettings {
            host: writer.ip().to_string(),
            port: writer.port(),
            server_name: None,
            slot: self.source_slot.clone(),
            application_name: format!(
                "{}_{}",
                application_name(&self.host.base.config.node),
                self.resource_id.to_lowercase().replace('-', "_")
            ),
            tls: self.paths.client_tls(),
            connect_timeout: CONNECT_TIMEOUT,
        }
    }

    fn postgres(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<PostgresNodeContext, ReconcileError> {
        self.host
            .base
            .postgres(&assignment.cluster().settings.engine_version)
    }

    fn postgres_tools(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<PostgresTools, ReconcileError> {
        Ok(PostgresTools::new(
            self.postgres(assignment)?,
            self.paths.clone(),
        ))
    }
}

async fn following(server: &RunningPostgres) -> Result<ReaderReplicationStatus, EngineError> {
    let lag = server.follower_lag().await?;
    Ok(ReaderReplicationStatus {
        streams: lag.is_some_and(|lag| lag.streaming),
        paused: lag.is_some_and(|lag| lag.paused),
        lag_ms: lag.and_then(|lag| lag.ms),
        trouble: lag.and_then(|lag| lag.wait).map(|wait| wait.to_string()),
    })
}
