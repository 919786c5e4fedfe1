//! Changes an instance's record because one of its copies went back in time, or is to lead as it is (`docs/design/damage.md`).

use quorate_backup::end_chain;
use quorate_base::{NodeId, UnixMillis};
use quorate_control::{CatalogError, CatalogRewriteDraft, DiskRollback, StoredRecord};

use crate::events::{RegionAccount, instance_event};
use crate::model::{EventCategory, Instance, InstanceContinuousBackup};
use crate::recovery::replace;

/// Marks the instances' data on a node as possibly lacking commits, because the node's disk was rolled back. A read replica just
/// catches up.
///
/// # Errors
/// When a record cannot be read.
pub fn note_rollback(
    catalog: &mut CatalogRewriteDraft,
    owner: &RegionAccount,
    node: &NodeId,
    rollback: DiskRollback,
) -> Result<(), CatalogError> {
    for stored in catalog.list::<Instance>()? {
        let mut record = stored.record.clone();
        record.topology.note_rollback(node, rollback);
        if record.source.is_some() || record == stored.record {
            continue;
        }
        record.drop_reboot_if_behind();
        replace(catalog, &stored, &record)?;
        let state = if record.topology.is_behind(node) {
            "is empty or older than it was"
        } else {
            "is current again"
        };
        let message = format!("The disk of the copy in {} {state}", node.zone());
        let (id, event) = instance_event(
            UnixMillis::now(),
            owner,
            &stored.id,
            &message,
            EventCategory::Notification,
        );
        catalog.put(&id, &event);
    }
    Ok(())
}

/// Makes a node's copy of an instance the primary as it is, because the operator has accepted what it may lack. The other copies are
/// then retired and rebuilt.
///
/// # Errors
/// When a record cannot be read.
pub fn continue_from(
    catalog: &mut CatalogRewriteDraft,
    owner: &RegionAccount,
    stored: &StoredRecord<Instance>,
    node: &NodeId,
) -> Result<(), CatalogError> {
    let (mut record, now) = (stored.record.clone(), UnixMillis::now());
    record.order = None;
    record.topology.resume_with(node, now);
    replace(catalog, stored, &record)?;
    if let Some(mut log) = catalog.read::<InstanceContinuousBackup>(&record.resource_id)? {
        let _was_open = end_chain(&mut log.chains, "its DB instance continued with older data");
        catalog.put(&record.resource_id, &log);
    }
    let zone = node.zone();
    let message =
        format!("The DB instance continues with its data in {zone}, as the operator has asked");
    let (id, event) = instance_event(now, owner, &stored.id, &message, EventCategory::Recovery);
    catalog.put(&id, &event);
    Ok(())
}
