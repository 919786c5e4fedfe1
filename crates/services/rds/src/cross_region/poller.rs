//! Polls the regions from which this region replicates RDS databases and backups, while this node is the catalog's Raft leader.
//!
//! Each step starts from the catalog's records and is idempotent, even if an earlier leader still runs the same step.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_control::key_of;
use tokio::task::JoinSet;

use quorate_archive::{Archive, ArchiveError};
use quorate_base::{RegionName, UnixMillis};
use quorate_control::{
    Catalog, CatalogError, CatalogReplica, CrossRegionCaller, Record, RegionLink, RegionLinkError,
    StoredRecord, Txn,
};
use quorate_neighbours::{CrossRegionCallError, NeighbourRegion};

use super::global_gossip::AcknowledgedGlobalRecords;
use super::messages::{LEAVE, SourcePollRequest, SourcePollResponse, VISIT};
use super::snapshot_copy::ManifestRewriter;
use crate::clusters::model::{ClusterSnapshot, CrossRegionClusterSource};
use crate::events::{RegionAccount, instance_event};
use crate::global::GlobalCluster;
use crate::model::{
    CrossRegionInstanceSource, EventCategory, RemoteFollowerRegistration,
    ReplicaOrBackupReplication, Snapshot, SnapshotStatus, SourceRegionContact,
};

const STEP_EVERY: Duration = Duration::from_secs(1);
/// How long calls to another region must fail before that is reported, so that a leader election there goes unnoticed.
const FAILING_MAX: Duration = Duration::from_secs(3);
/// The most snapshots copied from other regions at once. Each copy keeps one archive object on this node's disk.
const COPIES_MAX: usize = 4;

/// The task that polls other regions for the replicas, snapshot copies and backups that this region follows.
pub struct CrossRegionPoller {
    /// This region's catalog.
    pub catalog: Catalog,
    /// The links to other regions.
    pub links: Arc<CrossRegionCaller>,
    /// This region's backup archive, which receives the objects copied from other regions.
    pub archive: Option<Archive>,
    /// This region's name and AWS account, as its resources' ARNs have them.
    pub owner: RegionAccount,
    /// The address that this host's endpoints share.
    pub endpoint_address: IpAddr,
    /// A scratch folder for objects that are being copied. It is emptied at each start.
    pub scratch: PathBuf,
    /// The function that parses a cluster snapshot's manifest, and rewrites it for a copy in another folder.
    pub move_cluster_manifest: ManifestRewriter,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum CrossRegionPollError {
    #[error(transparent)]
    Neighbour(#[from] CrossRegionCallError),
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("{0}")]
    Unusable(String),
}

impl CrossRegionPollError {
    /// Whether the error is permanent, so that a retry would fail too.
    pub(super) fn is_final(&self) -> bool {
        match self {
            CrossRegionPollError::Neighbour(error) => error.is_final(),
            CrossRegionPollError::Unusable(_)
            | CrossRegionPollError::Archive(ArchiveError::BadName { .. }) => true,
            CrossRegionPollError::Catalog(_)
            | CrossRegionPollError::Archive(_)
            | CrossRegionPollError::Io(_) => false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum CrossRegionPollJob {
    Follow(String),
    FollowCluster(String),
    Copy(String),
    CopyCluster(String),
    /// Exchange the records of global clusters with this region.
    Gossip(RegionName),
    /// Report this region's member cluster to the primary's region of the global cluster with this id.
    Report(String),
    /// Remove the record of a replica whose region was unlinked, so that its source stops retaining log for it.
    Forget(String),
}

impl CrossRegionPoller {
    /// Polls other regions while this node leads the catalog, until the future is dropped.
    pub async fn run(self, voter: Arc<CatalogReplica>) {
        if self.scratch.exists()
            && let Err(error) = std::fs::remove_dir_all(&self.scratch)
        {
            tracing::warn!(%error, "objects that were on their way from other regions stay on the disk");
        }
        let envoy = Arc::new(self);
        let mut running = BTreeMap::new();
        loop {
            match voter.sessions().map_or(Ok(Vec::new()), |_| envoy.due()) {
                Ok(due) => {
                    running.retain(|job, _| due.contains(job));
                    for job in due {
                        running
                            .entry(job.clone())
                            .or_insert_with(|| JoinSet::from_iter([envoy.clone().repeat(job)]));
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "the records about other regions cannot be read")
                }
            }
            tokio::time::sleep(STEP_EVERY).await;
        }
    }

    fn due(&self) -> Result<Vec<CrossRegionPollJob>, CatalogError> {
        let view = self.catalog.view();
        let mut copies = Vec::new();
        for StoredRecord {
            id,
            record,
            revision,
        } in view.list::<Snapshot>()?
        {
            let arrives = record.status == SnapshotStatus::Creating && record.copied_from.is_some();
            copies.extend(arrives.then_some((revision, CrossRegionPollJob::Copy(id))));
        }
        for StoredRecord {
            id,
            record,
            revision,
        } in view.list::<ClusterSnapshot>()?
        {
            let arrives = record.status == SnapshotStatus::Creating && record.copied_from.is_some();
            copies.extend(arrives.then_some((revision, CrossRegionPollJob::CopyCluster(id))));
        }
        copies.sort();
        let mut due: Vec<CrossRegionPollJob> = copies
            .into_iter()
            .take(COPIES_MAX)
            .map(|(_, job)| job)
            .collect();
        due.extend(
            view.list::<CrossRegionInstanceSource>()?
                .into_iter()
                .map(|stored| CrossRegionPollJob::Follow(stored.id)),
        );
        due.extend(
            view.list::<CrossRegionClusterSource>()?
                .into_iter()
                .map(|stored| CrossRegionPollJob::FollowCluster(stored.id)),
        );
        for StoredRecord { id, record, .. } in view.list::<RemoteFollowerRegistration>()? {
            let is_unlinked = view
                .read::<RegionLink>(record.region.as_str())?
                .is_some_and(|link| link.record.token.is_none());
            due.extend(is_unlinked.then_some(CrossRegionPollJob::Forget(id)));
        }
        let globals = view.list::<GlobalCluster>()?;
        if !globals.is_empty() {
            due.extend(
                self.copies()
                    .regions()?
                    .into_iter()
                    .map(CrossRegionPollJob::Gossip),
            );
        }
        due.extend(
            globals
                .into_iter()
                .filter(|it| it.record.members.contains_key(&self.owner.region))
                .map(|it| CrossRegionPollJob::Report(it.id)),
        );
        Ok(due)
    }

    async fn repeat(self: Arc<Self>, job: CrossRegionPollJob) {
        let mut worked_at = Instant::now();
        let mut is_reported = false;
        let mut confirmed = AcknowledgedGlobalRecords::new();
        let mut globals = self.catalog.view().watch(&[key_of::<GlobalCluster>("")]);
        loop {
            match self.step(&job, &mut confirmed).await {
                Ok(()) => (worked_at, is_reported) = (Instant::now(), false),
                Err(error) if !is_reported && worked_at.elapsed() > FAILING_MAX => {
                    tracing::warn!(?job, %error, "data does not come from another region");
                    is_reported = self.report_waiting(&job, &error.to_string()).await.is_ok();
                }
                Err(error) => tracing::debug!(?job, %error, "another region is asked again"),
            }
            tokio::select! {
                // Send a change of a global cluster's record to the other region at once, because clients wait during a switchover.
                Ok(()) = globals.changed(), if matches!(job, CrossRegionPollJob::Gossip(_)) => {}
                () = tokio::time::sleep(STEP_EVERY) => {}
            }
        }
    }

    async fn step(
        &self,
        job: &CrossRegionPollJob,
        confirmed: &mut AcknowledgedGlobalRecords,
    ) -> Result<(), CrossRegionPollError> {
        match job {
            CrossRegionPollJob::Follow(id) => {
                match self.catalog.view().read::<CrossRegionInstanceSource>(id)? {
                    None => Ok(()),
                    Some(following) => match following.record.purpose {
                        ReplicaOrBackupReplication::Replica => {
                            self.follow_for_replica(&following).await
                        }
                        ReplicaOrBackupReplication::Backups(days) => {
                            self.follow_backups(&following, days).await
                        }
                    },
                }
            }
            CrossRegionPollJob::FollowCluster(id) => self.follow_cluster(id).await,
            CrossRegionPollJob::Gossip(region) => Ok(self.gossip(region, confirmed).await?),
            CrossRegionPollJob::Report(id) => Ok(self.report_member(id).await?),
            CrossRegionPollJob::Copy(id) => self.copy::<Snapshot>(id).await,
            CrossRegionPollJob::CopyCluster(id) => self.copy::<ClusterSnapshot>(id).await,
            CrossRegionPollJob::Forget(id) => {
                self.commit(Txn::new().discard::<RemoteFollowerRegistration>(id))
                    .await
            }
        }
    }

    async fn report_waiting(
        &self,
        job: &CrossRegionPollJob,
        why: &str,
    ) -> Result<(), CrossRegionPollError> {
        let message = format!("The copy waits: {why}");
        match job {
            CrossRegionPollJob::Follow(id) => self.lose_contact(id, why).await,
            CrossRegionPollJob::FollowCluster(id) => self.lose_cluster(id, why).await,
            CrossRegionPollJob::Copy(id) => {
                self.commit(self.copy_event::<Snapshot>(id, &message, EventCategory::Notification))
                    .await
            }
            CrossRegionPollJob::CopyCluster(id) => {
                self.commit(self.copy_event::<ClusterSnapshot>(
                    id,
                    &message,
                    EventCategory::Notification,
                ))
                .await
            }
            CrossRegionPollJob::Gossip(region) => Ok(self.lose_members(region).await?),
            CrossRegionPollJob::Report(_) | CrossRegionPollJob::Forget(_) => Ok(()),
        }
    }

    async fn lose_contact(&self, id: &str, why: &str) -> Result<(), CrossRegionPollError> {
        let following = self.catalog.view().read::<CrossRegionInstanceSource>(id)?;
        let Some(following) = following.filter(|stored| {
            matches!(
                stored.record.contact,
                SourceRegionContact::Pending | SourceRegionContact::Made
            )
        }) else {
            return Ok(());
        };
        let record = CrossRegionInstanceSource {
            contact: SourceRegionContact::Lost(why.to_owned()),
            ..following.record.clone()
        };
        let name = self
            .replica(id)?
            .map_or(record.name.clone(), |replica| replica.id);
        let txn = self.event(
            &name,
            &format!("Replication from {} is interrupted: {why}", record.region),
        );
        self.commit(txn.replace(&following, &record)).await
    }

    pub(super) fn archive(&self) -> Result<&Archive, CrossRegionPollError> {
        self.archive.as_ref().ok_or_else(|| {
            CrossRegionPollError::Unusable(String::from("this region has no archive"))
        })
    }

    pub(super) fn event(&self, instance: &str, message: &str) -> Txn {
        let (id, event) = instance_event(
            UnixMillis::now(),
            &self.owner,
            instance,
            message,
            EventCategory::ReadReplica,
        );
        Txn::new().put(&id, &event)
    }

    pub(super) async fn commit(&self, txn: Txn) -> Result<(), CrossRegionPollError> {
        if !txn.is_empty() {
            self.catalog.commit(txn).await?;
        }
        Ok(())
    }

    pub(super) async fn visit(
        &self,
        following: &CrossRegionInstanceSource,
        visit: &SourcePollRequest,
    ) -> Result<SourcePollResponse, CrossRegionCallError> {
        match NeighbourRegion::new(&self.links, &following.region)
            .ask(VISIT, visit)
            .await
        {
            Err(CrossRegionCallError::Link(RegionLinkError::GivenUp(_))) => {
                Ok(SourcePollResponse::Forgotten)
            }
            news => news,
        }
    }

    /// Tells the source's region that this region has stopped replicating from it, and then removes the local replication record.
    pub(super) async fn leave<F: Record>(
        &self,
        region: &RegionName,
        following: &StoredRecord<F>,
    ) -> Result<(), CrossRegionPollError> {
        match NeighbourRegion::new(&self.links, region)
            .ask::<()>(LEAVE, &following.id)
            .await
        {
            Err(error) if !error.is_final() => Err(error.into()),
            _ => self.commit(Txn::new().remove(following)).await,
        }
    }
}
