//! A read replica of MySQL or MariaDB that stays behind on purpose: by a delay, or because a user has paused it.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::CatalogError;
use quorate_mysql::{
    FollowerSourceSettings, FollowerStatus, ReplicateUntilRequest, RunningMysql, StopPointOutcome,
    delay_in_force, replica_delay, set_source,
};
use quorate_rds::model::{EventCategory, Instance};

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// Returns whether a user has paused this replica, and records that. An engine starts with its replication stopped, so after a
    /// start only the record tells. One that runs to a stop point counts as paused, so that nothing lets it go further.
    pub(super) async fn keep_pause(
        &self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
        state: Option<FollowerStatus>,
    ) -> Result<bool, ReconcileError> {
        let was_started = self
            .engine
            .as_ref()
            .is_some_and(|engine| engine.follows.is_some());
        let is_paused = if was_started {
            state.is_some_and(|state| state.is_stopped)
        } else {
            assignment.instance().is_replication_paused
                && state.is_none_or(|state| !state.streaming)
        };
        let is_paused = is_paused || ReplicateUntilRequest::read(server).await?.is_some();
        self.note_pause(assignment, is_paused).await?;
        Ok(is_paused)
    }

    /// Begins or ends the run to a stop point that a user has asked for. Returns true while one goes on.
    pub(super) async fn keep_stop_point(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
        source: &FollowerSourceSettings,
    ) -> Result<bool, ReconcileError> {
        let (Some(run), Some(engine)) = (
            ReplicateUntilRequest::read(server).await?,
            self.engine.as_mut(),
        ) else {
            return Ok(false);
        };
        let followed = engine.follows.clone();
        let end = if !run.has_begun() {
            engine.follows = Some(source.clone());
            run.begin(server, source).await?
        } else if followed.as_ref().map(|it| it.address) == Some(source.address) {
            run.outcome(server).await?
        } else {
            // Another source has the same transactions at other positions.
            Some(StopPointOutcome::Interrupted)
        };
        let Some(end) = end else {
            return Ok(true);
        };
        // That discards the relay log, which a refused request must not: the source may no longer have all of it.
        if followed.as_ref() != Some(source)
            || delay_in_force(server).await? != Some(source.delay_s)
        {
            set_source(server, source).await?;
        }
        engine.follows = Some(source.clone());
        self.close_run(assignment, server, &run, end).await?;
        Ok(false)
    }

    /// Lets a replica that is being promoted reach its stop point first.
    pub(super) async fn finish_run(
        &self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
        within: Duration,
    ) -> Result<(), ReconcileError> {
        let Some(run) = ReplicateUntilRequest::read(server).await? else {
            return Ok(());
        };
        let end = run.wait(server, within).await?;
        self.close_run(assignment, server, &run, end).await
    }

    async fn close_run(
        &self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
        run: &ReplicateUntilRequest,
        end: StopPointOutcome,
    ) -> Result<(), ReconcileError> {
        run.close(server, end).await?;
        let message = end.to_string();
        assignment
            .emit_event(&self.host, &message, EventCategory::ReadReplica)
            .await
    }

    /// Returns the seconds that this member is to stay behind, and records them: they must outlast its data.
    pub(super) async fn keep_delay(
        &self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
    ) -> Result<u64, ReconcileError> {
        let instance = assignment.instance();
        if !instance.may_be_delayed() {
            return Ok(0);
        }
        let delay_s = replica_delay(server, instance.replica_delay_s).await?;
        if instance.replica_delay_s != Some(delay_s) {
            let note = |instance: &mut Instance| instance.replica_delay_s = Some(delay_s);
            assignment.change(&self.host, None, note).await?;
        }
        Ok(delay_s)
    }

    /// The time from which the archive or a delayed replica needs this member's binlog. After a restart or a failover, such a
    /// replica fetches again what it has not applied.
    pub(super) fn log_needed_from(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<Option<UnixMillis>, CatalogError> {
        let delay_ms = assignment.longest_delay_s.saturating_mul(1_000);
        let delayed =
            (delay_ms > 0).then(|| UnixMillis(UnixMillis::now().0.saturating_sub(delay_ms)));
        Ok(self.archived_until()?.into_iter().chain(delayed).min())
    }
}
