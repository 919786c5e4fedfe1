//! The reconcile steps of an Aurora instance, one function each. Each may be interrupted anywhere and retried.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::RngExt;

use quorate_control::DatabaseMemberReconcileOutcome;
use quorate_disposal::DisposalReason;
use quorate_engines::EngineError;
use quorate_rds::clusters::model::{AuroraEngineState, AuroraMemberReport, Cluster};
use quorate_rds::clusters::record_changes;
use quorate_rds_agent::{ReconcileError, listen_address};
use quorate_volume::VolumeSegmentLayout;
use quorate_volume::protocol::{VolumeEpoch, VolumeId};
use quorate_volume_fs::fuse::force_unmount;

use crate::agent::alternate_mount_slots::MemberMountSlot;
use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::dependencies::MountHandle;
use crate::agent::engine::{EngineRole, EngineShutdownMode};
use crate::agent::member_state::{LocalMemberState, VolumeMount};
use crate::agent::mount_process::MountProcess;
use crate::agent::opened_epoch;
use crate::agent::reader_view_refresh::ViewRefreshState;
use crate::agent::segment_locations::layout_of;
use crate::decide::member::MemberStep;
use crate::mount_protocol::{MountMode, MountSpec};

/// How long an engine may take to recover and accept connections.
const START_TIMEOUT: Duration = Duration::from_secs(600);

impl LocalMemberState {
    /// Executes one reconcile action for this member.
    pub(super) async fn perform(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        step: MemberStep,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        match step {
            MemberStep::StopAll => self.end_all(EngineShutdownMode::AtOnce).await,
            MemberStep::StopInOrder => self.end_all(EngineShutdownMode::InOrder).await,
            MemberStep::NoteStopped => {
                self.failing_since = None;
                self.report_state(assignment, AuroraEngineState::Down, None);
                assignment
                    .change(&self.host, record_changes::member_stopped)
                    .await?;
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            MemberStep::Pause => return self.pause(assignment).await,
            MemberStep::LetGo => return self.let_go(assignment).await,
            MemberStep::GiveUp => self.give_up(assignment).await,
            MemberStep::MountWriter => self.mount_writer(assignment).await?,
            MemberStep::Seal => self.seal(assignment).await?,
            MemberStep::Promote => self.promote(assignment).await?,
            MemberStep::Remount => self.remount(assignment).await,
            MemberStep::MountReader if self.is_backing_off() => {
                self.report_waiting(assignment, "the last mount was unusable");
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
            MemberStep::MountReader => return self.mount_reader(assignment).await,
            MemberStep::Initialize => return self.initialize(assignment).await,
            MemberStep::StartWriter if self.asks_other_regions(assignment).await? => {}
            MemberStep::StartWriter => self.start_writer(assignment).await?,
            MemberStep::StartReader => self.start_reader(assignment).await?,
            MemberStep::Restart => self.restart(assignment).await?,
            MemberStep::Upgrade => return self.go_on_upgrading(assignment).await,
            MemberStep::Supervise if assignment.writes() => {
                return self.supervise_writer(assignment).await;
            }
            MemberStep::Supervise => return self.supervise_reader(assignment).await,
            MemberStep::Wait(why) => {
                self.report_waiting(assignment, why);
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
        }
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    pub(super) fn report_waiting(&mut self, assignment: &MemberCatalogSnapshot, why: &str) {
        let opening = self.mount_state().and_then(|state| state.opening);
        let state = if self.mount.is_some() {
            AuroraEngineState::Mounting
        } else {
            AuroraEngineState::Down
        };
        let detail = opening.map_or_else(|| why.to_owned(), |opening| format!("{why}: {opening}"));
        self.report_state(assignment, state, Some(detail));
    }

    /// Removes the local files of a member that was deleted or placed elsewhere, once a quorum read confirms that.
    pub(super) async fn leave_when_gone(
        &mut self,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let clusters = self.host.base.catalog.list::<Cluster>().await?;
        let node = &self.host.base.config.node;
        let mut members = clusters.iter().flat_map(|c| c.record.members.values());
        let here = |m: &quorate_rds::clusters::model::ClusterMember| {
            m.resource_id == self.resource_id && m.node.as_ref() == Some(node)
        };
        if members.any(here) {
            return Ok(DatabaseMemberReconcileOutcome::Done);
        }
        tracing::info!(resource = %self.resource_id, "a cluster member is no longer on this node");
        self.remove().await?;
        Ok(DatabaseMemberReconcileOutcome::Gone)
    }

    async fn remove(&mut self) -> Result<(), ReconcileError> {
        self.end_all(EngineShutdownMode::AtOnce).await;
        // An earlier incarnation of this node may have left a stale mount.
        force_unmount(&self.paths.data());
        self.clear_slot(MemberMountSlot::Second);
        self.paths.remove_all(&DisposalReason::Scratch)?;
        let key = AuroraMemberReport::key(&self.resource_id);
        self.host.base.lease.observe(&key, None);
        Ok(())
    }

    async fn let_go(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.remove().await?;
        let node = self.host.base.config.node.clone();
        assignment
            .change(&self.host, |cluster, at| {
                record_changes::member_cleaned_up(cluster, at.member, &node)
            })
            .await?;
        Ok(DatabaseMemberReconcileOutcome::Waiting)
    }

    /// Stops the writer's remaining processes and reports that. The controller then assigns another writer or epoch.
    pub(super) async fn give_up(&mut self, assignment: &MemberCatalogSnapshot) {
        let why = self.mount_state().and_then(|state| state.ended);
        let why = why.unwrap_or_else(|| String::from("the database engine has ended"));
        self.end_all(EngineShutdownMode::AtOnce).await;
        self.gave_up = Some(assignment.epoch());
        self.report_state(assignment, AuroraEngineState::Down, Some(why));
    }

    pub(super) fn layout(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<VolumeSegmentLayout, ReconcileError> {
        let volume = VolumeId(assignment.cluster().resource_id.clone());
        let layout = layout_of(self.host.base.catalog.view(), &volume)?;
        layout.ok_or_else(|| {
            ReconcileError::Host(String::from("the cluster's volume is not placed yet"))
        })
    }

    async fn mount_writer(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let mode = MountMode::Writer {
            epoch: VolumeEpoch(assignment.epoch().0),
            format: !assignment.cluster().created,
        };
        self.prepare_folder(assignment)?;
        if !self.claim_epoch(assignment).await? {
            return Ok(());
        }
        self.start_mount(assignment, mode, Some(assignment.epoch()))
            .await
    }

    /// Records that the volume is opened at this epoch. False if the epoch was already used or another member is the writer; the
    /// next poll sees that.
    pub(super) async fn claim_epoch(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<bool, ReconcileError> {
        opened_epoch::write(self.paths.root(), assignment.epoch())?;
        assignment
            .try_change(&self.host, None, record_changes::volume_opened)
            .await
    }

    /// Mounts a snapshot (view) of the volume for a reader. Restarted segments may report an old LSN as complete. With a running
    /// writer, the reader catches up from its log, and gets no clients before it streams.
    async fn mount_reader(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        let alone = !assignment.cluster().writer_runs();
        let mode = MountMode::Reader {
            view: rand::rng().random(),
            overlay: self.overlay(MemberMountSlot::First),
            alone,
            // A replica cluster's readers cannot switch to newer snapshots of the volume: its writer stays in recovery, so pages
            // may revert to older versions.
            follows: assignment.engine().shares_files()
                && !alone
                && assignment.cluster().replicates.is_none(),
        };
        assignment
            .change(&self.host, record_changes::member_builds)
            .await?;
        self.prepare_folder(assignment)?;
        if matches!(mode, MountMode::Reader { follows: true, .. })
            && self.awaits_checkpoint(assignment).await
        {
            self.report_waiting(assignment, "waiting for the writer's checkpoint");
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        self.start_mount(assignment, mode, None).await?;
        self.is_alone = alone;
        self.view_follows = assignment.cluster().unrepeatable_at;
        self.is_current = alone;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    async fn start_mount(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        mode: MountMode,
        at: Option<quorate_base::Epoch>,
    ) -> Result<(), ReconcileError> {
        self.report_state(assignment, AuroraEngineState::Mounting, None);
        self.clear_slot(MemberMountSlot::Second);
        self.slot = MemberMountSlot::First;
        self.mount = Some(self.spawn_mount(assignment, mode, at, self.slot).await?);
        Ok(())
    }

    pub(super) async fn spawn_mount(
        &self,
        assignment: &MemberCatalogSnapshot,
        mode: MountMode,
        at: Option<quorate_base::Epoch>,
        slot: MemberMountSlot,
    ) -> Result<VolumeMount, ReconcileError> {
        let base = &self.host.base;
        let mountpoint = self.mountpoint(slot);
        // An earlier incarnation of this node may have left a stale mount.
        force_unmount(&mountpoint);
        std::fs::create_dir_all(&mountpoint).map_err(EngineError::io("make a mount point"))?;
        let layout = self.layout(assignment)?;
        let moving =
            matches!(mode, MountMode::Reader { follows: true, .. }).then(ViewRefreshState::new);
        let spec = MountSpec {
            identity: self.host.config.identity.clone(),
            node: base.config.node.clone(),
            mountpoint,
            owner: (base.account.uid(), base.account.gid()),
            engine_uid: base.account.of(self.paths.root()).uid(),
            layout: layout.clone(),
            cache_bytes: self.host.config.cache_bytes,
            mode,
        };
        let log = self.paths.root().join("log/mount.log");
        let process = MountProcess::start(&spec, &log).await?;
        let handle = MountHandle {
            volume: layout.volume.clone(),
            at,
            orders: process.orders(),
            state: process.state(),
            sent_layout: Arc::new(Mutex::new(Some(layout))),
        };
        self.host
            .mounts()
            .insert(slot.name(&self.resource_id), handle);
        Ok(VolumeMount {
            process,
            at,
            moving,
        })
    }

    async fn initialize(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        if self.paths.data().join(INITIALIZED).exists() {
            return self
                .start_writer(assignment)
                .await
                .map(|()| DatabaseMemberReconcileOutcome::Done);
        }
        if let Some(id) = &assignment.cluster().instance_snapshot {
            if self.import_snapshot(assignment, id).await?
                == DatabaseMemberReconcileOutcome::Waiting
            {
                return Ok(DatabaseMemberReconcileOutcome::Waiting);
            }
        } else {
            self.report_state(
                assignment,
                AuroraEngineState::Starting,
                Some(String::from("creating an empty database")),
            );
            assignment.engine().make_files(self, assignment).await?;
        }
        std::fs::write(self.paths.data().join(INITIALIZED), b"")
            .map_err(EngineError::io("mark the volume as made"))?;
        Ok(DatabaseMemberReconcileOutcome::Done)
    }

    /// Starts this Aurora instance's engine on the mounted volume, in the role `part`.
    pub(super) async fn start_engine(
        &mut self,
        assignment: &MemberCatalogSnapshot,
        part: EngineRole,
    ) -> Result<(), ReconcileError> {
        self.report_state(assignment, AuroraEngineState::Starting, None);
        let listen = listen_address(&self.host.base, assignment.member().address)?;
        let (digest, groups) = (assignment.parameters()?.digest, assignment.groups());
        self.withheld.forget_slots();
        let engine = loop {
            match self.launch(assignment, listen, part, self.slot).await {
                Err(ReconcileError::Engine(error @ EngineError::Parameter { .. }))
                    if self.withheld.try_others(&digest, Some(&groups), &error) => {}
                launched => break launched?,
            }
        };
        let is_beside_writer = matches!(part, EngineRole::Reads(Some(_)));
        let ready = tokio::select! {
            ready = engine.server.sql.wait_ready(START_TIMEOUT) => ready,
            () = self.writer_is_gone(assignment), if is_beside_writer => {
                tracing::info!(member = %assignment.name(), "there is no writer to follow: the reader restarts without one");
                self.engine = Some(engine);
                self.end_all(EngineShutdownMode::AtOnce).await;
                return Ok(());
            }
        };
        if let Err(e) = ready {
            engine.server.process().kill().await;
            // Blame the engine's parameters for its failed start only if the volume was available: without its files, an engine
            // fails with any parameters. The next reconcile step retries the start.
            let has_files = self
                .mount_state()
                .is_some_and(|state| state.ended.is_none());
            if has_files && assignment.cluster().unwritable.is_none() {
                self.withheld
                    .try_others(&engine.digest, Some(&assignment.groups()), &e);
            }
            return Err(e.into());
        }
        self.withheld.came_up(&engine.digest);
        self.adopt(engine, assignment);
        Ok(())
    }

    /// Waits until the volume is unwritable and the cluster has no running writer. A reader that waits for log to catch up from a
    /// stale snapshot of the volume can then never get it.
    async fn writer_is_gone(&self, assignment: &MemberCatalogSnapshot) {
        let catalog = &self.host.base.catalog;
        let mut wakeup = catalog.view().subscribe();
        let is_gone = |cluster: &Cluster| cluster.unwritable.is_some() && !cluster.writer_runs();
        loop {
            wakeup.mark_unchanged();
            match MemberCatalogSnapshot::at(catalog, &self.resource_id) {
                Ok(Some(now)) if is_gone(now.cluster()) => return,
                Ok(_) => {}
                Err(e) => {
                    tracing::warn!(member = %assignment.name(), error = %e, "a reader's cluster cannot be read")
                }
            }
            if wakeup.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    pub(super) async fn restart(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        tracing::info!(member = %assignment.name(), "restarting as requested");
        assignment
            .change(&self.host, record_changes::member_builds)
            .await?;
        self.end_for_restart().await;
        assignment
            .change(&self.host, record_changes::member_rebooted)
            .await
    }
}

/// The marker file that says that the volume's initial database files are complete.
const INITIALIZED: &str = "quorate.initialized";
