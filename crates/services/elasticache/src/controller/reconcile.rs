//! One round of the controller: plans all cache changes that are due.

use std::time::Duration;

use quorate_control::{
    CatalogError, ChangedKeys, Controller, NodeRoster, PlannedCatalogChange, StoredRecord, View,
};
use quorate_kms::UnusableKeyRecord;

use crate::controller::config::ControllerConfig;
use crate::controller::inputs::ControllerInputs;
use crate::controller::plan::{plan_cache, plan_key_lock};
use crate::model::Cache;

/// The cache controller's longest polling interval. `IDLE_POLL_EVERY` applies instead while the region has no caches.
const POLL_EVERY: Duration = Duration::from_millis(250);
const IDLE_POLL_EVERY: Duration = Duration::from_secs(5);

/// The controller that plans changes to all of a region's caches.
pub struct CacheController {
    config: ControllerConfig,
    /// Whether the region had no caches at the last poll.
    idle: bool,
}

impl CacheController {
    /// Creates a cache controller with this configuration.
    #[must_use]
    pub fn new(config: ControllerConfig) -> CacheController {
        CacheController {
            config,
            idle: false,
        }
    }
}

impl Controller for CacheController {
    fn plans(
        &mut self,
        view: &View,
        roster: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        self.idle = view.table::<Cache>()?.is_empty();
        if self.idle {
            return Ok(Vec::new());
        }
        let world = ControllerInputs::poll(view, roster, &self.config)?;
        plan_caches(view, &world, world.caches.iter())
    }

    fn plans_for(
        &mut self,
        view: &View,
        roster: NodeRoster,
        changed: &ChangedKeys,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let world = ControllerInputs::poll(view, roster, &self.config)?;
        plan_caches(view, &world, world.caches.among(changed))
    }

    fn inputs(&self) -> Vec<String> {
        vec![String::from("elasticache/")]
    }

    fn rest(&self) -> Duration {
        if self.idle {
            IDLE_POLL_EVERY
        } else {
            POLL_EVERY
        }
    }
}

fn plan_caches<'w>(
    view: &View,
    world: &ControllerInputs,
    caches: impl Iterator<Item = &'w StoredRecord<Cache>>,
) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
    let mut plans = Vec::new();
    for cache in caches {
        let lock = UnusableKeyRecord::of(view, cache.record.settings.kms_key.as_deref())?;
        plans.extend(plan_key_lock(world, cache, lock).or_else(|| plan_cache(world, cache)));
    }
    Ok(plans)
}
