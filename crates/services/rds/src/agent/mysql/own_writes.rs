//! A read replica of MySQL or MariaDB that clients have written to. It holds the only copy of those writes.

use quorate_base::Epoch;
use quorate_mysql::RunningMysql;

use crate::agent::assignment::Assignment;
use crate::agent::driver::StepError;
use crate::agent::member::Member;
use crate::model::{EventCategory, Instance};

impl Member {
    /// The server ids that this member has had so far. Its own writes are logged under them.
    pub(super) fn own_server_ids(&self, assignment: &Assignment) -> Vec<u32> {
        let epochs = 0..=assignment.instance().topology.epoch.0;
        let id_at = |epoch| self.mysql_server_id_at(Epoch(epoch), &self.host.config.node);
        epochs.map(id_at).collect()
    }

    /// Returns whether this replica must not be copied afresh despite a `failure` to follow its source, and records that.
    pub(super) async fn keeps_own_writes(
        &self,
        assignment: &Assignment,
        server: &RunningMysql,
        failure: Option<&str>,
    ) -> Result<bool, StepError> {
        let is_kept = failure.is_some()
            && server
                .has_writes_of(&self.own_server_ids(assignment))
                .await?;
        if is_kept != assignment.instance().is_replication_broken {
            let message = failure.filter(|_| is_kept).map(|why| {
                format!(
                    "The read replica differs from its source: {why}. It has writes of its own, so it is not copied afresh. Remove \
                     the conflict and CALL mysql.rds_start_replication, promote it, or rebuild it by quorate copies"
                )
            });
            let event = message.as_deref().map(|it| (it, EventCategory::Failure));
            let note = |instance: &mut Instance| instance.is_replication_broken = is_kept;
            assignment.change(&self.host, event, note).await?;
        }
        Ok(is_kept)
    }
}
