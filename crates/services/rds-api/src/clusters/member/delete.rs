//! `DeleteDBInstance` for a member of an Aurora cluster.

use quorate_rds::clusters::model::MemberDeletionIntent;
use quorate_rds::model::InstanceStatus;

use crate::clusters::member::create::require_running;
use crate::clusters::member::lookup::change;
use crate::{HandlerResult, RdsError, RequestContext, refused};

/// `DeleteDBInstance` of a member. The writer hands over first if another member can take over; the last member's data stays in
/// the cluster's volume.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    if context.params.text("FinalDBSnapshotIdentifier").is_some() {
        return refused(
            "FinalDBSnapshotIdentifier can not be specified when deleting a cluster instance",
        );
    }
    change(context, |found, member| {
        if found.member.desired == MemberDeletionIntent::Deleted {
            return Err(RdsError::InvalidInstanceState(format!(
                "Instance {} is already being deleted.",
                found.id
            )));
        }
        // A cluster whose KMS key is disabled cannot be started, so it need not run for this deletion.
        if found.cluster.record.key_lock.is_none() {
            require_running(found.cluster)?;
        }
        member.desired = MemberDeletionIntent::Deleted;
        member.status = InstanceStatus::Deleting;
        member.order = None;
        Ok(())
    })
    .await
}
