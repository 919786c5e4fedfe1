//! A running reader becomes the writer, with its cache and without a recovery.
//!
//! The volume's files do not change before the handover. So whatever fails until then, an engine can start on them.

use quorate_rds::agent::StepError;
use quorate_rds::clusters::model::AuroraEngineState;
use quorate_volume::protocol::VolumeEpoch;

use crate::agent::engine::{Part, Stop};
use crate::agent::look::Look;
use crate::agent::member::Member;
use crate::agent::writer::keep_up;
use crate::mount::MountStep;

impl Member {
    pub(super) fn is_promotable(&self, look: &Look) -> bool {
        let recorded = &look.cluster().settings.engine_version;
        let is_of_version = self
            .engine
            .as_ref()
            .is_some_and(|engine| engine.version.is_of_series(recorded));
        self.follows_volume()
            && self.is_current
            && is_of_version
            && look.cluster().replicates.is_none()
    }

    pub(super) async fn seal(&mut self, look: &Look) -> Result<(), StepError> {
        let layout = self.layout(look)?;
        if !self.claim_epoch(look).await? {
            return Ok(());
        }
        self.tell_state(look, AuroraEngineState::Mounting, None);
        if let Some(handle) = self.host.mounts().get_mut(&self.resource_id) {
            handle.at = Some(look.epoch());
            *handle.told.lock().expect("no holder panics") = None;
        }
        let mount = self.mount.as_mut().expect("only a mounted reader seals");
        mount.at = Some(look.epoch());
        if let Some(moving) = &mut mount.moving {
            moving.stop().await;
        }
        // It waits for a write quorum, however long. The driver goes on looking meanwhile.
        let seal = MountStep::Seal(VolumeEpoch(look.epoch().0), layout);
        mount.process.steps().begin(seal).await.map(drop)
    }

    pub(super) async fn promote(&mut self, look: &Look) -> Result<(), StepError> {
        self.tell_state(look, AuroraEngineState::Starting, None);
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
            steps.take(MountStep::InheritLog).await?;
            reader.begin_promotion().await?;
            steps.take(MountStep::HandOver).await
        };
        if let Err(error) = handed_over.await {
            tracing::warn!(member = %look.name(), %error, "the running reader cannot be promoted: its engine restarts");
            self.remount(look).await;
            return Ok(());
        }
        mount.moving = None;
        engine.part = Part::Writes;
        // The next round then gives it a writer's configuration.
        engine.members.clear();
        let server = engine.server.clone();
        if let Err(error) = reader.finish_promotion().await {
            self.give_up(look).await;
            return Err(error.into());
        }
        if look.cluster().upgrades.unfinished || look.cluster().credentials_applied.is_none() {
            return self.begin_to_serve(look).await;
        }
        // The former writer served with these accounts and functions, so clients need not wait for them.
        self.open_endpoints(look, &server).await?;
        keep_up(look, &server).await;
        Ok(())
    }

    pub(super) async fn remount(&mut self, look: &Look) {
        self.end_engine(Stop::AtOnce).await;
        self.crashed = false;
        let Some(mount) = &mut self.mount else {
            return;
        };
        match mount.process.steps().take(MountStep::Remount).await {
            Ok(()) => mount.moving = None,
            Err(error) => {
                tracing::warn!(member = %look.name(), %error, "the volume cannot be mounted");
                self.give_up(look).await;
            }
        }
    }
}
