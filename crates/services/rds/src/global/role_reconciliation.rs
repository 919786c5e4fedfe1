//! Makes this region's cluster the primary or a secondary, as its global cluster's record says.

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{CatalogError, StoredRecord, Txn, View};

use super::{GlobalCluster, GlobalPrimaryChange};
use crate::clusters::model::{
    Cluster, ClusterStatus, CrossRegionClusterSource, GlobalPrimaryDemotion, ReplicaClusterSource,
};
use crate::clusters::record_changes::{self, without_seed};
use crate::events::{RegionAccount, cluster_event};
use crate::model::{EventCategory, RemoteFollowerRegistration, SourceRegionContact};

/// This region's cluster in the global cluster with this resource id.
pub fn member_of(view: &View, global: &str) -> Result<Option<StoredRecord<Cluster>>, CatalogError> {
    view.find(|it: &Cluster| it.global.as_ref().is_some_and(|own| own.global == global))
}

fn promote(cluster: &mut Cluster) {
    if cluster.awaits_seed() {
        cluster.status = ClusterStatus::IncompatibleRestore;
        cluster.status_detail = Some(String::from(
            "it left its global cluster before it had a copy",
        ));
    }
    if cluster.writer.is_none() {
        cluster.replicates = None;
    }
    if let Some(source) = cluster
        .replicates
        .as_mut()
        .filter(|source| !source.promoted)
    {
        source.promoted = true;
        if matches!(
            cluster.status,
            ClusterStatus::Available | ClusterStatus::BackingUp
        ) {
            cluster.status = ClusterStatus::Promoting;
        }
    }
}

/// Removes a cluster from its global cluster, and promotes it to a standalone cluster that accepts writes.
pub fn leave(cluster: &mut Cluster) {
    cluster.global = None;
    promote(cluster);
}

pub(super) fn decide_role(global: &GlobalCluster, here: &RegionName, cluster: &Cluster) -> Cluster {
    let mut next = cluster.clone();
    let Some(own) = next
        .global
        .as_mut()
        .filter(|_| global.members.contains_key(here))
    else {
        leave(&mut next);
        return next;
    };
    let is_home = global.home == *here;
    if is_home && global.history.region == *here {
        own.history = global.history.clone();
    }
    let (hands_over, has_primary) = match &global.transition {
        None | Some(GlobalPrimaryChange::CatchingUp { .. }) => (false, true),
        Some(GlobalPrimaryChange::Demoting { .. }) => (is_home, false),
        Some(GlobalPrimaryChange::Promoting { from, .. }) => (from == here, false),
    };
    own.name.clone_from(&global.name);
    own.primary = global
        .members
        .get(&global.home)
        .filter(|_| has_primary && !is_home)
        .map(|it| it.gateways.clone())
        .unwrap_or_default();
    own.demotion = (hands_over || own.history != global.history)
        .then(|| own.demotion.take().unwrap_or(GlobalPrimaryDemotion::Due));
    own.is_streaming &= has_primary && !is_home && own.demotion.is_none();
    own.rebuild
        .take_if(|it| it.history != global.history || it.source != global.home);
    if is_home && own.demotion.is_none() {
        promote(&mut next);
    } else if cluster.followed().is_none() {
        // Use the global cluster's names as placeholders. The source cluster's own are filled in at the first poll of the primary's
        // region.
        next.replicates = Some(ReplicaClusterSource {
            id: global.name.clone(),
            resource_id: own.global.clone(),
            promoted: false,
        });
        if next.status == ClusterStatus::Promoting {
            next.status = ClusterStatus::Available;
        }
    }
    next
}

/// Adds the catalog writes that give this region's cluster its role in the global cluster, including its source and follower
/// records.
pub(super) fn align(
    view: &View,
    here: &RegionName,
    mut txn: Txn,
    global: &GlobalCluster,
    stored: &StoredRecord<Cluster>,
) -> Result<Txn, CatalogError> {
    let next = decide_role(global, here, &stored.record);
    let id = &next.resource_id;
    let follows = global.home != *here
        && next
            .global
            .as_ref()
            .is_some_and(|own| own.demotion.is_none());
    if follows
        && view
            .read::<CrossRegionClusterSource>(id)?
            .is_none_or(|it| it.record.region != global.home)
    {
        txn = txn.put(
            id,
            &CrossRegionClusterSource {
                region: global.home.clone(),
                source: next.clone(),
                contact: SourceRegionContact::Pending,
            },
        );
    }
    // Remove the records of regions that no longer replicate from this cluster. A region that is lost, or has another source, does
    // not deregister itself.
    for stale in view.select(|it: &RemoteFollowerRegistration| {
        it.source == *id && (global.home != *here || !global.members.contains_key(&it.region))
    })? {
        txn = without_seed(
            view,
            txn,
            stale.record.replica.as_deref().unwrap_or_default(),
        )?
        .remove(&stale);
    }
    Ok(if next == stored.record {
        txn
    } else {
        record_changes::change_in(txn, stored, &next)
    })
}

/// Replaces this region's copy of a global cluster's record. The local member cluster is updated in the same transaction.
pub fn write(
    view: &View,
    owner: &RegionAccount,
    stored: &StoredRecord<GlobalCluster>,
    next: &GlobalCluster,
) -> Result<Txn, CatalogError> {
    let mut txn = Txn::new().replace(stored, next);
    let Some(cluster) = member_of(view, &stored.id)? else {
        return Ok(txn);
    };
    if let Some((_, message)) = next
        .news
        .as_ref()
        .filter(|_| next.news != stored.record.news)
    {
        let (id, event) = cluster_event(
            UnixMillis::now(),
            owner,
            &cluster.id,
            message,
            EventCategory::Failover,
        );
        txn = txn.put(&id, &event);
    }
    align(view, &owner.region, txn.require(&cluster), next, &cluster)
}
