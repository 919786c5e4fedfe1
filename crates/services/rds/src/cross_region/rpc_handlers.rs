//! A node's RPC handlers for the regions that follow this one's instances, or copy its snapshots.

use std::net::SocketAddr;
use std::sync::Arc;

use serde_json::{Value, json};

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{Catalog, CatalogError, CrossRegionCaller, StoredRecord, Txn, View};
use quorate_kms::{KeyUseError, require_usable};
use quorate_neighbours::{LinkedRegionBackupAccess, offer, offer_tunnels};
use quorate_region::EngineCertificateIssuer;
use quorate_region::transport::RpcRouter;

use super::messages::{
    CrossRegionLookupRequest, FIND, LEAVE, OpenReplicaTunnelRequest, PolledSourceCluster,
    PolledSourceInstance, RemoteInstance, SourcePollRequest, SourcePollResponse, VISIT,
    VISIT_CLUSTER,
};
use super::replica_clusters::cluster_of;
use super::{CrossRegionHandlerContext, EngineCertificateInputs, relay};
use crate::clusters::model::GlobalMembership;
use crate::clusters::model::{Cluster, ClusterSnapshot, CrossRegionClusterSource, VolumeRecord};
use crate::clusters::record_changes::without_seed;
use crate::global::{GlobalCluster, member_of};
use crate::model::{
    DesiredInstanceState, Instance, InstanceContinuousBackup, RemoteFollowerRegistration, Snapshot,
    SnapshotStatus, resource_id,
};
use crate::offerings::EngineProgram;

/// Registers the RPC handlers for other regions.
pub fn route(
    node: &CrossRegionHandlerContext,
    links: &Arc<CrossRegionCaller>,
    issuer: EngineCertificateIssuer,
    router: &mut RpcRouter,
) {
    let [finds, visits, cluster_visits] = [node; 3].map(CrossRegionHandlerContext::clone);
    let [leaves, tunnels] = [&node.catalog; 2].map(Catalog::clone);
    offer(links, router, FIND, move |from, wanted| {
        find(finds.clone(), from, wanted)
    });
    offer(links, router, VISIT, move |from, visit| {
        receive(visits.clone(), from, visit)
    });
    offer(links, router, VISIT_CLUSTER, move |from, visit| {
        receive_for_cluster(cluster_visits.clone(), from, visit)
    });
    offer(links, router, LEAVE, move |from, id: String| {
        let catalog = leaves.clone();
        async move {
            let txn = without_seed(catalog.view(), Txn::new(), &id)?
                .discard::<RemoteFollowerRegistration>(&RemoteFollowerRegistration::id(&from, &id));
            catalog.commit(txn).await.map(drop)
        }
    });
    offer_tunnels(links, router, move |from, upstream, tunnel| {
        let primary =
            primary_of(tunnels.view(), from, &upstream).map_err(|error| error.to_string())?;
        let (address, program, trust) = primary.ok_or("the replica has no such primary here")?;
        let certificate = trust.client(&issuer).map_err(|error| error.to_string())?;
        Ok(relay::to_primary(certificate, program, address, tunnel))
    });
}

async fn find(
    node: CrossRegionHandlerContext,
    from: RegionName,
    wanted: CrossRegionLookupRequest,
) -> Result<Value, KeyUseError> {
    let catalog = &node.catalog;
    Ok(match wanted {
        CrossRegionLookupRequest::Instance(id) => {
            let instances = catalog.list::<Instance>().await?;
            let followers = catalog.view().list::<RemoteFollowerRegistration>()?;
            json!(instances.iter().find(|stored| stored.id == id).map(
                |StoredRecord { record, .. }| {
                    let here = instances
                        .iter()
                        .filter(|other| other.record.source.as_ref() == Some(&id));
                    let abroad = followers.iter().filter(|f| {
                        f.record.source == record.resource_id && f.record.replica.is_some()
                    });
                    RemoteInstance {
                        instance: record.clone(),
                        replicas: here.count() + abroad.count(),
                    }
                }
            ))
        }
        CrossRegionLookupRequest::Cluster(id) => match catalog.read::<Cluster>(&id).await? {
            Some(StoredRecord { record, .. }) => json!(
                catalog
                    .view()
                    .read::<VolumeRecord>(&record.resource_id)?
                    .map(|volume| (&record, volume.record))
            ),
            None => Value::Null,
        },
        CrossRegionLookupRequest::Snapshot(id) => match catalog.read::<Snapshot>(&id).await? {
            Some(StoredRecord { record, .. }) => {
                require_usable(catalog.view(), record.settings.recorded.key.as_deref())?;
                node.share(&from, &record).await?;
                json!(record)
            }
            None => Value::Null,
        },
        CrossRegionLookupRequest::ClusterSnapshot(id) => {
            match catalog.read::<ClusterSnapshot>(&id).await? {
                Some(StoredRecord { record, .. }) => {
                    require_usable(catalog.view(), record.settings.recorded.key.as_deref())?;
                    node.share(&from, &record).await?;
                    json!(record)
                }
                None => Value::Null,
            }
        }
    })
}

async fn receive(
    node: CrossRegionHandlerContext,
    from: RegionName,
    visit: SourcePollRequest,
) -> Result<SourcePollResponse, CatalogError> {
    let catalog = &node.catalog;
    let id = RemoteFollowerRegistration::id(&from, &visit.id);
    let follower = RemoteFollowerRegistration {
        region: from.clone(),
        ..visit.follower
    };
    let known = catalog.read::<RemoteFollowerRegistration>(&id).await?;
    if known.is_none() && !visit.may_begin {
        return Ok(SourcePollResponse::Forgotten);
    }
    let mut instances = catalog.view().list::<Instance>()?.into_iter();
    let source = instances.find(|stored| stored.record.resource_id == follower.source);
    let Some(source) =
        source.filter(|stored| stored.record.desired != DesiredInstanceState::Deleted)
    else {
        return Ok(SourcePollResponse::Deleted);
    };
    let mut txn = Txn::new();
    if known.is_none_or(|known| known.record != follower) {
        txn = txn.put(&id, &follower);
    }
    let mut snapshots = catalog.view().list::<Snapshot>()?;
    let mut chains = Vec::new();
    snapshots.retain(|stored| {
        stored.record.instance_resource_id == follower.source
            && stored.record.replica == follower.replica
    });
    if follower.replica.is_some() {
        txn = keep_seed(txn, &source, &follower, visit.seed, &mut snapshots);
    } else {
        snapshots.retain(|stored| {
            stored.record.automated && stored.record.status == SnapshotStatus::Available
        });
        LinkedRegionBackupAccess::of(catalog, &from)
            .open_folder(InstanceContinuousBackup::folder(&follower.source))
            .await?;
        chains.extend(
            catalog
                .view()
                .read::<InstanceContinuousBackup>(&follower.source)?
                .into_iter()
                .flat_map(|log| log.record.chains),
        );
    }
    if !txn.is_empty() {
        catalog.commit(txn).await?;
    }
    // Let the other region read only the newest snapshot from the archive. It requests access to an older one when it needs that.
    if let Some(newest) = snapshots
        .iter()
        .max_by_key(|stored| stored.record.created_at)
    {
        node.share(&from, &newest.record).await?;
    }
    let snapshots = snapshots
        .into_iter()
        .map(|stored| (stored.id, stored.record))
        .collect();
    Ok(SourcePollResponse::There(Box::new(PolledSourceInstance {
        name: source.id,
        instance: source.record,
        snapshots,
        chains,
    })))
}

/// Requests the initial snapshot (seed) that a replica waits for. Its earlier ones are removed from `snapshots`, and deleted.
fn keep_seed(
    mut txn: Txn,
    source: &StoredRecord<Instance>,
    follower: &RemoteFollowerRegistration,
    seed: Option<String>,
    snapshots: &mut Vec<StoredRecord<Snapshot>>,
) -> Txn {
    let seed = seed.map(|seed| format!("seed:{seed}"));
    for used in snapshots.extract_if(.., |stored| Some(&stored.id) != seed.as_ref()) {
        if used.record.status != SnapshotStatus::Deleting {
            txn = txn.replace(
                &used,
                &Snapshot {
                    status: SnapshotStatus::Deleting,
                    ..used.record.clone()
                },
            );
        }
    }
    if let Some(seed) = seed.filter(|_| snapshots.is_empty()) {
        let of_source = Snapshot::of(
            &source.id,
            &source.record,
            resource_id("dbsnapshot"),
            UnixMillis::now(),
        );
        txn = txn.insert(
            &seed,
            &Snapshot {
                replica: follower.replica.clone(),
                ..of_source
            },
        );
    }
    txn
}

async fn receive_for_cluster(
    node: CrossRegionHandlerContext,
    from: RegionName,
    visit: SourcePollRequest,
) -> Result<Option<PolledSourceCluster>, CatalogError> {
    let catalog = &node.catalog;
    let id = RemoteFollowerRegistration::id(&from, &visit.id);
    let mut follower = RemoteFollowerRegistration {
        region: from.clone(),
        ..visit.follower
    };
    let known = catalog.read::<RemoteFollowerRegistration>(&id).await?;
    let source = match &visit.global {
        Some(theirs) => global_primary(catalog.view(), &from, theirs)?,
        None => cluster_of(catalog.view(), &follower.source)?
            .filter(|_| known.is_some() || visit.may_begin),
    };
    let Some(source) = source else {
        return Ok(None);
    };
    follower.source.clone_from(&source.record.resource_id);
    let seed_id = CrossRegionClusterSource::seed(&visit.id);
    let seed = catalog.view().read::<ClusterSnapshot>(&seed_id)?;
    let mut txn = match (&seed, visit.seed) {
        (None, Some(_)) => Txn::new().insert(
            &seed_id,
            &ClusterSnapshot::of(&source.id, &source.record, UnixMillis::now()),
        ),
        (_, None) => without_seed(catalog.view(), Txn::new(), &visit.id)?,
        (Some(_), Some(_)) => Txn::new(),
    };
    if known.is_none_or(|known| known.record != follower) {
        // Rewrite the source's record, so that its concurrent deletion conflicts, rereads, and finds the replica.
        txn = txn.put(&id, &follower).replace(&source, &source.record);
    }
    if !txn.is_empty() {
        catalog.commit(txn).await?;
    }
    if let Some(seed) = &seed {
        node.share(&from, &seed.record).await?;
    }
    Ok(Some(PolledSourceCluster {
        name: source.id,
        cluster: source.record,
        seed: seed.map(|seed| seed.record),
    }))
}

/// This region's primary cluster of a global cluster, if the secondary in the region `from` may replicate from it.
fn global_primary(
    view: &View,
    from: &RegionName,
    theirs: &GlobalMembership,
) -> Result<Option<StoredRecord<Cluster>>, CatalogError> {
    let is_member = view
        .read::<GlobalCluster>(&theirs.global)?
        .is_some_and(|it| {
            it.record.members.contains_key(from) && it.record.history == theirs.history
        });
    // A primary cluster that a switchover has demoted may still be replicated from, because it has log left to send.
    let leads = |it: &Cluster| {
        it.global.as_ref().is_some_and(|own| {
            own.shares_history(theirs) && (it.replicates.is_none() || own.demotion.is_some())
        })
    };
    Ok(member_of(view, &theirs.global)?.filter(|it| is_member && leads(&it.record)))
}

/// Finds the primary that a tunnel leads to. A region reaches only the engines that its own replicas follow.
fn primary_of(
    view: &View,
    from: &RegionName,
    upstream: &OpenReplicaTunnelRequest,
) -> Result<Option<(SocketAddr, EngineProgram, EngineCertificateInputs)>, CatalogError> {
    let Some(follower) = view.read::<RemoteFollowerRegistration>(
        &RemoteFollowerRegistration::id(from, &upstream.replica),
    )?
    else {
        return Ok(None);
    };
    let trust = EngineCertificateInputs::of(view, &follower.record.source)?;
    if let Some(StoredRecord { record, .. }) = cluster_of(view, &follower.record.source)? {
        let writer = record
            .writer_member()
            .filter(|_| record.writer_runs() && record.epoch == upstream.epoch);
        return Ok(writer.and_then(|writer| {
            Some((
                writer.address?,
                EngineProgram::of_version(&record.settings.engine_version),
                trust,
            ))
        }));
    }
    let mut instances = view
        .list::<Instance>()?
        .into_iter()
        .map(|stored| stored.record);
    let source = instances.find(|source| {
        source.resource_id == follower.record.source && source.topology.epoch == upstream.epoch
    });
    Ok(source.and_then(|source| {
        Some((
            source.topology.primary_member()?.address?,
            source.program(),
            trust,
        ))
    }))
}
