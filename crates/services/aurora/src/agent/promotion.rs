//! A running reader becomes the writer, with its cache and without a recovery.
//!
//! The volume's files do not change until the promoted reader's files replace them. So whatever fails until then, an engine can
//! start on them.

use quorate_rds::clusters::model::AuroraEngineState;
use quorate_rds_agent::ReconcileError;
use quorate_volume::protocol::VolumeEpoch;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::engine::{EngineRole, EngineShutdownMode};
use crate::agent::member_state::LocalMemberState;
use crate::agent::writer_engine::update_internal_objects;
use crate::mount_protocol::ReaderMountControlMessage;

impl LocalMemberState {
    pub(super) fn is_promotable(&self, assignment: &MemberCatalogSnapshot) -> bool {
        let recorded = &assignment.cluster().settings.engine_version;
        let is_of_version = self
            .engine
            .as_ref()
            .is_some_and(|engine| engine.version.is_of_series(recorded));
        self.follows_volume()
            && self.is_current
            && is_of_version
            && assignment.cluster().replicates.is_none()
    }

    pub(super) async fn seal(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        let layout = self.layout(assignment)?;
        if !self.claim_epoch(assignment).await? {
            return Ok(());
        }
        self.report_state(assignment, AuroraEngineState::Mounting, None);
        if let Some(handle) = self.host.mounts().get_mut(&self.resource_id) {
            handle.at = Some(assignment.epoch());
            *handle.sent_layout.lock().expect("no holder panics") = None;
        }
        let mount = self.mount.as_mut().expect("only a mounted reader seals");
        mount.at = Some(assignment.epoch());
        if let Some(moving) = &mut mount.moving {
            moving.stop().await;
        }
        // Fencing the old writer waits for a write quorum of segments, without a timeout. The member's reconcile loop keeps polling
        // meanwhile.
        let seal = ReaderMountControlMessage::Seal(VolumeEpoch(assignment.epoch().0), layout);
        mount.process.steps().begin(seal).await.map(drop)
    }

    pub(super) async fn promote(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        self.report_state(assignment, AuroraEngineState::Starting, None);
        let (Some(mount), Some(engine)) = (&mut self.mount, &mut self.engine) else {
            unreachable!("only a running reader is promoted");
        };
        let reader = engine
            .server
            .sharing
            .clone()
            .expect("its mount follows the volume");
        let steps = mount.process.steps();
        let handed_over = async {
            reader.stop_following().await?;
            steps.take(ReaderMountControlMessage::InheritLog).await?;
            reader.begin_promotion().await?;
            steps.take(ReaderMountControlMessage::HandOver).await
        };
        if let Err(error) = handed_over.await {
            tracing::warn!(member = %assignment.name(), %error, "the running reader cannot be promoted: its engine restarts");
            self.remount(assignment).await;
            return Ok(());
        }
        mount.moving = None;
        engine.part = EngineRole::Writes;
        // Clear the cached list of cluster members, so that the next supervision pass gives the engine a writer's configuration.
        engine.members.clear();
        let server = engine.server.clone();
        if let Err(error) = reader.finish_promotion().await {
            self.give_up(assignment).await;
            return Err(error.into());
        }
        if assignment.cluster().upgrades.unfinished
            || assignment.cluster().credentials_applied.is_none()
        {
            return self.begin_to_serve(assignment).await;
        }
        // Open the endpoints before updating accounts and functions: the former writer served with them, so clients need not wait.
        self.open_endpoints(assignment, &server).await?;
        update_internal_objects(assignment, &server).await;
        Ok(())
    }

    pub(super) async fn remount(&mut self, assignment: &MemberCatalogSnapshot) {
        self.end_engine(EngineShutdownMode::AtOnce).await;
        self.crashed = false;
        let Some(mount) = &mut self.mount else {
            return;
        };
        match mount
            .process
            .steps()
            .take(ReaderMountControlMessage::Remount)
            .await
        {
            Ok(()) => mount.moving = None,
            Err(error) => {
                tracing::warn!(member = %assignment.name(), %error, "the volume cannot be mounted");
                self.give_up(assignment).await;
            }
        }
    }
}
