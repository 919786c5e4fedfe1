//! The reconcile loop of one member: reads the state, decides the next step and executes it, until the member is gone.

use quorate_base::UnixMillis;
use quorate_control::{
    CatalogError, DatabaseMemberReconcileOutcome, ReconcilableMember, Txn, key_of,
};
use quorate_engines::EngineError;
use quorate_folders::EncryptionError;

use crate::agent::member_state::LocalMember;
use crate::agent::restore::SnapshotRestoreError;
use crate::agent::start_failures::error_summary;
use crate::decide::member::{MemberStep, decide_member};
use crate::events;
use crate::model::{Cache, ParameterGroup, ReportedEngineState, Snapshot, User, UserGroup};

/// Why a reconcile step failed. The step is retried.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReconcileError {
    /// An operation on the engine or its folder failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A catalog operation failed during a cache node's reconcile step.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// Restoring the cache's initial snapshot failed.
    #[error("the snapshot cannot be restored: {0}")]
    Restore(#[from] SnapshotRestoreError),
    /// This host lacks a prerequisite for running the engine.
    #[error("{0}")]
    Host(String),
}

impl From<EncryptionError> for ReconcileError {
    fn from(error: EncryptionError) -> ReconcileError {
        match error {
            EncryptionError::Catalog(error) => error.into(),
            EncryptionError::Folder(error) => error.into(),
        }
    }
}

impl ReconcilableMember for LocalMember {
    type Error = ReconcileError;

    async fn poll(&mut self) -> Result<DatabaseMemberReconcileOutcome, ReconcileError> {
        self.encrypted_folder.unlock().await?;
        let ended = self.notice_exit();
        let Some(cache) = self.host.cache_of(&self.id)? else {
            return self.leave_when_gone().await;
        };
        let Some((shard, record)) = self
            .id
            .clone()
            .in_cache(&cache.record)
            .map(|(s, m)| (s.clone(), m.clone()))
        else {
            return self.leave_when_gone().await;
        };
        self.cache_id.clone_from(&cache.id);
        if self.stays_down(&cache.record, &shard).await {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        if self.engine.is_none() {
            self.distrust_older_disk(&cache).await?;
            self.verify_log(&cache).await?;
        }
        if let Some(why) = ended {
            self.note_failure(&cache, &record, why).await?;
        }
        if cache.record.settings.is_encrypted_at_rest() {
            let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
            let event = |text: &str| {
                events::add_event(
                    Txn::new(),
                    UnixMillis::now(),
                    &cache.id,
                    &cache.record,
                    text,
                )
            };
            self.encrypted_folder.keep(&name, event).await?;
        }
        if self.cannot_restore(&cache.record, &shard, &record) {
            return Ok(DatabaseMemberReconcileOutcome::Waiting);
        }
        let facts = self.facts(&cache, &shard, &record).await?;
        let step = decide_member(&facts);
        if !matches!(step, MemberStep::Supervise | MemberStep::Wait(_)) {
            tracing::info!(cache = %cache.id, member = %self.id.folder(), ?step, epoch = %shard.epoch, "member");
        }
        self.perform(&cache, &shard, &record, step).await
    }

    fn inputs(&self) -> Vec<String> {
        vec![
            key_of::<Cache>(&self.cache_id),
            key_of::<ParameterGroup>(""),
            key_of::<Snapshot>(""),
            key_of::<User>(""),
            key_of::<UserGroup>(""),
        ]
    }

    async fn woken(&mut self, _after_failure: bool) {
        match &self.engine {
            Some(engine) => tokio::select! {
                _ = engine.process().exited() => {}
                () = self.death_watch.await_death_signal() => {}
                _ = self.turns.changed() => {}
                () = self.host.fence_poll_due() => {}
                () = self.host.lease.polling().alerted() => {}
            },
            None => std::future::pending().await,
        }
    }

    async fn failed(&mut self, error: ReconcileError) {
        tracing::warn!(member = %self.id.folder(), %error, "a step failed and will be retried");
        if !self.is_busy(&error) {
            report_trouble(self, &error);
        }
    }

    async fn end(mut self) {
        if let Err(e) = self.end_engine().await {
            tracing::warn!(member = %self.id.folder(), error = %e, "a member did not stop cleanly");
        }
    }
}

fn report_trouble(member: &mut LocalMember, e: &ReconcileError) {
    let Ok(Some(cache)) = member.host.cache_of(&member.id) else {
        return;
    };
    let Some((shard, _)) = member.id.clone().in_cache(&cache.record) else {
        return;
    };
    // Report an engine that has been unresponsive for long as down.
    member.send_report(shard, ReportedEngineState::Down, Some(error_summary(e)));
}
