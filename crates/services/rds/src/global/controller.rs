//! The controller's steps for a global cluster, which need neither a database server nor another region.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{
    CatalogError, Controller, NodeRoster, PlannedCatalogChange, StoredRecord, Txn, View, key_of,
};

use super::role_reconciliation::align;
use super::{GlobalCluster, GlobalPrimaryChange, begin_rebuild, member_of, write};
use crate::clusters::model::{Cluster, ClusterStatus};
use crate::events::RegionAccount;

/// The pause between two attempts to seed a global cluster's secondary with a snapshot of the primary.
const RETRY_MS: u64 = 60_000;

/// The controller that plans changes to this region's clusters that are members of global clusters.
pub struct GlobalClusterController {
    owner: RegionAccount,
    has_members: bool,
}

impl Controller for GlobalClusterController {
    fn plans(
        &mut self,
        view: &View,
        _roster: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let mut plans = Vec::new();
        self.has_members = false;
        for global in view.list::<GlobalCluster>()? {
            let Some(cluster) = member_of(view, &global.id)? else {
                continue;
            };
            self.has_members = true;
            let txn = self.decide(view, &global, &cluster, UnixMillis::now())?;
            if !txn.is_empty() {
                plans.push(PlannedCatalogChange {
                    txn: txn.require(&global),
                    what: format!(
                        "global cluster {}: {} is reconciled",
                        global.record.name, cluster.id
                    ),
                });
            }
        }
        Ok(plans)
    }

    fn inputs(&self) -> Vec<String> {
        vec![key_of::<GlobalCluster>(""), key_of::<Cluster>("")]
    }

    fn rest(&self) -> Duration {
        Duration::from_secs(if self.has_members { 1 } else { 60 })
    }
}

impl GlobalClusterController {
    /// Creates this region's controller of global clusters.
    pub fn new(owner: RegionAccount) -> GlobalClusterController {
        GlobalClusterController {
            owner,
            has_members: false,
        }
    }

    fn decide(
        &self,
        view: &View,
        global: &StoredRecord<GlobalCluster>,
        cluster: &StoredRecord<Cluster>,
        now: UnixMillis,
    ) -> Result<Txn, CatalogError> {
        let is_home = global.record.home == self.owner.region;
        if let Some(why) =
            decide_cancellation(&global.record, &cluster.record, now).filter(|_| is_home)
        {
            let mut next = global.record.next();
            next.cancel(why);
            return write(view, &self.owner, global, &next);
        }
        let txn = align(
            view,
            &self.owner.region,
            Txn::new(),
            &global.record,
            cluster,
        )?;
        Ok(
            if txn.is_empty() && !is_home && lacks_copy(&global.record, &cluster.record, now) {
                begin_rebuild(
                    &self.owner,
                    &global.record,
                    cluster,
                    "its copy was not completed",
                    false,
                )
            } else {
                txn
            },
        )
    }
}

/// Why a switchover must be canceled, so that the primary takes writes again.
pub(super) fn decide_cancellation(
    global: &GlobalCluster,
    primary: &Cluster,
    now: UnixMillis,
) -> Option<&'static str> {
    match global.transition.as_ref()? {
        GlobalPrimaryChange::CatchingUp { to, .. } | GlobalPrimaryChange::Demoting { to, .. }
            if !global.members.contains_key(to) =>
        {
            Some("its target has left the global cluster")
        }
        GlobalPrimaryChange::CatchingUp { deadline, .. }
        | GlobalPrimaryChange::Demoting { deadline, .. }
            if now >= *deadline =>
        {
            Some("its target did not catch up in time")
        }
        // The primary cluster's writer changed during the switchover. The new writer may report its log position before it has
        // replayed all of its log, so that position cannot be trusted.
        GlobalPrimaryChange::Demoting { epoch, .. } if *epoch != primary.epoch => {
            Some("the primary lost its writer")
        }
        _ => None,
    }
}

fn lacks_copy(global: &GlobalCluster, cluster: &Cluster, now: UnixMillis) -> bool {
    let has_failed = cluster.status == ClusterStatus::IncompatibleRestore;
    cluster.global.as_ref().is_some_and(|own| {
        own.rebuild.is_none()
            && now.millis_since(own.copied_at) > RETRY_MS
            && (has_failed || cluster.awaits_seed() && own.history != global.history)
    })
}
