//! A read replica of MySQL or MariaDB that holds what no other copy has: clients' own writes, or the data from before its delay.

use quorate_base::Epoch;
use quorate_mysql::{RunningMysql, delay_in_force};

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

impl LocalMember {
    /// The server ids that this member has had so far. Its own writes are logged under them.
    pub(super) fn own_server_ids(&self, assignment: &MemberAssignment) -> Vec<u32> {
        let epochs = 0..=assignment.instance().topology.epoch.0;
        let id_at = |epoch| self.mysql_server_id_at(Epoch(epoch), &self.host.config.node);
        epochs.map(id_at).collect()
    }

    /// Returns whether this replica must not be copied afresh despite a `failure` to follow its source, and records that.
    pub(super) async fn keeps_own_data(
        &self,
        assignment: &MemberAssignment,
        server: &RunningMysql,
        failure: Option<&str>,
    ) -> Result<bool, ReconcileError> {
        let kept = if failure.is_none() {
            None
        } else if server
            .has_writes_of(&self.own_server_ids(assignment))
            .await?
        {
            Some(
                "It has writes of its own, so it is not copied afresh. Remove the conflict and CALL mysql.rds_start_replication",
            )
        } else if delay_in_force(server).await? > Some(0) {
            Some("It is delayed, so it is not copied afresh. Set its delay to 0")
        } else {
            None
        };
        let why = failure
            .zip(kept)
            .map(|(why, kept)| format!("The read replica differs from its source: {why}. {kept}"));
        self.note_broken(assignment, why).await?;
        Ok(kept.is_some())
    }
}
