//! A read replica of MySQL or MariaDB that stays behind on purpose: by a delay, or because a user has paused it.

use quorate_base::UnixMillis;
use quorate_control::CatalogError;
use quorate_mysql::{FollowState, RunningMysql, replica_delay};

use crate::agent::assignment::Assignment;
use crate::agent::driver::StepError;
use crate::agent::member::Member;
use crate::model::Instance;

impl Member {
    /// Returns whether a user has paused this replica, and records that. An engine starts with its replication stopped, so after a
    /// start only the record tells.
    pub(super) async fn keep_pause(
        &self,
        assignment: &Assignment,
        state: Option<FollowState>,
    ) -> Result<bool, StepError> {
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
        self.note_pause(assignment, is_paused).await?;
        Ok(is_paused)
    }

    /// Returns the seconds that this member is to stay behind, and records them: they must outlast its data.
    pub(super) async fn keep_delay(
        &self,
        assignment: &Assignment,
        server: &RunningMysql,
    ) -> Result<u64, StepError> {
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
        assignment: &Assignment,
    ) -> Result<Option<UnixMillis>, CatalogError> {
        let delay_ms = assignment.longest_delay_s.saturating_mul(1_000);
        let delayed =
            (delay_ms > 0).then(|| UnixMillis(UnixMillis::now().0.saturating_sub(delay_ms)));
        Ok(self.archived_until()?.into_iter().chain(delayed).min())
    }
}
