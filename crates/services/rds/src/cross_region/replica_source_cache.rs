//! Keeps this region's cached record of a cross-region replica's source up to date, for the replica's agent.

use quorate_control::{CatalogError, StoredRecord, Txn};

use super::messages::{PolledSourceInstance, SourcePollRequest, SourcePollResponse, arn_in};
use super::poller::{CrossRegionPollError, CrossRegionPoller};
use super::snapshot_copy::pending_copy;
use crate::model::{
    CrossRegionInstanceSource, DesiredInstanceState, Instance, InstanceStatus,
    QueuedInstanceOperation, RemoteFollowerRegistration, Snapshot, SnapshotStatus,
    SourceRegionContact,
};
use crate::offerings::is_major_upgrade;

const DELETED: &str = "its source was deleted";

fn is_left_behind(replica: &Instance, source: &Instance) -> bool {
    let own = &replica.settings;
    is_major_upgrade(
        &own.engine,
        &own.engine_version,
        &source.settings.engine_version,
    )
}

impl CrossRegionPoller {
    pub(super) fn replica(
        &self,
        resource_id: &str,
    ) -> Result<Option<StoredRecord<Instance>>, CatalogError> {
        let mut instances = self.catalog.view().list::<Instance>()?.into_iter();
        Ok(instances.find(|stored| stored.record.resource_id == resource_id))
    }

    pub(super) async fn follow_for_replica(
        &self,
        following: &StoredRecord<CrossRegionInstanceSource>,
    ) -> Result<(), CrossRegionPollError> {
        let follows = |replica: &StoredRecord<Instance>| {
            replica.record.source.is_some()
                && replica.record.desired != DesiredInstanceState::Deleted
        };
        let Some(replica) = self.replica(&following.id)?.filter(follows) else {
            return self.leave(&following.record.region, following).await;
        };
        if following.record.contact == SourceRegionContact::Ended {
            return Ok(());
        }
        let seed = self
            .catalog
            .view()
            .read::<Snapshot>(&format!("seed:{}", following.id))?;
        let seed = seed.filter(|seed| seed.record.status == SnapshotStatus::Creating);
        let visit = SourcePollRequest {
            global: None,
            id: following.id.clone(),
            follower: RemoteFollowerRegistration {
                region: self.owner.region.clone(),
                source: following.record.source.resource_id.clone(),
                replica: Some(following.id.clone()),
                engine_version: Some(replica.record.settings.engine_version.clone()),
                arn: arn_in(
                    &self.owner.region,
                    &self.owner.account,
                    format!("db:{}", replica.id),
                ),
            },
            may_begin: replica.record.topology.serving.is_none(),
            seed: seed.as_ref().map(|seed| seed.record.resource_id.clone()),
        };
        let txn = match self.visit(&following.record, &visit).await? {
            // The source's major upgrade was already pending when this replica was created, and has left the replica behind.
            SourcePollResponse::There(source)
                if is_left_behind(&replica.record, &source.instance) =>
            {
                self.end(
                    following,
                    &replica,
                    "its source was upgraded to another major version",
                )
            }
            SourcePollResponse::There(source) => {
                self.note_source(following, &replica, seed, *source)
            }
            SourcePollResponse::Deleted => self.end(following, &replica, DELETED),
            SourcePollResponse::Forgotten => self.end(
                following,
                &replica,
                "its source's region was unlinked, or restored to an earlier state",
            ),
        };
        self.commit(txn).await
    }

    fn note_source(
        &self,
        following: &StoredRecord<CrossRegionInstanceSource>,
        replica: &StoredRecord<Instance>,
        seed: Option<StoredRecord<Snapshot>>,
        mut source: PolledSourceInstance,
    ) -> Txn {
        let mut txn = match following.record.contact {
            SourceRegionContact::Lost(_) => {
                self.event(&replica.id, "Replication for the Read Replica resumed")
            }
            _ => Txn::new(),
        };
        let region = &following.record.region;
        let account = &self.owner.account;
        if let (Some(seed), Some((id, taken))) = (
            seed.filter(|seed| seed.record.object.is_none()),
            source.snapshots.pop(),
        ) {
            let resource_id = seed.record.resource_id.clone();
            let copy = Snapshot {
                resource_id,
                ..pending_copy(&self.owner, region, &id, &taken)
            };
            match taken.status {
                SnapshotStatus::Available => txn = txn.replace(&seed, &copy),
                SnapshotStatus::Failed => {
                    txn = txn.replace(
                        &seed,
                        &Snapshot {
                            status: taken.status,
                            ..copy
                        },
                    )
                }
                SnapshotStatus::Creating | SnapshotStatus::Deleting => {}
            }
        }
        let mut record = replica.record.clone();
        record.source = Some(arn_in(region, account, format!("db:{}", source.name)));
        // Copy the source's master password hash, so that the replica has the latest password if it is promoted.
        record.settings.master_verifier = source.instance.settings.master_verifier.clone();
        if record != replica.record {
            txn = txn.replace(replica, &record);
        }
        following
            .record
            .after_contact(source.name, source.instance)
            .iter()
            .fold(txn, |txn, met| txn.replace(following, met))
    }

    /// Ends a cross-region replica's replication. As at AWS, the deletion of its source promotes a replica of MySQL or MariaDB,
    /// but not one of PostgreSQL.
    fn end(
        &self,
        following: &StoredRecord<CrossRegionInstanceSource>,
        replica: &StoredRecord<Instance>,
        why: &str,
    ) -> Txn {
        let mut record = replica.record.clone();
        if record.topology.serving.is_none() {
            record.status = InstanceStatus::Failed;
        } else if why == DELETED && !record.program().traits().replicates_pages {
            record.order = Some(QueuedInstanceOperation::Promote);
        }
        let ended = CrossRegionInstanceSource {
            contact: SourceRegionContact::Ended,
            ..following.record.clone()
        };
        let txn = self.event(
            &replica.id,
            &format!("Replication has been terminated: {why}"),
        );
        txn.replace(following, &ended).replace(replica, &record)
    }
}
