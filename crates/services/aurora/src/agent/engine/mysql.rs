//! MySQL or MariaDB as a cluster's engine. A reader runs crash recovery on a snapshot (view) of the volume, finds the writer's
//! binlog position there, and replicates from it by GTID.
//!
//! The binlog is on the volume, and a writer sends only durable events. So a replica of one writer can continue from the next
//! writer's binlog.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use quorate_base::BoxedFuture;
use quorate_engines::{EngineError, MajorVersionUpgrader, MemberPaths};
use quorate_mysql::{
    ApplierBlockers, AuroraDriverInfo, Flavour, FollowerSourceSettings, FollowerStatus,
    MysqlConfig, MysqlEnvironment, MysqlInitialAccounts, MysqlMajorUpgradeJob, MysqlPaths,
    MysqlRole, MysqlServer, MysqlUpgrade, PasswordHash, REPLICATION_USER, RunningMysql,
    SemiSyncRole, admin_password, bootstrap, follow, has_logged_unrepeatable, install_in_place,
    keep_applying, keep_configuration, keep_external_source, keep_logs, reset_replication,
    run_migrations, server_id,
};
use quorate_mysql::{LOWER_CASE, apply_rest, note_disabled_events, record_table_case};
use quorate_rds::clusters::member_parameters::AuroraMemberEffectiveParameters;
use quorate_rds::clusters::model::ClusterMajorUpgrade;
use quorate_rds::offerings::{EngineProgram, aurora_version};
use quorate_rds_agent::{ReconcileError, listen_address};
use quorate_region::EngineCertificateIssuer;
use tokio::time::Instant;

use super::{
    EngineRole, EngineStartOptions, OfflineMemberOperations, ReaderReplicationStatus,
    ReplaceOnlyReaderEngine, RunningMemberServer, ServerProcessHandle, limits,
};
use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::member_state::LocalMemberState;
use crate::agent::reader_lag_cache::TopologyReaderLagCache;

/// The timeout for applying the relay log in a promotion. A promotion that needs longer continues in the next step.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// A running server and its replication state.
pub(in crate::agent) struct MysqlMemberServer {
    pub(in crate::agent) running: Arc<RunningMysql>,
    followed: Mutex<MysqlReaderProgress>,
    lags: tokio::sync::Mutex<TopologyReaderLagCache>,
    blockers: tokio::sync::Mutex<ApplierBlockers>,
}

#[derive(Default)]
struct MysqlReaderProgress {
    /// The writer that this server was configured to replicate from.
    source: Option<SocketAddr>,
    /// When this server was last seen to have applied all that it had received.
    caught_up: Option<Instant>,
}

pub(super) struct MysqlEngine;

#[async_trait]
impl OfflineMemberOperations for MysqlEngine {
    fn shares_files(&self) -> bool {
        // MySQL's readers cannot share the writer's files: a reader that applies the binlog puts the same rows into different pages
        // than the writer.
        false
    }

    async fn make_files(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        member.make_mysql_files(assignment).await
    }

    async fn prepare_snapshot(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let server = MysqlServer::new(
            member.mysql(assignment)?,
            member.mysql_paths()?,
            limits(assignment),
        );
        Ok(server.prepare_copy().await?)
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
            .mysql_now(&assignment.cluster().settings.engine_version)
            .await?;
        let version = host.install.version.to_string();
        let server = member.launch_mysql(assignment, host, launch).await?;
        Ok((
            ServerProcessHandle {
                sql: server.running.clone(),
                replaceable: Some(server.clone()),
                cluster: server,
                sharing: None,
            },
            version,
        ))
    }
}

#[async_trait]
impl RunningMemberServer for MysqlMemberServer {
    async fn make_accounts(
        &self,
        _member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        make_accounts(assignment, self).await
    }

    async fn renew_roles(
        &self,
        _member: &LocalMemberState,
        _assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        Ok(())
    }

    async fn keep_up(&self, master_user: &str) -> Result<(), EngineError> {
        run_migrations(&self.running, master_user).await
    }

    async fn give_parameters(
        &self,
        _member: &LocalMemberState,
        _assignment: &MemberCatalogSnapshot,
        wanted: AuroraMemberEffectiveParameters,
    ) -> Result<(), ReconcileError> {
        Ok(self.running.set_parameters(wanted.settings).await?)
    }

    async fn keep_lags(
        &self,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), EngineError> {
        let mut lags = self.lags.lock().await;
        lags.refresh(&member.host, assignment).await;
        self.running
            .set_members(&lags.added_to(&assignment.reported_members()))
            .await
    }

    async fn end_blockers(&self, lags: bool) -> Result<(), EngineError> {
        self.blockers
            .lock()
            .await
            .end_overdue(&self.running, lags)
            .await
    }

    async fn keep_source(
        &self,
        _member: &LocalMemberState,
        writer: SocketAddr,
    ) -> Result<bool, ReconcileError> {
        Ok(keep_source(self, writer).await?)
    }

    async fn following(&self) -> Result<ReaderReplicationStatus, EngineError> {
        following(self).await
    }

    async fn is_outgrown(
        &self,
        _member: &LocalMemberState,
        _assignment: &MemberCatalogSnapshot,
    ) -> Result<bool, ReconcileError> {
        Ok(false)
    }

    fn resize_cache(&self, bytes: u64) -> Option<BoxedFuture<'static, Result<(), EngineError>>> {
        let running = self.running.clone();
        Some(Box::pin(
            async move { running.resize_buffer_pool(bytes).await },
        ))
    }

    async fn has_clients(&self) -> Result<bool, EngineError> {
        self.running.has_clients().await
    }

    async fn promote_replica(&self) -> Result<(), EngineError> {
        apply_rest(&self.running, APPLY_TIMEOUT).await?;
        reset_replication(&self.running).await?;
        *self.followed.lock().expect("no holder panics") = MysqlReaderProgress::default();
        self.running.make_writable().await
    }

    async fn demote(&self) -> Result<bool, EngineError> {
        self.running.demote().await.map(|()| true)
    }

    async fn stand_alone(&self) -> Result<(), EngineError> {
        reset_replication(&self.running).await?;
        // Its scheduled events are still those of a follower.
        self.running.make_writable().await
    }

    async fn has_logged_unrepeatable(&self) -> Result<bool, EngineError> {
        has_logged_unrepeatable(&self.running).await
    }

    async fn keep_logs(&self) -> Result<(), EngineError> {
        keep_logs(&self.running, None).await
    }

    async fn keep_configuration(&self, cluster: &str) -> Result<(), EngineError> {
        keep_configuration(&self.running).await?;
        note_disabled_events(&self.running).await?;
        keep_external_source(&self.running, cluster).await
    }

    fn upgrade_tool(
        self: Arc<Self>,
        member: &LocalMemberState,
        assignment: &MemberCatalogSnapshot,
        wanted: &ClusterMajorUpgrade,
        place: &MemberPaths,
    ) -> Result<Arc<dyn MajorVersionUpgrader>, ReconcileError> {
        let listen = listen_address(&member.host.base, None)?;
        Ok(Arc::new(MysqlMajorUpgradeJob {
            tool: member.upgrade_target_mysql(assignment, wanted, listen, place)?,
            server: self.running.clone(),
        }))
    }
}

#[async_trait]
impl ReplaceOnlyReaderEngine for MysqlMemberServer {
    async fn applied(&self) -> Result<String, EngineError> {
        self.running.applied_gtids().await
    }

    async fn reaches(&self, applied: &str, within: Duration) -> Result<bool, EngineError> {
        self.running.reaches(applied, within).await
    }

    async fn end_idle_sessions(&self) -> Result<(), EngineError> {
        self.running.end_idle_sessions().await
    }
}

impl LocalMemberState {
    async fn make_mysql_files(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let host = self.mysql(assignment)?;
        let paths = self.mysql_paths()?;
        if host.install.flavour == Flavour::Mariadb {
            return Ok(install_in_place(&host, &paths, None).await?);
        }
        let settings = assignment.parameters()?.settings;
        let lower_case = settings.get(LOWER_CASE).map(String::as_str);
        install_in_place(&host, &paths, lower_case).await?;
        Ok(record_table_case(&paths.data(), lower_case)?)
    }

    async fn launch_mysql(
        &self,
        assignment: &MemberCatalogSnapshot,
        host: MysqlEnvironment,
        launch: EngineStartOptions,
    ) -> Result<Arc<MysqlMemberServer>, ReconcileError> {
        let folder = launch.slot.folder(self.paths.root());
        let paths = self.mysql_paths()?.inner(&folder, &host.account)?;
        let config = MysqlConfig {
            listen: launch.listen,
            server_id: server_id(&launch.slot.name(&self.resource_id)),
            parameters: launch.parameters.settings,
            role: match launch.part {
                EngineRole::Writes | EngineRole::Replicates(_) => {
                    self.writer_role(assignment, launch.part != EngineRole::Writes)?
                }
                EngineRole::Reads(_) => MysqlRole::Reader,
            },
            reads_only: false,
            aurora: Some(AuroraDriverInfo {
                instance: assignment.name().to_owned(),
                version: aurora_version(assignment.cluster().settings.reported_version())
                    .to_owned(),
                members: assignment.reported_members(),
            }),
            token_server: self.host.base.token_server(&self.resource_id),
        };
        let server = MysqlServer::new(host, paths, limits(assignment));
        let running = server.launch(config, &admin_password()).await?;
        Ok(Arc::new(MysqlMemberServer {
            running: Arc::new(running),
            followed: Mutex::default(),
            lags: tokio::sync::Mutex::default(),
            blockers: tokio::sync::Mutex::default(),
        }))
    }

    /// Configures a server of the upgrade's target version, on a copy of the data that clients cannot reach.
    fn upgrade_target_mysql(
        &self,
        assignment: &MemberCatalogSnapshot,
        wanted: &ClusterMajorUpgrade,
        listen: SocketAddr,
        place: &MemberPaths,
    ) -> Result<MysqlUpgrade, ReconcileError> {
        let config = MysqlConfig {
            listen,
            server_id: server_id(&self.resource_id),
            parameters: assignment
                .upgrade_target_parameters(&self.host, wanted)?
                .settings,
            role: self.writer_role(assignment, false)?,
            reads_only: false,
            aurora: None,
            token_server: None,
        };
        let base = &self.host.base;
        let paths = MysqlPaths::new(place.root(), &base.account)?;
        let later = MysqlServer::new(base.mysql(&wanted.major.to)?, paths, limits(assignment));
        let settings = &assignment.cluster().settings;
        let hash = PasswordHash::parse(settings.master_verifier.expose())?;
        let master = (settings.master_username.clone(), hash);
        let from = self.mysql_paths()?;
        Ok(MysqlUpgrade::new(from, later, config, master))
    }

    /// The role configuration for a MySQL or MariaDB server that writes to the Aurora volume.
    fn writer_role(
        &self,
        assignment: &MemberCatalogSnapshot,
        replicates: bool,
    ) -> Result<MysqlRole, ReconcileError> {
        Ok(MysqlRole::Writer {
            // A page that the volume writes atomically cannot be torn, and needs no doublewrite buffer.
            doublewrite: self.layout(assignment)?.page_bytes != EngineProgram::Mariadb.page_bytes(),
            // The server's file writes become durable in the order in which they were made, because the volume has a single log.
            in_order: true,
            replicates,
            pair: SemiSyncRole::Apart,
        })
    }

    fn mysql(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<MysqlEnvironment, ReconcileError> {
        let version = &assignment.cluster().settings.engine_version;
        self.host.base.mysql(version)
    }

    fn mysql_paths(&self) -> Result<MysqlPaths, EngineError> {
        MysqlPaths::new(self.paths.root(), &self.host.base.account)
    }
}

async fn make_accounts(
    assignment: &MemberCatalogSnapshot,
    server: &MysqlMemberServer,
) -> Result<(), ReconcileError> {
    let settings = &assignment.cluster().settings;
    let want = MysqlInitialAccounts {
        master_user: settings.master_username.clone(),
        master_hash: PasswordHash::parse(settings.master_verifier.expose())?,
        follower_subject: EngineCertificateIssuer::client_subject(REPLICATION_USER),
        database: settings.database_name.clone(),
    };
    Ok(bootstrap(&server.running, &want).await?)
}

async fn keep_source(server: &MysqlMemberServer, writer: SocketAddr) -> Result<bool, EngineError> {
    let followed = || server.followed.lock().expect("no holder panics");
    if followed().source == Some(writer) {
        return Ok(false);
    }
    follow(&server.running, &FollowerSourceSettings::new(writer)).await?;
    followed().source = Some(writer);
    Ok(true)
}

async fn following(server: &MysqlMemberServer) -> Result<ReaderReplicationStatus, EngineError> {
    let state = keep_applying(&server.running).await?;
    let now = Instant::now();
    let mut followed = server.followed.lock().expect("no holder panics");
    let Some(state) = state else {
        return Ok(ReaderReplicationStatus {
            streams: false,
            paused: false,
            lag_ms: None,
            trouble: None,
        });
    };
    if state.streaming && state.caught_up {
        followed.caught_up = Some(now);
    }
    let behind_for = followed
        .caught_up
        .map(|at| now.saturating_duration_since(at));
    Ok(ReaderReplicationStatus {
        streams: state.streaming,
        paused: false,
        lag_ms: lag_ms(&state, behind_for),
        trouble: state.trouble.map(|trouble| format!("{trouble:?}")),
    })
}

/// An upper bound on the replica lag. The server reports whole seconds, so the time since it was last caught up caps the value.
fn lag_ms(state: &FollowerStatus, behind_for: Option<Duration>) -> Option<u64> {
    if state.streaming && state.caught_up {
        return Some(0);
    }
    let reported = state.seconds.map(|seconds| (seconds + 1) * 1_000);
    let seen = behind_for.and_then(|time| u64::try_from(time.as_millis()).ok());
    match (reported, seen) {
        (Some(reported), Some(seen)) => Some(reported.min(seen)),
        (reported, seen) => reported.or(seen),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lag_is_what_is_surely_not_exceeded() {
        let state = |caught_up, seconds| FollowerStatus {
            is_stopped: false,
            streaming: true,
            caught_up,
            seconds,
            trouble: None,
        };
        let half = Some(Duration::from_millis(500));
        assert_eq!(lag_ms(&state(true, Some(0)), half), Some(0));
        assert_eq!(lag_ms(&state(false, Some(0)), half), Some(500));
        assert_eq!(
            lag_ms(&state(false, Some(0)), Some(Duration::from_secs(9))),
            Some(1_000)
        );
        assert_eq!(lag_ms(&state(false, None), None), None);
    }
}
