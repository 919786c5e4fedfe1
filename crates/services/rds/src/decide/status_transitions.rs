//! Status transitions of instances, and their events.

use crate::model::{
    DesiredInstanceState, EventCategory, Instance, InstanceMemberLifecycle, InstanceStatus,
};

/// The inputs for deciding an instance's status, besides its record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceStatusInputs {
    /// Whether the primary runs with the parameters that its class, version and parameter group call for, with no restart pending.
    pub parameters_in_force: bool,
    /// Whether the primary can take more data.
    pub space: PrimarySpaceState,
    /// Whether all of the DB instance's members on live nodes have stopped their engines.
    pub all_stopped: bool,
}

/// Whether a primary can take more data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrimarySpaceState {
    /// The primary has not reported its free space.
    Unknown,
    /// The primary has enough space.
    Enough,
    /// The file system that holds the data is full.
    NoneOnDisk,
    /// The allocated storage is full, so clients are read-only.
    UsedUp,
    /// The storage was used up, but more has been added: clients can write again shortly.
    Added,
}

/// A status transition and its event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceStatusTransition {
    /// The DB instance's new status.
    pub to: InstanceStatus,
    /// The message of the event for this status change; none if AWS has no event for it.
    pub message: Option<&'static str>,
    /// The category of the event for this status change.
    pub category: EventCategory,
}

fn moved(
    to: InstanceStatus,
    message: &'static str,
    category: EventCategory,
) -> Option<InstanceStatusTransition> {
    Some(InstanceStatusTransition {
        to,
        message: Some(message),
        category,
    })
}

/// Whether the DB instance's primary serves, no failover is in progress, and its standby matches its settings. With Multi-AZ the
/// standby must be in sync, and otherwise there must be none.
#[must_use]
pub fn is_complete(instance: &Instance) -> bool {
    let topology = &instance.topology;
    let standby_right = if instance.settings.multi_az {
        topology.in_sync
    } else {
        topology.standby().is_none()
    };
    topology.is_serving() && topology.failover.is_none() && standby_right
}

/// Whether leftover data on former members' nodes may be deleted. It must stay while the instance's standby is still being built.
#[must_use]
pub fn may_forget_copies(instance: &Instance) -> bool {
    instance.desired == DesiredInstanceState::Deleted
        || !instance.settings.multi_az
        || instance.topology.in_sync
}

/// Decides a DB instance's next status and its event; none if the status stays.
#[must_use]
pub fn decide_status(
    instance: &Instance,
    facts: InstanceStatusInputs,
) -> Option<InstanceStatusTransition> {
    let topology = &instance.topology;
    let credentials_in_force = instance.credentials_applied
        == Some(instance.settings.master_verifier.fingerprint())
        || instance.source.is_some();
    let settled = is_complete(instance) && instance.order.is_none() && instance.upgrade.is_none();
    let primary = topology.primary_member().map(|member| member.state);
    let primary_failed = primary == Some(InstanceMemberLifecycle::Failed);
    // Check the primary's state too: a restarted instance still counts as serving from before its stop, though its engine may not
    // run yet.
    let is_up = topology.is_serving() && primary == Some(InstanceMemberLifecycle::Running);
    match instance.status {
        _ if instance.desired == DesiredInstanceState::Deleted => None,
        InstanceStatus::Creating if settled => moved(
            InstanceStatus::Available,
            "DB instance created",
            EventCategory::Creation,
        ),
        InstanceStatus::Creating
        | InstanceStatus::Available
        | InstanceStatus::Starting
        | InstanceStatus::Rebooting
        | InstanceStatus::Modifying
        | InstanceStatus::Renaming
        | InstanceStatus::ResettingMasterCredentials
        | InstanceStatus::Upgrading
            if primary_failed =>
        {
            moved(
                InstanceStatus::Failed,
                "The DB instance cannot be brought up",
                EventCategory::Failure,
            )
        }
        InstanceStatus::Modifying | InstanceStatus::Upgrading | InstanceStatus::Renaming
            if settled
                && facts.parameters_in_force
                && credentials_in_force
                && facts.space != PrimarySpaceState::Added =>
        {
            let message = "Finished applying modification to the DB instance";
            moved(
                InstanceStatus::Available,
                message,
                EventCategory::ConfigurationChange,
            )
        }
        InstanceStatus::ResettingMasterCredentials if settled && credentials_in_force => {
            let message = "Reset master credentials";
            moved(
                InstanceStatus::Available,
                message,
                EventCategory::ConfigurationChange,
            )
        }
        InstanceStatus::Rebooting if topology.is_serving() && instance.order.is_none() => moved(
            InstanceStatus::Available,
            "DB instance restarted",
            EventCategory::Availability,
        ),
        InstanceStatus::Stopping if facts.all_stopped => moved(
            InstanceStatus::Stopped,
            "DB instance stopped",
            EventCategory::Availability,
        ),
        InstanceStatus::Starting if is_up => moved(
            InstanceStatus::Available,
            "DB instance started",
            EventCategory::Availability,
        ),
        InstanceStatus::Available | InstanceStatus::StorageFull => {
            decide_full(instance.status, facts.space, topology.is_serving())
        }
        InstanceStatus::Failed if is_up => moved(
            InstanceStatus::Available,
            "DB instance is back",
            EventCategory::Recovery,
        ),
        _ => None,
    }
}

/// Decides whether an instance enters or leaves the `storage-full` status.
fn decide_full(
    status: InstanceStatus,
    space: PrimarySpaceState,
    serves: bool,
) -> Option<InstanceStatusTransition> {
    let full = |message| {
        moved(
            InstanceStatus::StorageFull,
            message,
            EventCategory::LowStorage,
        )
    };
    match (status, space) {
        (InstanceStatus::Available, PrimarySpaceState::NoneOnDisk) => full(
            "DB instance has exhausted its storage: free up space on the disk that holds its data",
        ),
        (InstanceStatus::Available, PrimarySpaceState::UsedUp) => {
            full("Allocated storage has been exhausted. Allocate additional storage to resolve.")
        }
        (InstanceStatus::StorageFull, PrimarySpaceState::Enough) if serves => moved(
            InstanceStatus::Available,
            "DB instance has free storage again",
            EventCategory::Recovery,
        ),
        _ => None,
    }
}
