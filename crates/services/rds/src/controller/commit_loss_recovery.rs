//! Instances whose primary has lost commits, and has no standby to take over (`docs/design/damage.md`).

use quorate_control::{PlannedCatalogChange, StoredRecord};

use super::inputs::ControllerInputs;
use super::next_instance_change::{change, closed_endpoint};
use crate::clusters::record_changes::member_endpoint_id;
use crate::model::{EventCategory, Instance, InstanceMemberLifecycle, QueuedInstanceOperation};

/// Plans recovery from a primary that has lost commits: undoes its promotion, or continues with its data once a user has accepted
/// the loss.
pub(super) fn plan_resumption(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let topology = &stored.record.topology;
    if !topology.is_primary_behind() || topology.in_sync {
        return None;
    }
    let has_failed = topology.primary_member()?.state == InstanceMemberLifecycle::Failed;
    let accepted = match stored.record.order {
        Some(QueuedInstanceOperation::Reboot) if has_failed => topology.primary.as_ref(),
        Some(QueuedInstanceOperation::RebootWithFailover) if has_failed => {
            topology.standby().map(|(node, _)| node)
        }
        _ => None,
    };
    let predecessor = topology.better_predecessor();
    let node = predecessor.or(accepted)?;
    let zone = node.zone();
    let message = match predecessor {
        Some(_) => format!(
            "The failover is undone, because the standby's data is older than it was. The DB instance continues in {zone}"
        ),
        None => {
            format!("The DB instance continues with its older data in {zone}, as a user has asked")
        }
    };
    let mut record = stored.record.clone();
    record.order = None;
    record.topology.resume_with(node, world.now);
    let mut plan = change(
        world,
        stored,
        &record,
        &[(&message, EventCategory::Recovery)],
        &message,
    );
    plan.txn = plan
        .txn
        .put(&member_endpoint_id(&stored.id), &closed_endpoint(&record));
    if let Some(backup) = world
        .backups
        .get(&record.resource_id)
        .filter(|_| predecessor.is_none())
    {
        let mut ended = backup.record.clone();
        let _was_open = quorate_backup::end_chain(
            &mut ended.chains,
            "its DB instance continued with older data",
        );
        plan.txn = plan.txn.replace(backup, &ended);
    }
    Some(plan)
}
