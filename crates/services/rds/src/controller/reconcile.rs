//! One round of the RDS controller, which plans the catalog changes that all DB instances need.

use std::time::Duration;

use quorate_control::{
    CatalogError, ChangedKeys, Controller, NodeRoster, PlannedCatalogChange, View, key_of,
};

use crate::controller::archive_notices::plan_notices;
use crate::controller::backup::{plan_logs, plan_orphans};
use crate::controller::config::ControllerConfig;
use crate::controller::inputs::ControllerInputs;
use crate::controller::next_instance_change::plan_instance;
use crate::model::{Instance, Snapshot};
use crate::proxies::ProxyDrainRequest;

/// The longest polling intervals with and without DB instances.
const POLL_EVERY: Duration = Duration::from_millis(200);
const IDLE_POLL_EVERY: Duration = Duration::from_secs(5);

/// Decides about DB instances.
pub struct DbInstanceController {
    config: ControllerConfig,
    has_instances: bool,
}

impl DbInstanceController {
    /// Creates the controller of DB instances.
    #[must_use]
    pub fn new(config: ControllerConfig) -> DbInstanceController {
        DbInstanceController {
            config,
            has_instances: true,
        }
    }
}

impl Controller for DbInstanceController {
    fn plans(
        &mut self,
        view: &View,
        roster: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let world = &ControllerInputs::poll(view, roster, &self.config)?;
        self.has_instances = !world.instances.is_empty();
        let instances = world.instances.iter();
        let plans = instances.filter_map(|stored| plan_instance(world, stored));
        let of_gone = plan_orphans(world).into_iter().chain(plan_logs(world));
        let notices = plan_notices(world, &view.list()?);
        Ok(plans
            .chain(of_gone)
            .chain(notices)
            .chain(ProxyDrainRequest::plan_removals(view, world.now)?)
            .collect())
    }

    fn plans_for(
        &mut self,
        view: &View,
        roster: NodeRoster,
        changed: &ChangedKeys,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let world = &ControllerInputs::poll(view, roster, &self.config)?;
        Ok(world
            .instances
            .among(changed)
            .filter_map(|stored| plan_instance(world, stored))
            .collect())
    }

    fn inputs(&self) -> Vec<String> {
        vec![key_of::<Instance>(""), key_of::<Snapshot>("")]
    }

    fn rest(&self) -> Duration {
        if self.has_instances {
            POLL_EVERY
        } else {
            IDLE_POLL_EVERY
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_region::TestRegion;

    #[tokio::test]
    async fn a_change_has_only_its_own_instance_read_and_planned() {
        let region = TestRegion::with_instances(&["one", "two"]).await;
        let view = region.catalog.view();
        let delete = |instance: &mut Instance| {
            instance.desired = crate::model::DesiredInstanceState::Deleted
        };
        region.change("one", delete).await;
        let before = region.poll();
        let seen = view.revision();
        region.change("two", delete).await;

        let after = region.poll();
        assert!(std::ptr::eq(
            before.instances.get("one").unwrap(),
            after.instances.get("one").unwrap()
        ));
        let mut controller = DbInstanceController::new(after.config);
        let plans = controller
            .plans_for(view, after.roster, &view.changed_since(seen).unwrap())
            .unwrap();
        assert_eq!(
            Vec::from_iter(plans.iter().map(|plan| &plan.what)),
            ["two: removed"]
        );
        assert_eq!(controller.plans(view, before.roster).unwrap().len(), 2);
    }
}
