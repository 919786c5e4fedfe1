//! Brings a replica cluster its first snapshot from another region, and keeps this region's cached record of its source up to
//! date.

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, RegionLinkError, StoredRecord, Txn, View};
use quorate_neighbours::{CrossRegionCallError, NeighbourRegion};

use super::messages::{PolledSourceCluster, SourcePollRequest, VISIT_CLUSTER, arn_in};
use super::poller::{CrossRegionPollError, CrossRegionPoller};
use super::snapshot_copy::pending_cluster_copy;
use crate::clusters::model::{
    Cluster, ClusterRestoreSource, ClusterSnapshot, ClusterStatus, CrossRegionClusterSource,
};
use crate::clusters::record_changes;
use crate::events::cluster_event;
use crate::global::{rebuilt, replace_volume};
use crate::model::{
    DesiredInstanceState, EventCategory, RemoteFollowerRegistration, SnapshotStatus,
    SourceRegionContact,
};

const NO_PRIMARY: &str = "the global cluster has no primary there";

pub(super) fn cluster_of(
    view: &View,
    resource_id: &str,
) -> Result<Option<StoredRecord<Cluster>>, CatalogError> {
    let mut clusters = view.list::<Cluster>()?.into_iter();
    Ok(clusters.find(|StoredRecord { record, .. }| {
        record.resource_id == resource_id && record.desired != DesiredInstanceState::Deleted
    }))
}

fn fail(replica: &mut Cluster, why: &str) {
    replica.status = ClusterStatus::IncompatibleRestore;
    replica.status_detail = Some(why.to_owned());
}

impl CrossRegionPoller {
    pub(super) async fn follow_cluster(&self, id: &str) -> Result<(), CrossRegionPollError> {
        let view = self.catalog.view();
        let Some(following) = view.read::<CrossRegionClusterSource>(id)? else {
            return Ok(());
        };
        let is_rebuilt = |it: &Cluster| {
            it.global
                .as_ref()
                .and_then(|own| own.rebuild.as_ref())
                .is_some_and(|rebuild| rebuild.resource_id == id)
        };
        if let Some(secondary) = view.find(is_rebuilt)? {
            return self.rebuild_cluster(&following, &secondary).await;
        }
        let region = &following.record.region;
        let replica = cluster_of(view, id)?.filter(|replica| replica.record.replicates.is_some());
        if replica
            .as_ref()
            .is_none_or(|replica| replica.record.restore.is_none())
        {
            self.commit(record_changes::without_seed(view, Txn::new(), id)?)
                .await?;
        }
        let Some(replica) = replica else {
            return self.leave(region, &following).await;
        };
        if following.record.contact == SourceRegionContact::Ended
            || replica.record.demotion().is_some()
        {
            return Ok(());
        }
        let mut record = replica.record.clone();
        let mut next = following.record.clone();
        let mut txn = Txn::new();
        if let Some(source) = self.visit_cluster(&following, &replica).await? {
            if record.awaits_seed() {
                txn = self.take_seed(&following, &mut record, source.seed)?;
            }
            if record.global.is_some() {
                record.inherit_password(source.cluster.settings.master_verifier.clone());
            }
            if let Some(replicates) = &mut record.replicates {
                replicates
                    .resource_id
                    .clone_from(&source.cluster.resource_id);
                let resource = format!("cluster:{}", source.name);
                replicates.id = arn_in(region, &self.owner.account, resource);
            }
            if matches!(next.contact, SourceRegionContact::Lost(_)) {
                let resumed = "Replication for the Read Replica resumed";
                txn = self.add_cluster_event(txn, &replica.id, resumed);
            }
            (next.source, next.contact) = (source.cluster, SourceRegionContact::Made);
        } else if record.global.is_some() {
            return Err(CrossRegionPollError::Unusable(NO_PRIMARY.to_owned()));
        } else {
            let why =
                "its source is gone, or that region was unlinked or restored to an earlier state";
            txn = self.add_cluster_event(
                txn,
                &replica.id,
                &format!("Replication has been terminated: {why}"),
            );
            next.contact = SourceRegionContact::Ended;
            if record.awaits_seed() {
                fail(&mut record, why);
            }
        }
        if record != replica.record {
            txn = record_changes::change_in(txn, &replica, &record);
        }
        if next != following.record {
            txn = txn.replace(&following, &next);
        }
        self.commit(txn).await
    }

    /// Brings a secondary a new snapshot of its primary, and then replaces its volume.
    async fn rebuild_cluster(
        &self,
        following: &StoredRecord<CrossRegionClusterSource>,
        old: &StoredRecord<Cluster>,
    ) -> Result<(), CrossRegionPollError> {
        let Some(record) = rebuilt(&old.record, UnixMillis::now()) else {
            return Ok(());
        };
        let mut next = StoredRecord {
            record,
            ..old.clone()
        };
        let source = self
            .visit_cluster(following, &next)
            .await?
            .ok_or_else(|| CrossRegionPollError::Unusable(NO_PRIMARY.to_owned()))?;
        self.commit(self.take_seed(following, &mut next.record, source.seed)?)
            .await?;
        self.commit(replace_volume(self.catalog.view(), old, &next.record)?.unwrap_or_default())
            .await
    }

    async fn visit_cluster(
        &self,
        following: &StoredRecord<CrossRegionClusterSource>,
        replica: &StoredRecord<Cluster>,
    ) -> Result<Option<PolledSourceCluster>, CrossRegionPollError> {
        let id = &following.id;
        let owner = &self.owner;
        let seed = replica
            .record
            .awaits_seed()
            .then(|| CrossRegionClusterSource::seed(id));
        let visit = SourcePollRequest {
            global: replica.record.global.clone(),
            id: id.clone(),
            follower: RemoteFollowerRegistration {
                region: owner.region.clone(),
                source: following.record.source.resource_id.clone(),
                replica: Some(id.clone()),
                engine_version: Some(replica.record.settings.engine_version.clone()),
                arn: arn_in(
                    &owner.region,
                    &owner.account,
                    format!("cluster:{}", replica.id),
                ),
            },
            may_begin: match &seed {
                Some(seed) => self.catalog.view().read::<ClusterSnapshot>(seed)?.is_none(),
                None => false,
            },
            seed,
        };
        match NeighbourRegion::new(&self.links, &following.record.region)
            .ask(VISIT_CLUSTER, &visit)
            .await
        {
            Err(CrossRegionCallError::Link(RegionLinkError::GivenUp(_))) => Ok(None),
            source => Ok(source?),
        }
    }

    /// Requests a copy of the seed snapshot that the source's region has `taken`. Once the copy has arrived, makes it the source of
    /// the replica's restore.
    fn take_seed(
        &self,
        following: &StoredRecord<CrossRegionClusterSource>,
        replica: &mut Cluster,
        taken: Option<ClusterSnapshot>,
    ) -> Result<Txn, CatalogError> {
        let id = CrossRegionClusterSource::seed(&following.id);
        let copy = self.catalog.view().read::<ClusterSnapshot>(&id)?;
        let (Some(seed), Some(restore)) = (
            copy.as_ref().map(|copy| copy.record.clone()).or(taken),
            &mut replica.restore,
        ) else {
            return Ok(Txn::new());
        };
        match seed.status {
            SnapshotStatus::Available if copy.is_none() => {
                let arn = arn_in(
                    &following.record.region,
                    &self.owner.account,
                    format!("cluster-snapshot:{id}"),
                );
                return Ok(
                    Txn::new().insert(&id, &pending_cluster_copy(&self.owner.region, arn, seed))
                );
            }
            SnapshotStatus::Available => {
                if let Some(image) = &seed.image {
                    restore.page_bytes = image.page_bytes;
                    restore.pages_per_group = image.pages_per_group;
                }
                restore.from = ClusterRestoreSource::Snapshot {
                    id,
                    image: seed.image,
                };
                restore.asked_at = UnixMillis::now();
            }
            SnapshotStatus::Failed => fail(
                replica,
                "its source's snapshot could not be taken or copied",
            ),
            SnapshotStatus::Creating | SnapshotStatus::Deleting => {}
        }
        Ok(Txn::new())
    }

    pub(super) async fn lose_cluster(
        &self,
        id: &str,
        why: &str,
    ) -> Result<(), CrossRegionPollError> {
        let view = self.catalog.view();
        let following = view.read::<CrossRegionClusterSource>(id)?.filter(|stored| {
            matches!(
                stored.record.contact,
                SourceRegionContact::Pending | SourceRegionContact::Made
            )
        });
        let (Some(following), Some(replica)) = (following, cluster_of(view, id)?) else {
            return Ok(());
        };
        let lost = CrossRegionClusterSource {
            contact: SourceRegionContact::Lost(why.to_owned()),
            ..following.record.clone()
        };
        let message = format!("Replication from {} is interrupted: {why}", lost.region);
        self.commit(self.add_cluster_event(
            Txn::new().replace(&following, &lost),
            &replica.id,
            &message,
        ))
        .await
    }

    fn add_cluster_event(&self, txn: Txn, cluster: &str, message: &str) -> Txn {
        let (id, event) = cluster_event(
            UnixMillis::now(),
            &self.owner,
            cluster,
            message,
            EventCategory::ReadReplica,
        );
        txn.put(&id, &event)
    }
}
