//! Stops instances and clusters whose KMS key is not enabled, and starts them when it is back (`docs/design/security.md`).

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{
    CatalogError, Controller, NodeRoster, PlannedCatalogChange, StoredRecord, Txn, View,
};
use quorate_kms::{UnusableKeyCause, UnusableKeyRecord};

use crate::clusters::model::{Cluster, ClusterStatus};
use crate::clusters::multi_az_endpoints::change_endpoints;
use crate::clusters::record_changes;
use crate::decide::kms_key_lock::{KmsKeyLockStep, RunStateForKeyLock, decide_key_lock};
use crate::events::{RegionAccount, cluster_event, instance_event};
use crate::model::{
    DesiredInstanceState, EventCategory, Instance, InstanceStatus, KmsKeyLock, reported_name,
};

/// The fallback polling interval. Each of this controller's decisions follows a catalog change, which wakes it.
const POLL_EVERY: Duration = Duration::from_secs(60);

/// Stops and starts instances and clusters as their KMS keys are disabled and enabled.
pub struct KmsKeyLockController(pub RegionAccount);

impl Controller for KmsKeyLockController {
    fn plans(
        &mut self,
        view: &View,
        _: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let cause = |key: &Option<String>| {
            UnusableKeyRecord::of(view, key.as_deref()).map(|lock| lock.map(|lock| lock.cause))
        };
        let mut plans = Vec::new();
        for stored in view.select(|it: &Instance| it.settings.recorded.key.is_some())? {
            plans.extend(self.plan_instance(&stored, cause(&stored.record.settings.recorded.key)?));
        }
        for stored in view.select(|it: &Cluster| it.settings.recorded.key.is_some())? {
            plans.extend(self.plan_cluster(&stored, cause(&stored.record.settings.recorded.key)?));
        }
        Ok(plans)
    }

    fn rest(&self) -> Duration {
        POLL_EVERY
    }
}

impl KmsKeyLockController {
    fn plan_instance(
        &self,
        stored: &StoredRecord<Instance>,
        cause: Option<UnusableKeyCause>,
    ) -> Option<PlannedCatalogChange> {
        let phase = match stored.record.status {
            InstanceStatus::Available
            | InstanceStatus::StorageFull
            | InstanceStatus::IncompatibleParameters => RunStateForKeyLock::Running,
            InstanceStatus::Stopped => RunStateForKeyLock::Stopped,
            _ => RunStateForKeyLock::Busy,
        };
        let (key_lock, step) = decide_key_lock(phase, stored.record.key_lock, cause)?;
        let mut record = Instance {
            key_lock,
            ..stored.record.clone()
        };
        match step {
            KmsKeyLockStep::Stop => {
                (record.desired, record.status) =
                    (DesiredInstanceState::Stopped, InstanceStatus::Stopping)
            }
            KmsKeyLockStep::Start => {
                (record.desired, record.status) =
                    (DesiredInstanceState::Running, InstanceStatus::Starting)
            }
            KmsKeyLockStep::Stay => {}
        }
        let id = stored.id.as_str();
        let txn = change_endpoints(Txn::new(), Some((id, &stored.record)), Some((id, &record)));
        let txn = self.add_instance_event(txn.replace(stored, &record), id, key_lock);
        Some(PlannedCatalogChange {
            txn,
            what: format!("{id}: follows its key ({step:?})"),
        })
    }

    fn plan_cluster(
        &self,
        stored: &StoredRecord<Cluster>,
        cause: Option<UnusableKeyCause>,
    ) -> Option<PlannedCatalogChange> {
        let phase = match stored.record.status {
            ClusterStatus::Available => RunStateForKeyLock::Running,
            ClusterStatus::Stopped => RunStateForKeyLock::Stopped,
            _ => RunStateForKeyLock::Busy,
        };
        let (key_lock, step) = decide_key_lock(phase, stored.record.key_lock, cause)?;
        let mut record = Cluster {
            key_lock,
            ..stored.record.clone()
        };
        match step {
            KmsKeyLockStep::Stop => record.stop(),
            KmsKeyLockStep::Start => record.start(),
            KmsKeyLockStep::Stay => {}
        }
        let (message, category) = event_of(key_lock, &format!("cluster {}", stored.id));
        let (id, event) = cluster_event(UnixMillis::now(), &self.0, &stored.id, &message, category);
        let txn = record_changes::change(stored, &record).put(&id, &event);
        let txn = record.members.keys().fold(txn, |txn, member| {
            self.add_instance_event(txn, member, key_lock)
        });
        Some(PlannedCatalogChange {
            txn,
            what: format!("cluster {}: follows its key ({step:?})", stored.id),
        })
    }

    fn add_instance_event(&self, txn: Txn, instance: &str, lock: Option<KmsKeyLock>) -> Txn {
        let (message, category) = event_of(lock, &format!("instance {}", reported_name(instance)));
        let (id, event) = instance_event(UnixMillis::now(), &self.0, instance, &message, category);
        txn.put(&id, &event)
    }
}

/// AWS's events 0420 and 0419, for a KMS key that becomes unusable or usable again, with their categories. AWS has none for a
/// deleted key.
fn event_of(lock: Option<KmsKeyLock>, resource: &str) -> (String, EventCategory) {
    let key = format!("KMS encryption key for database {resource}");
    match lock {
        None => (
            format!("Amazon RDS can now successfully access the {key}."),
            EventCategory::Failure,
        ),
        Some(lock) if lock.is_final => (
            format!("The {key} was deleted. This database can only be deleted."),
            EventCategory::Failure,
        ),
        Some(_) => (
            format!(
                "Amazon RDS has been unable to access the {key}. This database will be placed into an inaccessible state."
            ),
            EventCategory::Availability,
        ),
    }
}
