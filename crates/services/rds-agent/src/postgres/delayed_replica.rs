//! A PostgreSQL read replica that stays behind on purpose: by a delay, at a recovery target, or because a user has paused it.

use std::collections::BTreeMap;

use quorate_postgres::{RunningPostgres, holds_replay_back, scan_wal};
use quorate_rds::model::{Instance, PrimaryOrStandby};

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::primary_log_loss_check::read_log;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// Makes the settings that hold replay back fit this member: a standby shares its parameter group with the primary's replicas.
    pub(crate) fn limit_replay(
        &self,
        instance: &Instance,
        follows: bool,
        settings: &mut BTreeMap<String, String>,
    ) {
        let role = instance.topology.role_of(&self.host.config.node);
        if !(instance.may_be_delayed() && follows && role == Some(PrimaryOrStandby::Primary)) {
            settings.retain(|name, _| !holds_replay_back(name));
        }
        let stop = self
            .replay_ends_at
            .filter(|(epoch, _)| *epoch == instance.topology.epoch);
        if let Some((_, at)) = stop {
            settings.insert(String::from("recovery_target_lsn"), at.to_string());
            settings.insert(
                String::from("recovery_target_inclusive"),
                String::from("off"),
            );
        }
    }

    /// Restarts a paused replica that is being promoted, so that its log ends where it was paused. PostgreSQL would replay the rest,
    /// and so the mistake that the pause was to keep out. Returns true if it has stopped the engine.
    pub(super) async fn end_replay_at_pause(
        &mut self,
        assignment: &MemberAssignment,
        server: &RunningPostgres,
    ) -> Result<bool, ReconcileError> {
        if !assignment.instance().has_only_followed()
            || self.replay_ends_at.is_some()
            || !server.follower_lag().await?.is_some_and(|lag| lag.paused)
            || self.has_lower_limits(assignment, server).await?
        {
            return Ok(false);
        }
        let Some(replayed) = server.flushed_wal().await?.replayed else {
            return Ok(false);
        };
        let control = self.tools(assignment)?.controldata().await?;
        let data = self.paths.data();
        let scan = read_log(move || scan_wal(&data, &control, replayed)).await?;
        // Recovery fails if no record lies at its target.
        if scan.is_none_or(|scan| scan.end <= quorate_integrity::reported_end(replayed.0)) {
            return Ok(false);
        }
        self.replay_ends_at = Some((assignment.instance().topology.epoch, replayed));
        self.restart(None).await?;
        Ok(true)
    }
}
