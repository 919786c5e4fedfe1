//! An in-memory catalog with hosts in three zones, for the tests of decisions and of the controller.

use quorate_base::UnixMillis;
use quorate_control::{Catalog, Txn};

use crate::clusters::fixture::node;
use crate::controller::ControllerInputs;
use crate::fixture::{host, make_available, poll_catalog};
use crate::model::{Instance, InstanceSettings, StorageLimitState, resource_id};

/// An available Single-AZ instance of PostgreSQL 15.18, with 20 GiB.
pub(crate) fn available_instance() -> Instance {
    let settings = InstanceSettings {
        engine: String::from("postgres"),
        engine_version: String::from("15.18"),
        class: String::from("db.t3.micro"),
        allocated_storage_gib: 20,
        storage_type: String::from("gp2"),
        master_username: String::from("app"),
        parameter_group: String::from("default.postgres15"),
        subnet_group: String::from("default"),
        backup_retention_days: 1,
        backup_window: String::from("04:00-04:30"),
        maintenance_window: String::from("sun:05:00-sun:05:30"),
        auto_minor_version_upgrade: true,
        ..InstanceSettings::default()
    };
    let mut instance = Instance {
        storage: StorageLimitState::of_new(),
        ..Instance::new(resource_id("db"), UnixMillis::now(), settings, 5432.into())
    };
    make_available(&mut instance);
    instance
}

pub(crate) struct TestRegion {
    pub(crate) catalog: Catalog,
}

impl TestRegion {
    /// A region with an available instance for each of `ids`.
    pub(crate) async fn with_instances(ids: &[&str]) -> TestRegion {
        let mut txn = Txn::new();
        for zone in ['a', 'b', 'c'] {
            txn = txn.insert(node(zone).as_str(), &host(&["15.17", "15.18", "16.9"]));
        }
        for id in ids {
            txn = txn.insert(id, &available_instance());
        }
        let catalog = Catalog::in_memory();
        catalog.commit(txn).await.unwrap();
        TestRegion { catalog }
    }

    pub(crate) async fn instance(&self, id: &str) -> Instance {
        self.catalog.read(id).await.unwrap().unwrap().record
    }

    pub(crate) async fn change(&self, id: &str, change: impl Fn(&mut Instance)) {
        let change = |instance: &mut Instance| {
            change(instance);
            true
        };
        self.catalog.update::<Instance>(id, change).await.unwrap();
    }

    /// The controller's snapshot, before any node has reported.
    pub(crate) fn poll(&self) -> ControllerInputs {
        poll_catalog(&self.catalog, Vec::new())
    }
}
