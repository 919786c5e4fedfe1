//! Plans for an instance's storage: enforcing its limit, autoscaling, and low-storage events.

use quorate_control::{PlannedCatalogChange, StoredRecord};

use crate::controller::inputs::ControllerInputs;
use crate::controller::next_instance_change::change;
use crate::decide::status_transitions::PrimarySpaceState;
use crate::decide::storage::{StorageAllocation, StorageStep, decide_storage};
use crate::model::{EventCategory, Instance, MemberReport};

fn primary_report(world: &ControllerInputs, instance: &Instance) -> Option<MemberReport> {
    let primary = instance.topology.primary.as_ref()?;
    world.report(primary, &instance.resource_id)
}

/// Whether the primary has free space, by its agent's last report. The agent may not know yet of storage that was just added.
pub(super) fn space_of(world: &ControllerInputs, instance: &Instance) -> PrimarySpaceState {
    let Some(report) = primary_report(world, instance) else {
        return PrimarySpaceState::Unknown;
    };
    let allocation = StorageAllocation::of(instance, world.config.storage_gib_bytes);
    let is_used_up = |bytes| allocation.is_used_up(bytes, true);
    if report.storage_full {
        PrimarySpaceState::NoneOnDisk
    } else if !report.data.reads_only {
        PrimarySpaceState::Enough
    } else if report.data.bytes.is_some_and(is_used_up) {
        PrimarySpaceState::UsedUp
    } else {
        PrimarySpaceState::Added
    }
}

/// The next change to an instance's storage, if one is due.
pub(super) fn plan_storage(
    world: &ControllerInputs,
    stored: &StoredRecord<Instance>,
) -> Option<PlannedCatalogChange> {
    let instance = &stored.record;
    let config = &world.config;
    let data = primary_report(world, instance)?.data;
    let gib_bytes = config.storage_gib_bytes;
    let step = decide_storage(instance, data, gib_bytes, config.storage_growth, world.now)?;
    let mut record = instance.clone();
    let storage = &mut record.storage;
    let before = instance.settings.allocated_storage_gib;
    let mut reported = Vec::new();
    match &step {
        StorageStep::Limit(size) => {
            storage.is_limit = true;
            if *size != before {
                let message = format!(
                    "The allocated storage was raised from {before} GiB to {size} GiB, because the DB instance's \
                     initial data did not fit"
                );
                reported.push((message, EventCategory::ConfigurationChange));
                take_size(&mut record, *size);
            }
        }
        StorageStep::CountLogs(size) => {
            storage.counts_logs = true;
            if *size != before {
                let message = format!(
                    "The allocated storage was raised from {before} GiB to {size} GiB, because the DB instance's logs did not fit"
                );
                reported.push((message, EventCategory::ConfigurationChange));
                take_size(&mut record, *size);
            }
        }
        StorageStep::Low => {
            storage.low_since = Some(world.now);
            let allocation = StorageAllocation::of(instance, gib_bytes);
            let message =
                low_storage_message(&stored.id, allocation, data.bytes.unwrap_or_default());
            reported.push((message, EventCategory::LowStorage));
            let logs = data
                .log_bytes
                .and_then(|bytes| held_logs(allocation, bytes));
            reported.extend(logs.map(|message| (message, EventCategory::LowStorage)));
        }
        StorageStep::Ample => {
            storage.low_since = None;
            storage.growth_refused = None;
        }
        StorageStep::Refuse(why) => {
            storage.growth_refused = Some(why.clone());
            reported.push((why.clone(), EventCategory::Failure));
        }
        StorageStep::Grow(size) => {
            storage.grown_at = Some(world.now);
            storage.growth_refused = None;
            for began in ["Applying", "Finished applying"] {
                let message =
                    format!("{began} autoscaling-initiated modification to allocated storage.");
                reported.push((message, EventCategory::ConfigurationChange));
            }
            take_size(&mut record, *size);
        }
    }
    let reported: Vec<_> = reported.iter().map(|(m, c)| (m.as_str(), *c)).collect();
    let what = format!("storage of {before} GiB: {step:?}");
    Some(change(world, stored, &record, &reported, &what))
}

/// Sets the allocated storage. A pending size or an autoscaling maximum below it is dropped, because storage never shrinks.
fn take_size(record: &mut Instance, size: u32) {
    record.settings.allocated_storage_gib = size;
    let settings = &mut record.settings;
    let pending = &mut record.pending;
    pending.allocated_storage_gib = pending
        .allocated_storage_gib
        .filter(|requested| *requested > size);
    settings.max_allocated_storage_gib = settings
        .max_allocated_storage_gib
        .filter(|most| *most >= size);
}

/// An event sentence that points out retained logs, if they take more than a tenth of the storage.
fn held_logs(allocation: StorageAllocation, log_bytes: u64) -> Option<String> {
    (log_bytes > allocation.free_bytes(0) / 10).then(|| {
        format!(
            "Logs take {} MiB of the storage. To free it, read or drop replication slots, or lower `binlog retention hours`.",
            log_bytes >> 20
        )
    })
}

/// AWS's message for a low-storage event.
fn low_storage_message(id: &str, allocation: StorageAllocation, data_bytes: u64) -> String {
    let free_bytes = allocation.free_bytes(data_bytes);
    let percent = free_bytes * 100 / (u64::from(allocation.gib) * allocation.gib_bytes).max(1);
    let free_mib = free_bytes / (allocation.gib_bytes / 1_024);
    format!(
        "The free storage capacity for DB instance: {id} is low at {percent}% of the provisioned storage [Provisioned Storage: {} \
         GB, Free Storage: {free_mib} MB]. You may want to increase the provisioned storage to address this issue.",
        allocation.gib
    )
}

#[cfg(test)]
mod tests {
    use quorate_base::Epoch;
    use quorate_control::NodeSessionStatus;

    use super::*;
    use crate::controller::next_instance_change::plan_instance;
    use crate::fixture::{live_session, poll_catalog};
    use crate::model::{
        Event, InstanceStatus, ReportedMemberEngineState, StorageLimitState, StorageUsageReport,
    };
    use crate::test_region::TestRegion;

    const GIB: u64 = 1 << 30;

    /// Runs the controller until idle, with this storage report from the primary of instance `one`. Returns the changes made.
    async fn settle(region: &TestRegion, data: StorageUsageReport) -> Vec<String> {
        let report = MemberReport {
            engine: ReportedMemberEngineState::Leading,
            epoch: Epoch::FIRST,
            streaming: false,
            lag_bytes: None,
            lag_ms: None,
            storage_full: false,
            detail: None,
            data,
            takeover: crate::model::TakeoverReadiness::default(),
        };
        let key = MemberReport::key(&region.instance("one").await.resource_id);
        let mut done = Vec::new();
        loop {
            let report = serde_json::to_vec(&report).unwrap();
            let session = NodeSessionStatus {
                observed: [(key.clone(), report.into())].into(),
                ..live_session('a')
            };
            let world = poll_catalog(&region.catalog, vec![session]);
            let stored = world.instances.iter().next().unwrap();
            let plan = plan_storage(&world, stored).or_else(|| {
                let plan = plan_instance(&world, stored)?;
                plan.what.contains("status").then_some(plan)
            });
            let Some(plan) = plan else { return done };
            done.push(plan.what);
            region.catalog.commit(plan.txn).await.unwrap();
        }
    }

    fn data(bytes: u64, reads_only: bool) -> StorageUsageReport {
        StorageUsageReport {
            bytes: Some(bytes),
            reads_only,
            ..StorageUsageReport::default()
        }
    }

    #[tokio::test]
    async fn an_instance_of_an_earlier_version_gets_the_storage_that_it_uses() {
        let region = TestRegion::with_instances(&["one"]).await;
        region
            .change("one", |instance| {
                instance.settings.max_allocated_storage_gib = Some(25);
                instance.storage = StorageLimitState::default();
                instance.pending.allocated_storage_gib = Some(30);
            })
            .await;
        settle(&region, data(35 * GIB, false)).await;
        let instance = region.instance("one").await;
        assert!(instance.storage.is_limit);
        assert_eq!(instance.status, InstanceStatus::Available);
        let settings = &instance.settings;
        assert_eq!(
            (
                settings.allocated_storage_gib,
                settings.max_allocated_storage_gib
            ),
            (40, None)
        );
        assert_eq!(instance.pending.allocated_storage_gib, None);
        let events = region.catalog.list::<Event>().await.unwrap();
        let reported = |part: &str| events.iter().any(|e| e.record.message.contains(part));
        assert!(reported("raised from 20 GiB to 40 GiB"));
    }

    #[tokio::test]
    async fn a_full_instance_is_available_when_its_clients_write_again() {
        let region = TestRegion::with_instances(&["one"]).await;
        let status = async || region.instance("one").await.status;
        settle(&region, data(20 * GIB, true)).await;
        assert_eq!(status().await, InstanceStatus::StorageFull);
        region
            .change("one", |instance| {
                instance.settings.allocated_storage_gib = 30
            })
            .await;
        settle(&region, data(20 * GIB, true)).await;
        assert_eq!(
            status().await,
            InstanceStatus::StorageFull,
            "its agent has not heard of it"
        );
        settle(&region, data(20 * GIB, false)).await;
        assert_eq!(status().await, InstanceStatus::Available);
    }
}
