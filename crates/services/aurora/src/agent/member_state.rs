//! The agent's state for one member: its mount, its engine, and observations of both.

use std::sync::Arc;

use quorate_base::{Epoch, UnixMillis};
use quorate_control::{HeavyWorkTicket, key_of};
use quorate_engines::{EngineError, MemberPaths};
use quorate_folders::EncryptedFolder;
use quorate_rds::clusters::model::{AuroraEngineState, AuroraMemberReport, Cluster};
use quorate_rds::clusters::record_changes;
use quorate_rds::cross_region::CrossRegionRelay;
use quorate_rds::withheld_parameters::WithheldParameters;
use quorate_rds_agent::{
    AnalyzeTask, MajorUpgradeTask, MemberCertificateRefresher, TempFileQuotaEnforcer,
};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::agent::alternate_mount_slots::MemberMountSlot;
use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::dependencies::AuroraAgentContext;
use crate::agent::engine::{EngineRole, EngineShutdownMode, RunningEngine, ServerProcessHandle};
use crate::agent::mount_process::{MountProcess, MountState};
use crate::agent::opened_epoch;
use crate::agent::reader_engine_swap::ReaderEngineSwapState;
use crate::agent::reader_view_refresh::ViewRefreshState;
use crate::agent::serverless::ServerlessLoadMeter;
use crate::agent::volume_stall::VolumeStallDetector;
use crate::decide::member::{MemberStepInputs, ObservedEngineState, ObservedMountState};

/// The timeout for an engine's clean shutdown.
pub(super) const STOP_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);
/// The backoff before remounting, after a mount exited or no engine started on it.
const REST: std::time::Duration = std::time::Duration::from_secs(1);

/// A member's FUSE mount of the volume, as a writer or as a reader.
pub(super) struct VolumeMount {
    pub(super) process: MountProcess,
    /// The epoch at which this mount opened the volume for writing; none for a reader's mount.
    pub(super) at: Option<Epoch>,
    /// The state of a reader's periodic switches to newer snapshots (views) of the volume. None unless its mount supports them.
    pub(super) moving: Option<ViewRefreshState>,
}

/// One DB instance of an Aurora cluster on this node, with the state that its reconcile loop keeps between polls.
pub(super) struct LocalMemberState {
    pub(super) host: Arc<AuroraAgentContext>,
    pub(super) resource_id: String,
    pub(super) paths: MemberPaths,
    pub(super) encrypted_folder: EncryptedFolder,
    pub(super) certificates: MemberCertificateRefresher,
    pub(super) mount: Option<VolumeMount>,
    pub(super) engine: Option<RunningEngine>,
    /// Which of the member's two mount locations holds the serving engine. The other is for a reader's replacement engine.
    pub(super) slot: MemberMountSlot,
    pub(super) succession: ReaderEngineSwapState,
    /// The relay to a replication source in another region.
    pub(super) relay: Option<CrossRegionRelay>,
    /// The name of the replication slot that this writer uses, if its cluster replicates from a standalone DB instance.
    pub(super) source_slot: Option<String>,
    /// Whether this instance's role in its global cluster has been confirmed since this node started. It is confirmed once the
    /// engine has run, or the other regions have been queried.
    pub(super) knows_global_role: bool,
    /// Whether the engine exited unexpectedly since the volume was mounted.
    pub(super) crashed: bool,
    /// The last epoch at which the writer's mount or engine exited. This node never reopens the volume at that epoch.
    pub(super) gave_up: Option<Epoch>,
    /// Whether the SQL roles and the initial database are known to exist.
    pub(super) bootstrapped: bool,
    /// Whether a reader has all writes acknowledged before it mounted the volume, from its snapshot of the volume or from the
    /// writer's log.
    pub(super) is_current: bool,
    /// Whether the reader opened its snapshot (view) of the volume while there was no writer. It may then include records that the
    /// next writer truncates.
    pub(super) is_alone: bool,
    /// The value that the cluster's `unrepeatable_at` had when this reader opened its snapshot (view) of the volume. That is the
    /// time of the writer's last statement that readers cannot replay.
    pub(super) view_follows: Option<UnixMillis>,
    /// Whether a writer has logged a statement that readers cannot replay, and the catalog does not say so yet.
    pub(super) has_unrepeatable: bool,
    /// Since when a reader has not been streaming although its writer serves.
    pub(super) silent_since: Option<Instant>,
    /// Since when a reader that is about to start has waited for the writer's checkpoint.
    pub(super) awaits_checkpoint_since: Option<Instant>,
    pub(super) quota: Option<TempFileQuotaEnforcer>,
    /// The engine's load and idleness measurements. Set only while a serverless engine runs.
    pub(super) meter: Option<ServerlessLoadMeter>,
    /// The catalog records in which this serverless instance was found to be paused.
    pub(super) asleep: Option<MemberCatalogSnapshot>,
    /// The writer's detector of stalls in its volume's log.
    pub(super) storage: VolumeStallDetector,
    /// Since when all attempts to start the member's engine have failed.
    pub(super) failing_since: Option<Instant>,
    /// The parameters that are withheld from this instance's engine, because it fails to start with them.
    pub(super) withheld: WithheldParameters,
    /// The end of the backoff after a failed mount.
    rest_until: Option<Instant>,
    /// The major version upgrade in progress on this node. Afterwards, `analyzing` has the task that gathers planner statistics.
    pub(super) upgrading: Option<MajorUpgradeTask>,
    pub(super) analyzing: Option<AnalyzeTask>,
    /// Notified when a step of a major version upgrade finishes, or the gathering of planner statistics after it.
    pub(super) wakeup: Arc<Notify>,
    /// This instance's place in the node's queue of permits for heavy work, while it waits for one.
    pub(super) turn: Option<HeavyWorkTicket>,
    /// The catalog keys that this member's reconcile loop watches.
    pub(super) inputs: Vec<String>,
    report: AuroraMemberReport,
}

impl LocalMemberState {
    pub(super) fn new(
        host: Arc<AuroraAgentContext>,
        resource_id: &str,
    ) -> Result<LocalMemberState, EngineError> {
        let folder = host.config.folder.join(resource_id);
        let paths = MemberPaths::new(&folder, &host.base.account)?;
        // If this node opened the volume for writing before it restarted, that mount ended with the node. The volume must never be
        // opened at that epoch again.
        let gave_up = opened_epoch::read(paths.root())?;
        let base = &host.base;
        Ok(LocalMemberState {
            encrypted_folder: EncryptedFolder::new(
                &base.catalog,
                &base.lease,
                &base.config.node,
                paths.root(),
            ),
            certificates: MemberCertificateRefresher::default(),
            host,
            resource_id: resource_id.to_owned(),
            paths,
            mount: None,
            engine: None,
            slot: MemberMountSlot::First,
            succession: ReaderEngineSwapState::default(),
            relay: None,
            source_slot: None,
            knows_global_role: false,
            crashed: false,
            gave_up,
            bootstrapped: false,
            is_current: false,
            is_alone: false,
            view_follows: None,
            has_unrepeatable: false,
            silent_since: None,
            awaits_checkpoint_since: None,
            quota: None,
            meter: None,
            asleep: None,
            failing_since: None,
            withheld: WithheldParameters::default(),
            rest_until: None,
            upgrading: None,
            analyzing: None,
            wakeup: Arc::default(),
            turn: None,
            inputs: vec![key_of::<Cluster>("")],
            storage: VolumeStallDetector::default(),
            report: AuroraMemberReport {
                engine: AuroraEngineState::Down,
                epoch: Epoch::default(),
                gave_up: false,
                lag_ms: None,
                is_idle: false,
                detail: None,
            },
        })
    }

    pub(super) fn mount_state(&self) -> Option<MountState> {
        Some(self.mount.as_ref()?.process.state().borrow().clone())
    }

    /// Waits until the mount changes from its current state: it becomes ready, or exits.
    pub(super) fn mount_changed(&self) -> impl Future<Output = ()> + use<> {
        let state = self.mount.as_ref().map(|mount| mount.process.state());
        async move {
            let Some(mut state) = state else {
                return std::future::pending().await;
            };
            let stage = |state: &MountState| {
                (
                    state.mounted.is_some(),
                    state.ended.is_some(),
                    state.volume.is_some(),
                )
            };
            let known = stage(&state.borrow());
            if known.1 || state.wait_for(|state| stage(state) != known).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    pub(super) fn server(&self) -> Option<ServerProcessHandle> {
        Some(self.engine.as_ref()?.server.clone())
    }

    /// Handles the exit of the engine's process.
    pub(super) fn notice_exit(&mut self) {
        let Some(exit) = self
            .engine
            .as_ref()
            .and_then(|engine| engine.server.process().exit())
        else {
            return;
        };
        tracing::warn!(resource = %self.resource_id, ?exit, "the engine of a cluster member has exited");
        self.crashed = true;
        self.drop_engine();
    }

    /// Detects that an earlier incarnation of this node opened the volume at this epoch. The node's own record of that may have
    /// been lost with its disk.
    pub(super) fn notice_opened(&mut self, assignment: &MemberCatalogSnapshot) {
        let cluster = assignment.cluster();
        let has_opened = self.mount.as_ref().is_some_and(|mount| mount.at.is_some());
        if !has_opened && assignment.writes() && cluster.opened == Some(cluster.epoch) {
            self.gave_up = cluster.opened;
        }
    }

    pub(super) fn facts(&self, assignment: &MemberCatalogSnapshot) -> MemberStepInputs {
        let cluster = assignment.cluster();
        let mount = self
            .mount
            .as_ref()
            .map_or(ObservedMountState::None, |mount| {
                let state = mount.process.state();
                let state = state.borrow();
                if state.ended.is_some() {
                    ObservedMountState::Ended
                } else if let Some(at) = mount.at.filter(|_| mount.moving.is_some()) {
                    match state.volume {
                        Some(_) => ObservedMountState::Sealed { at },
                        None => ObservedMountState::Opening { at: Some(at) },
                    }
                } else if state.mounted.is_some() {
                    ObservedMountState::Mounted { at: mount.at }
                } else {
                    ObservedMountState::Opening { at: mount.at }
                }
            });
        MemberStepInputs {
            desired: cluster.desired,
            deleted: record_changes::may_stop_deleted_member(cluster, assignment.name()),
            paused: assignment.member().is_paused(),
            writes: assignment.writes(),
            epoch: cluster.epoch,
            created: cluster.created,
            writer_serves: cluster.writer_runs(),
            unwritable: cluster.unwritable.is_some(),
            mount,
            engine: match &self.engine {
                None => ObservedEngineState::Down,
                Some(engine) if matches!(engine.part, EngineRole::Reads(_)) => {
                    ObservedEngineState::Reads
                }
                Some(_) => ObservedEngineState::Writes,
            },
            crashed: self.crashed || self.is_of_another_version(assignment),
            gave_up: self.gave_up,
            promotable: self.is_promotable(assignment),
            reboot: assignment.member().order.is_some() || self.restarts_for_role(assignment),
            upgrades: self
                .upgrading
                .as_ref()
                .is_some_and(MajorUpgradeTask::needs_data),
        }
    }

    /// Whether a reader's major version differs from the cluster's, so that the reader must be rebuilt.
    fn is_of_another_version(&self, assignment: &MemberCatalogSnapshot) -> bool {
        let recorded = &assignment.cluster().settings.engine_version;
        let mut engine = self.engine.iter();
        !assignment.writes() && engine.any(|engine| !engine.version.is_of_series(recorded))
    }

    pub(super) fn adopt(&mut self, engine: RunningEngine, assignment: &MemberCatalogSnapshot) {
        let host = &self.host.base;
        let server = engine.server.sql.clone();
        self.quota = Some(TempFileQuotaEnforcer::of_class(
            host,
            &self.resource_id,
            server,
            assignment.cluster().class_of(assignment.member()).as_ref(),
        ));
        self.meter = assignment
            .cluster()
            .scaling_of(assignment.member())
            .map(|_| ServerlessLoadMeter::default());
        self.host
            .base
            .note_cluster_server(&self.resource_id, Some(engine.server.sql.clone()));
        self.engine = Some(engine);
        self.knows_global_role = true;
        self.silent_since = None;
    }

    fn drop_engine(&mut self) {
        self.host.base.note_cluster_server(&self.resource_id, None);
        self.quota = None;
        self.meter = None;
        self.engine = None;
        self.analyzing = None;
    }

    /// Stops the engine, if there is one. One that does not stop in time is killed, and the mount goes with it.
    pub(super) async fn end_engine(&mut self, how: EngineShutdownMode) {
        if !self.stop_engine(how).await {
            self.end_files().await;
            self.kill_engine().await;
        }
    }

    /// Stops the engine for a restart. A reader whose mount switches to newer snapshots of the volume is unmounted too, since it
    /// must restart on the latest state.
    pub(super) async fn end_for_restart(&mut self) {
        self.end_sibling().await;
        if self.follows_volume() {
            self.end_all(EngineShutdownMode::InOrder).await;
        } else {
            self.end_engine(EngineShutdownMode::InOrder).await;
        }
    }

    /// Stops the engine, if there is one. Returns false if it did not stop in time.
    async fn stop_engine(&mut self, how: EngineShutdownMode) -> bool {
        if let Some(engine) = &mut self.engine {
            // Stop requesting checkpoints first: a stopping server refuses them, and each refusal logs a warning.
            engine.checkpoints.shutdown().await;
            if !engine.server.stop(how, STOP_TIMEOUT).await {
                tracing::warn!(resource = %self.resource_id, "an engine does not stop in time");
                return false;
            }
        }
        self.drop_engine();
        true
    }

    /// Kills the engine. A process blocked in FUSE I/O cannot be killed, so the mount must end first.
    async fn kill_engine(&mut self) {
        if let Some(engine) = &self.engine {
            engine.server.process().kill().await;
            self.drop_engine();
        }
    }

    async fn end_files(&mut self) {
        self.host
            .mounts()
            .remove(&self.slot.name(&self.resource_id));
        if let Some(mount) = self.mount.take() {
            mount.process.end().await;
        }
    }

    /// Stops this instance's engine, and then ends its mount of the volume.
    pub(super) async fn end_all(&mut self, how: EngineShutdownMode) {
        self.end_sibling().await;
        self.succession = ReaderEngineSwapState::default();
        let serves_files = self
            .mount_state()
            .is_some_and(|state| state.ended.is_none());
        if serves_files {
            self.stop_engine(how).await;
        } else if self.mount.is_some() {
            self.start_backoff();
        }
        self.end_files().await;
        self.kill_engine().await;
        self.crashed = false;
        self.bootstrapped = false;
        self.is_current = false;
        self.silent_since = None;
    }

    /// Starts the backoff before the next mount.
    pub(super) fn start_backoff(&mut self) {
        self.rest_until = Some(Instant::now() + REST);
    }

    /// Whether the backoff after a failed mount is still running.
    pub(super) fn is_backing_off(&self) -> bool {
        self.rest_until.is_some_and(|until| until > Instant::now())
    }

    /// Sends the member's status report to the catalog's leader with the next lease renewal, or at once if it is urgent.
    pub(super) fn send_report(&mut self, report: AuroraMemberReport) {
        let urgent = report.engine != self.report.engine
            || report.epoch != self.report.epoch
            || report.gave_up != self.report.gave_up;
        let bytes = serde_json::to_vec(&report).expect("reports are plain data");
        let key = AuroraMemberReport::key(&self.resource_id);
        let lease = &self.host.base.lease;
        lease.observe(&key, Some(bytes));
        if urgent {
            lease.renew_now();
        }
        self.report = report;
    }

    /// Sends the status report of a member whose engine does not serve queries.
    pub(super) fn report_state(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        engine: AuroraEngineState,
        detail: Option<String>,
    ) {
        let epoch = assignment.epoch();
        self.send_report(AuroraMemberReport {
            engine,
            epoch,
            gave_up: self.gave_up == Some(epoch),
            lag_ms: None,
            is_idle: false,
            detail,
        });
    }

    pub(super) fn report_trouble(&mut self, trouble: String) {
        let report = AuroraMemberReport {
            detail: Some(trouble),
            ..self.report.clone()
        };
        self.send_report(report);
    }
}
