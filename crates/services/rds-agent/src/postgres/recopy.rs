//! A fresh base backup for a follower, made beside its existing data.
//!
//! Only an attempt shows whether the upstream can be copied. So the existing data stays, and the engine may run on it, until the
//! fresh copy is complete.

use quorate_base::{Backoff, UnixMillis};
use quorate_control::HeavyWorkKind;
use quorate_engines::{EngineError, MemberMarker, MemberPaths, MemberRole, StopMode};
use quorate_postgres::PostgresTools;
use quorate_rds::decide::follower_recopy::RecopyState;
use quorate_rds::decide::member::{FollowedPrimaryId, UpstreamPrimary};
use quorate_rds::model::{EventCategory, Instance, PrimaryOrStandby};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::assignment::MemberAssignment;
use crate::disposal_reasons::FRESH_COPY;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

/// After a failed base backup, while the follower's engine runs on its existing data.
const RECOPY_BACKOFF: Backoff = Backoff::from_millis(3_000, 60_000);

/// A background base backup that is to replace a follower's data. It is cancelled when dropped.
pub(crate) struct FollowerRecopyTask {
    lineage: FollowedPrimaryId,
    paths: MemberPaths,
    task: JoinHandle<Result<(), EngineError>>,
    whole: bool,
}

impl Drop for FollowerRecopyTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The backoff state of attempts to recopy a follower while its engine runs.
#[derive(Debug, Default)]
pub(crate) struct RecopyBackoff {
    retries: u64,
    rest_until: Option<Instant>,
    /// Why the last attempt to copy the upstream's data failed.
    pub(crate) trouble: Option<String>,
}

impl RecopyBackoff {
    /// Records a failed attempt to copy the upstream's data.
    pub(crate) fn failed(&mut self, error: &ReconcileError) {
        self.rest_until = Some(Instant::now() + RECOPY_BACKOFF.pause(self.retries));
        self.retries += 1;
        self.trouble = Some(format!(
            "it receives nothing from its source, and a fresh copy could not be made: {error}"
        ));
    }

    /// Whether the backoff before the next attempt to recopy the follower's data is still running.
    pub(crate) fn is_backing_off(&self) -> bool {
        self.rest_until.is_some_and(|until| Instant::now() < until)
    }
}

impl LocalMember {
    /// The progress of the background base backup that will replace this follower's data. A backup is discarded unless it is of the
    /// upstream instance and epoch in `lineage`.
    pub(crate) async fn fresh_copy(
        &mut self,
        lineage: Option<&FollowedPrimaryId>,
    ) -> Result<RecopyState, EngineError> {
        let Some(fresh) = &mut self.fresh else {
            return Ok(RecopyState::None);
        };
        if lineage.is_some_and(|lineage| *lineage != fresh.lineage) {
            self.discard_fresh()?;
            return Ok(RecopyState::None);
        }
        if !fresh.whole {
            if !fresh.task.is_finished() {
                return Ok(RecopyState::Growing);
            }
            let made = (&mut fresh.task).await.unwrap_or_else(|e| {
                let failed = EngineError::io("make a fresh copy");
                Err(failed(std::io::Error::other(e)))
            });
            if let Err(e) = made {
                self.discard_fresh()?;
                return Err(e);
            }
            fresh.whole = true;
        }
        Ok(RecopyState::Whole)
    }

    /// Starts a background base backup of the upstream, which runs `version`.
    pub(crate) fn begin_fresh(
        &mut self,
        assignment: &MemberAssignment,
        from: &UpstreamPrimary,
        version: &str,
    ) -> Result<(), ReconcileError> {
        self.prepare_folder()?;
        self.make_space_for_copy()?;
        let paths = self.paths.prepare_fresh(&self.host.account)?;
        let mut upstream = self.upstream(assignment.instance(), from);
        // The base backup streams WAL too, and the primary must not take that for its standby.
        upstream.application_name = String::from("quorate_copy");
        if self.engine.is_some() {
            // The running engine keeps using its replication slot, so the new base backup uses a temporary slot instead.
            upstream.slot = None;
        }
        let tools = PostgresTools::new(self.host.postgres(version)?, paths.clone());
        let grown = self.grown.clone();
        // A base backup must wait its turn in the node's queue for heavy work. One made while the engine runs is not a reconcile
        // step, so it joins that queue itself.
        let turn = self
            .turn
            .is_none()
            .then(|| self.host.turns.join(HeavyWorkKind::Build));
        let task = tokio::spawn(async move {
            if let Some(turn) = &turn {
                turn.granted().await;
            }
            let made = tools.base_backup(&upstream).await;
            grown.notify_one();
            made
        });
        self.fresh = Some(FollowerRecopyTask {
            lineage: from.lineage.clone(),
            paths,
            task,
            whole: false,
        });
        Ok(())
    }

    /// Cancels and removes the base backup that was to replace this follower's data.
    pub(crate) fn discard_fresh(&mut self) -> Result<(), EngineError> {
        self.fresh = None;
        self.paths.discard_fresh()
    }

    /// Replaces this follower's data with the completed base backup. If the standby is currently promotable, discards the backup
    /// instead.
    pub(crate) async fn take_fresh(
        &mut self,
        assignment: &MemberAssignment,
    ) -> Result<(), ReconcileError> {
        // From here on, no commit relies on this follower's old data.
        self.end_engine(StopMode::Fast).await;
        let incarnation = self.begin_incarnation(assignment).await?;
        let (Some(fresh), Some(incarnation)) = (self.fresh.take(), incarnation) else {
            return Ok(self.discard_fresh()?);
        };
        let marker = MemberMarker {
            resource: fresh.lineage.resource_id.clone(),
            incarnation: incarnation.to_string(),
            epoch: fresh.lineage.epoch,
            role: MemberRole::Standby,
        };
        marker.write(&fresh.paths, &self.host.account)?;
        self.paths
            .take_fresh(&self.replaced(FRESH_COPY), &self.host.account)?;
        self.tries = RecopyBackoff::default();
        self.starts.came_up();
        tracing::info!(instance = %assignment.id(), "a fresh copy has replaced the member's data");
        Ok(())
    }

    /// Starts a new incarnation of a standby that is copied afresh, so that a pending in-sync declaration for the old copy cannot
    /// apply to the new one. None if it was already declared in sync, or the member is gone or is now primary.
    pub(crate) async fn begin_incarnation(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<Option<u32>, ReconcileError> {
        let node = self.host.config.node.clone();
        let role = assignment.instance().topology.role_of(&node);
        let seen = assignment.instance().topology.members.get(&node);
        if let Some(present) = seen.map(|member| member.incarnation) {
            let message = self.rebuild_message();
            let event = self
                .paths
                .marker()
                .exists()
                .then_some((message.as_str(), EventCategory::Recovery));
            // A read replica's record does not change.
            let insists = event.is_some()
                && role == Some(PrimaryOrStandby::Primary)
                && !self.is_loss_reported;
            assignment
                .write(&self.host, event, insists, |instance| {
                    let topology = &mut instance.topology;
                    topology.begin_incarnation(&node, present, UnixMillis::now());
                })
                .await?;
        }
        let newest = self.host.catalog.read::<Instance>(assignment.id()).await?;
        let topology = newest.map(|stored| stored.record.topology);
        Ok(topology.and_then(|topology| {
            let member = topology.members.get(&node)?;
            let keeps = topology.is_promotable(&node) || topology.role_of(&node) != role;
            (!keeps).then_some(member.incarnation)
        }))
    }
}
