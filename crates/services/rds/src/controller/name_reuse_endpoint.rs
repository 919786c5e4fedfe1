//! An instance that takes over another instance's name also takes over that instance's endpoint address.
//!
//! At AWS the endpoint derives from the name. So users replace an instance by renaming it and giving its name to a restored one.
//! Here clients may hold an IP address instead, and a renamed instance keeps its address. Without the exchange they would keep
//! using the old data.

use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::clusters::record_changes::member_endpoint_id;
use crate::controller::inputs::ControllerInputs;
use crate::controller::modify::moved_endpoint;
use crate::controller::next_instance_change::change;
use crate::events::instance_event;
use crate::model::{EventCategory, Instance, InstanceStatus};

/// Has an instance that was just renamed or restored exchange addresses with the one that had its name.
///
/// A new, empty instance does not take over the address: reusing a name does not mean that it replaces anything.
pub(super) fn plan_endpoint_takeover(
    world: &ControllerInputs,
    successor: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let replaces =
        successor.record.status == InstanceStatus::Renaming || successor.record.restore.is_some();
    if !replaces || successor.record.cluster.is_some() {
        return None;
    }
    let had_the_name = |other: &&StoredRecord<Instance>| {
        let record = &other.record;
        let former = other.record.former_name.as_ref();
        other.id != successor.id
            && former.is_some_and(|former| former.id == successor.id && former.at == record.endpoint)
            // Exchange addresses only if both instances requested the same port. Otherwise clients would need a new connection
            // string at AWS too.
            && record.settings.port_asked == successor.record.settings.port_asked
    };
    let old = world.instances.iter().find(had_the_name)?;
    let mut new_record = successor.record.clone();
    let mut old_record = old.record.clone();
    std::mem::swap(&mut new_record.endpoint, &mut old_record.endpoint);
    old_record.former_name = None;
    let message = format!(
        "The DB instance has taken over the endpoint that {} had under this name",
        old.id
    );
    let events = [(message.as_str(), EventCategory::Notification)];
    let mut plan = change(
        world,
        successor,
        &new_record,
        &events,
        "its name brings an address",
    );
    let message = format!(
        "The DB instance has a new endpoint: the old one belongs to the name {}",
        successor.id
    );
    let owner = &world.config.owner;
    let category = EventCategory::Notification;
    let (event_id, event) = instance_event(world.now, owner, &old.id, &message, category);
    plan.txn = plan.txn.replace(old, &old_record).put(&event_id, &event);
    for (stored, record) in [(successor, &new_record), (old, &old_record)] {
        let endpoint = moved_endpoint(world, stored, record);
        plan.txn = plan.txn.put(&member_endpoint_id(&stored.id), &endpoint);
    }
    Some(plan)
}
