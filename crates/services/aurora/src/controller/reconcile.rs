//! One round of the controller: plans all cluster changes that are due.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_base::Revision;
use quorate_control::{
    CatalogError, ChangedKeys, Controller, NodeRoster, PlannedCatalogChange, View, key_of,
};
use quorate_rds::clusters::model::{Cluster, ClusterSnapshot, ClusterStatus, VolumeRecord};
use quorate_rds::controller::ControllerConfig;

use crate::controller::backup::{plan_backup, plan_backup_removal};
use crate::controller::cluster::plan_cluster;
use crate::controller::config::AuroraControllerConfig;
use crate::controller::inputs::AuroraPlanningSnapshot;
use crate::controller::snapshot::plan_snapshot;
use crate::controller::volume::plan_volume;

/// The longest polling intervals of a busy and of an idle controller.
const POLL_EVERY: Duration = Duration::from_millis(200);
const IDLE_POLL_EVERY: Duration = Duration::from_secs(10);

/// Decides about clusters, their volumes, snapshots and backups.
pub struct AuroraController {
    config: ControllerConfig,
    aurora: AuroraControllerConfig,
    /// Whether the controller's last poll planned no change, and found every cluster paused.
    idle: bool,
    /// The catalog's revision at the last poll.
    seen: Revision,
    /// The revisions of paused clusters that needed no change, by resource id. They are skipped until the next full pass
    /// (`all_due`).
    sleeping: BTreeMap<String, Revision>,
    all_due: Instant,
}

impl AuroraController {
    /// Creates the controller. `config` is the configuration of the DB instance controller.
    #[must_use]
    pub fn new(config: ControllerConfig, aurora: AuroraControllerConfig) -> AuroraController {
        AuroraController {
            config,
            aurora,
            idle: false,
            seen: Revision::default(),
            sleeping: BTreeMap::new(),
            all_due: Instant::now(),
        }
    }
}

impl Controller for AuroraController {
    fn plans(
        &mut self,
        view: &View,
        roster: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let is_unchanged = std::mem::replace(&mut self.seen, view.revision()) == self.seen;
        if self.all_due <= Instant::now() {
            self.all_due = Instant::now() + IDLE_POLL_EVERY;
            self.sleeping.clear();
        } else if self.idle && is_unchanged {
            return Ok(Vec::new());
        }
        let world = &AuroraPlanningSnapshot::poll(view, roster, &self.config, &self.aurora)?;
        // Changes of clusters come first: a failover must not wait for another cluster's backup.
        let mut plans = Vec::new();
        let mut later = Vec::new();
        let before = std::mem::take(&mut self.sleeping);
        for stored in world.clusters.iter() {
            let id = &stored.record.resource_id;
            let count = plans.len() + later.len();
            if before.get(id) != Some(&stored.revision) {
                plans.extend(plan_cluster(world, stored));
                later.extend(plan_backup(world, stored));
                later.extend(
                    world
                        .volumes
                        .get(id)
                        .and_then(|volume| plan_volume(world, volume)),
                );
            }
            let rests = stored.record.asleep_since().is_some()
                && stored.record.status == ClusterStatus::Available;
            if rests && plans.len() + later.len() == count {
                self.sleeping.insert(id.clone(), stored.revision);
            }
        }
        plans.append(&mut later);
        plans.extend(
            world
                .backups
                .iter()
                .filter_map(|stored| plan_backup_removal(world, stored)),
        );
        plans.extend(
            world
                .snapshots
                .iter()
                .filter_map(|stored| plan_snapshot(world, stored)),
        );
        self.idle = plans.is_empty() && self.sleeping.len() == world.clusters.iter().len();
        Ok(plans)
    }

    fn plans_for(
        &mut self,
        view: &View,
        roster: NodeRoster,
        changed: &ChangedKeys,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let world = &AuroraPlanningSnapshot::poll(view, roster, &self.config, &self.aurora)?;
        Ok(world
            .clusters
            .among(changed)
            .filter_map(|stored| plan_cluster(world, stored))
            .collect())
    }

    fn inputs(&self) -> Vec<String> {
        vec![
            key_of::<Cluster>(""),
            key_of::<ClusterSnapshot>(""),
            key_of::<VolumeRecord>(""),
        ]
    }

    fn rest(&self) -> Duration {
        if self.idle {
            IDLE_POLL_EVERY
        } else {
            POLL_EVERY
        }
    }
}
