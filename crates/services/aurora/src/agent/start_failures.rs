//! Handles a member whose engine fails to start. After a while it is marked as failed, and the agent keeps retrying.

use std::time::Duration;

use tokio::time::Instant;

use quorate_rds::clusters::record_changes;
use quorate_rds_agent::ReconcileError;

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::member_state::LocalMemberState;

/// How long an engine may fail to start before its member is marked as failed. A full disk or a port in use may be temporary.
const FAILED_AFTER: Duration = Duration::from_secs(30);

impl LocalMemberState {
    /// Records a failed step. The member is reported as failed once all retries have failed for a while.
    pub(super) async fn note_failure(&mut self, error: &ReconcileError) {
        let is_its_own = matches!(
            error,
            ReconcileError::Engine(_)
                | ReconcileError::Configuration(_)
                | ReconcileError::Version(_)
        );
        if !is_its_own || self.engine.is_some() {
            return;
        }
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= FAILED_AFTER
            && let Err(e) = self.say_failed(&error.to_string()).await
        {
            // Only log the error: the member's failure is reported again at the next failed reconcile step.
            tracing::warn!(resource = %self.resource_id, error = %e, "a member's failure was not recorded");
        }
    }

    async fn say_failed(&self, why: &str) -> Result<(), ReconcileError> {
        let assignment = MemberCatalogSnapshot::at(&self.host.base.catalog, &self.resource_id);
        let Some(assignment) = assignment? else {
            return Ok(());
        };
        // Without a write quorum an engine cannot start, and is not to blame.
        if assignment.cluster().unwritable.is_some() {
            return Ok(());
        }
        assignment
            .change(&self.host, |cluster, at| {
                record_changes::member_failed(cluster, at, why)
            })
            .await
    }
}
