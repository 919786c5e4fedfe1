//! The agent's state for one member: its folder, its engine, and observations of both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_control::{HeavyWorkTicket, key_of};
use quorate_engines::{
    EngineError, EngineExitKind, MemberMarker, MemberPaths, ScrubOrRebuildRequest,
};
use quorate_folders::EncryptedFolder;
use quorate_mysql::{FollowerSourceSettings, ReplicaDivergenceHazard};
use quorate_postgres::{SlotRecorder, StandbySlotWalRetention};
use quorate_rds::decide::apply_backlog::ApplyBacklogTracker;
use quorate_rds::decide::follower_recopy::ReplicationStreamMonitor;
use quorate_rds::decide::member::MemberStep;
use quorate_rds::model::{
    Instance, MemberReport, ReportedMemberEngineState, StorageUsageReport, TakeoverReadiness,
};
use tokio::sync::{Notify, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use crate::agent_context::NodeAgentContext;
use crate::certificates::MemberCertificateRefresher;
use crate::engine_start::FailedEngineStartTracker;
use crate::engine_traits::ServerHandle;
use crate::lease_fencing::forward_lease;
use crate::log_archiver::LogArchiverTask;
use crate::major_upgrade_task::MajorUpgradeTask;
use crate::mysql::BinlogMirrorTasks;
use crate::planner_statistics::AnalyzeTask;
use crate::postgres::{FollowerRecopyTask, RecopyBackoff};
use crate::reference_checksums::ReferenceChecksumTask;
use crate::snapshot::SnapshotTask;
use crate::step_failures::RepeatedStepFailure;
use crate::storage_usage::StorageUsageMonitor;
use crate::sync_replication::SyncStandbyTracker;
use crate::temp_file_quota::TempFileQuotaEnforcer;
use crate::version_selection::RecordedVersionCorrection;

/// The running database server of a node's copy of a DB instance (a member).
pub(crate) struct RunningEngine {
    pub(crate) server: ServerHandle,
    /// Whether the engine runs as the primary, and so accepts writes.
    pub(crate) leads: bool,
    /// A digest of the parameters that the engine was last given.
    pub(crate) digest: String,
    pub(crate) version: RecordedVersionCorrection,
    /// The instance class that the engine was started with.
    pub(crate) class: String,
    /// The audit plugin settings that the engine was last given; none until they are first applied.
    pub(crate) audit: Option<Option<BTreeMap<String, String>>>,
    /// Whether the engine was made read-only for clients, because its storage is full.
    pub(crate) reads_only: bool,
    /// The replication source that a MariaDB server was last pointed at.
    pub(crate) follows: Option<FollowerSourceSettings>,
    /// The replication hazards that were reported in events since the engine started.
    pub(crate) caveats: BTreeSet<ReplicaDivergenceHazard>,
    pub(crate) archiving: Option<LogArchiverTask>,
    pub(crate) summing: Option<ReferenceChecksumTask>,
    /// Saves a PostgreSQL primary's logical replication slots for a failover. The next field retains their WAL on a standby.
    pub(crate) slot_recorder: SlotRecorder,
    pub(crate) slot_retention: StandbySlotWalRetention,
    /// Whether the engine may run only while the node holds its lease.
    fenced: watch::Sender<bool>,
    forwarder: AbortHandle,
}

impl RunningEngine {
    /// Creates the agent's state for a started database server. With `fenced`, the server may run only while the node holds its
    /// lease.
    pub(crate) fn new(
        server: ServerHandle,
        leads: bool,
        digest: String,
        version: RecordedVersionCorrection,
        class: &str,
        fenced: bool,
        member: &LocalMember,
    ) -> RunningEngine {
        let (sender, receiver) = watch::channel(fenced);
        let host = &member.host;
        let forwarding = forward_lease(
            host.clone(),
            member.resource_id.clone(),
            server.clone(),
            receiver,
        );
        let forwarder = host.lease_threads.spawn(forwarding);
        RunningEngine {
            server,
            leads,
            digest,
            version,
            class: class.to_owned(),
            audit: None,
            reads_only: false,
            follows: None,
            caveats: BTreeSet::new(),
            archiving: None,
            summing: None,
            slot_recorder: SlotRecorder::default(),
            slot_retention: StandbySlotWalRetention::default(),
            fenced: sender,
            forwarder: forwarder.abort_handle(),
        }
    }

    /// Sets whether the engine is frozen when the node's lease expires.
    pub(crate) fn fence(&self, fenced: bool) {
        self.fenced
            .send_if_modified(|now| std::mem::replace(now, fenced) != fenced);
    }
}

impl Drop for RunningEngine {
    fn drop(&mut self) {
        self.forwarder.abort();
    }
}

/// One node's copy of a DB instance, with the state that its reconcile loop keeps between polls.
pub(crate) struct LocalMember {
    pub(crate) host: Arc<NodeAgentContext>,
    pub(crate) resource_id: String,
    pub(crate) paths: MemberPaths,
    pub(crate) encrypted_folder: EncryptedFolder,
    pub(crate) certificates: MemberCertificateRefresher,
    pub(crate) engine: Option<RunningEngine>,
    /// When the node's lease ends.
    pub(crate) lease: watch::Receiver<Option<Instant>>,
    /// Whether the engine exited unexpectedly since it was last started.
    pub(crate) crashed: bool,
    /// Whether the last start failed for lack of disk space.
    pub(crate) storage_full: bool,
    pub(crate) data: StorageUsageMonitor,
    quota: Option<TempFileQuotaEnforcer>,
    /// The tasks that record the flushed position and scrub the data, while the engine runs.
    checks: JoinSet<()>,
    /// The folder's marker, as it was last read while the engine ran.
    pub(crate) known_marker: Option<MemberMarker>,
    pub(crate) sync: SyncStandbyTracker,
    /// Tracks whether a standby or replica has a replication stream.
    pub(crate) stream: ReplicationStreamMonitor,
    pub(crate) backlog: ApplyBacklogTracker,
    pub(crate) mirroring: BinlogMirrorTasks,
    /// A fresh copy of the upstream's data, being made to replace this member's.
    pub(crate) fresh: Option<FollowerRecopyTask>,
    /// The relay to a replica's source in another region.
    pub(crate) relay: Option<quorate_rds::cross_region::CrossRegionRelay>,
    /// A snapshot that is being taken.
    pub(crate) taking: Option<SnapshotTask>,
    /// The major version upgrade in progress on this node, or the remains of one.
    pub(crate) upgrading: Option<MajorUpgradeTask>,
    pub(crate) analyzing: Option<AnalyzeTask>,
    /// Notified when a background copy, snapshot or upgrade step finishes.
    pub(crate) grown: Arc<Notify>,
    pub(crate) tries: RecopyBackoff,
    /// Whether the event about this member's lost data has been emitted.
    pub(crate) is_loss_reported: bool,
    pub(crate) starts: FailedEngineStartTracker,
    pub(crate) setback: Option<RepeatedStepFailure>,
    pub(crate) last_step: Option<MemberStep>,
    /// The member's permit from the node's queue that limits concurrent heavy work, held while a heavy reconcile step is due.
    pub(crate) turn: Option<HeavyWorkTicket>,
    /// The member's entry in the node's queue for heavy work, for its next snapshot.
    pub(crate) snapshot_turn: Option<HeavyWorkTicket>,
    /// The catalog keys that this member's reconcile loop watches.
    pub(crate) inputs: Vec<String>,
    /// Whether the member's engine is restarting for a requested reboot.
    pub(crate) rebooting: bool,
    /// The reason for an unrequested restart of the engine; none once it serves.
    pub(crate) restarts_as: Option<&'static str>,
    /// Whether the SQL roles and the initial database are known to exist.
    pub(crate) bootstrapped: bool,
    /// Where a paused PostgreSQL replica stops replaying, for its promotion at this epoch.
    pub(crate) replay_ends_at: Option<(quorate_base::Epoch, quorate_engines::WalPosition)>,
    pub(crate) report: MemberReport,
}

impl LocalMember {
    pub(crate) fn new(
        host: Arc<NodeAgentContext>,
        resource_id: &str,
        paths: MemberPaths,
    ) -> LocalMember {
        let report = MemberReport {
            engine: ReportedMemberEngineState::Down,
            epoch: quorate_base::Epoch::default(),
            streaming: false,
            lag_bytes: None,
            lag_ms: None,
            storage_full: false,
            detail: None,
            data: StorageUsageReport::default(),
            takeover: TakeoverReadiness::default(),
        };
        LocalMember {
            lease: host.lease.watch(),
            encrypted_folder: EncryptedFolder::new(
                &host.catalog,
                &host.lease,
                &host.config.node,
                paths.root(),
            ),
            certificates: MemberCertificateRefresher::default(),
            host,
            resource_id: resource_id.to_owned(),
            paths,
            engine: None,
            crashed: false,
            storage_full: false,
            data: StorageUsageMonitor::default(),
            quota: None,
            checks: JoinSet::new(),
            known_marker: None,
            sync: SyncStandbyTracker::default(),
            stream: ReplicationStreamMonitor::default(),
            backlog: ApplyBacklogTracker::default(),
            mirroring: BinlogMirrorTasks::default(),
            fresh: None,
            relay: None,
            taking: None,
            upgrading: None,
            analyzing: None,
            grown: Arc::default(),
            tries: RecopyBackoff::default(),
            is_loss_reported: false,
            starts: FailedEngineStartTracker::default(),
            setback: None,
            last_step: None,
            turn: None,
            snapshot_turn: None,
            inputs: vec![key_of::<Instance>("")],
            rebooting: false,
            restarts_as: Some("its node had ended"),
            bootstrapped: false,
            replay_ends_at: None,
            report,
        }
    }

    /// Handles the exit of the engine's process.
    pub(crate) fn notice_exit(&mut self) {
        let Some(exit) = self
            .engine
            .as_ref()
            .and_then(|engine| engine.server.process().exit())
        else {
            return;
        };
        tracing::warn!(resource = %self.resource_id, ?exit, "an engine has ended");
        self.restarts_as = Some("its database engine had ended");
        self.crashed = matches!(
            exit,
            EngineExitKind::Crashed { .. } | EngineExitKind::NoSpace(_)
        );
        self.storage_full |= matches!(exit, EngineExitKind::NoSpace(_));
        let follows = self.engine.as_ref().is_some_and(|engine| !engine.leads);
        // InnoDB ends itself when it reads a bad page.
        let request = match self.starts.keeps_crashing(&exit) && follows {
            true => ScrubOrRebuildRequest::Rebuild,
            false => ScrubOrRebuildRequest::Scrub,
        };
        if matches!(exit, EngineExitKind::Crashed { .. })
            && let Err(error) = self.paths.ask_for(request, &self.host.account)
        {
            tracing::warn!(%error, "a copy whose engine has crashed waits for its routine scrub");
        }
        self.drop_engine();
    }

    /// Registers a started engine as this member's.
    pub(crate) fn adopt(&mut self, engine: RunningEngine) {
        self.host
            .servers()
            .insert(self.resource_id.clone(), engine.server.clone());
        let server = engine.server.clone();
        let space = self.data.temporary_space.subscribe();
        self.quota = Some(TempFileQuotaEnforcer::start(
            &self.host,
            &self.resource_id,
            server,
            space,
        ));
        self.start_checks(engine.server.clone(), engine.leads);
        self.engine = Some(engine);
        self.crashed = false;
        self.storage_full = false;
        self.stream.started();
    }

    /// Forgets how far the running engine's log has come, and records it anew. Its log has ended earlier on purpose.
    pub(crate) fn restart_checks(&mut self) -> Result<(), EngineError> {
        self.checks = JoinSet::new();
        let forgotten = self.paths.forget_flushed();
        if let Some(engine) = &self.engine {
            self.start_checks(engine.server.clone(), engine.leads);
        }
        forgotten
    }

    fn start_checks(&mut self, server: ServerHandle, leads: bool) {
        // Opened here, so that a late write cannot bring back a position that was forgotten.
        let flushed = self.paths.open_flushed().inspect_err(|error| {
            tracing::warn!(%error, "the flushed position is not recorded until the engine restarts");
        });
        let checked = LocalMember::new(self.host.clone(), &self.resource_id, self.paths.clone());
        self.checks.spawn(async move {
            tokio::join!(
                checked.keep_records(&server, flushed.ok(), leads),
                checked.keep_scrubbing()
            );
        });
    }

    /// Clears the member's state that belongs to its database server, after that server has exited.
    pub(crate) fn drop_engine(&mut self) {
        self.host.servers().remove(&self.resource_id);
        self.engine = None;
        self.quota = None;
        self.checks = JoinSet::new();
        self.known_marker = None;
        self.taking = None;
        self.snapshot_turn = None;
        self.analyzing = None;
        self.sync = SyncStandbyTracker::default();
    }

    /// Sends the member's status report to the catalog's leader with the next lease renewal, or at once if it is urgent.
    pub(crate) fn send_report(&mut self, report: MemberReport) {
        let old = &self.report;
        let urgent = (report.engine, report.epoch) != (old.engine, old.epoch)
            || report.detail.is_some() != old.detail.is_some()
            || report.takeover != old.takeover
            || report.data.is_damaged != old.data.is_damaged
            || report.data.reads_only != old.data.reads_only;
        let bytes = serde_json::to_vec(&report).expect("reports are plain data");
        self.host
            .lease
            .observe(&MemberReport::key(&self.resource_id), Some(bytes));
        if urgent {
            self.host.lease.renew_now();
        }
        self.report = report;
    }
}
