//! Replica clusters: `CreateDBCluster` with a source creates one, and `PromoteReadReplicaDBCluster` makes it standalone.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};
use quorate_rds::clusters::model::{
    Cluster, ClusterRestore, ClusterRestoreSource, ClusterStatus, CrossRegionClusterSource,
    ReplicaClusterSource, VolumeRecord,
};
use quorate_rds::cross_region::CrossRegionLookupRequest;
use quorate_rds::model::{Instance, RemoteFollowerRegistration, SourceRegionContact, Tag};
use quorate_rds::offerings::PasswordVerifier;

use crate::clusters::cluster::create::{insert, intent};
use crate::clusters::cluster::lifecycle::require_available;
use crate::clusters::cluster::{change, find};
use crate::clusters::restore::point_in_time::{cloned, not_readable, of_volume, require_readable};
use crate::clusters::restore::{from_instance, settings};
use crate::cross_region_sources::{self, CrossRegionResource};
use crate::global::require_no_member;
use crate::{HandlerResult, RdsError, RequestContext, Result, refused};

/// The `CreateDBCluster` parameters whose values a replica cluster inherits from its source.
const OF_SOURCE: [&str; 3] = ["DatabaseName", "MasterUsername", "MasterUserPassword"];

/// `CreateDBCluster` with a `ReplicationSourceIdentifier`. The new cluster begins as a clone of its source.
pub(crate) async fn create_replica(context: &RequestContext<'_>, source: &str) -> HandlerResult {
    let params = &context.params;
    if let Some(name) = OF_SOURCE.iter().find(|name| params.text(name).is_some()) {
        return refused(format!(
            "{name} cannot be specified with ReplicationSourceIdentifier: a replica inherits it from its source."
        ));
    }
    params.required("Engine")?;
    let id = settings::new_id(context).await?;
    let tags = context.tags()?;
    if source.starts_with(&context.arn("db", "")) {
        return from_instance::create_replica(context, &id, tags, source).await;
    }
    if let Some(far) = CrossRegionResource::of(context, "cluster:", source) {
        let (cluster, following) = cross_region_replica(context, tags, source, far).await?;
        require_no_member(&following.source)?;
        return insert(context, &id, &cluster, || async {
            Ok(Txn::new().insert(&cluster.resource_id, &following))
        })
        .await;
    }
    let stored = find_source(context, source).await?;
    let settings = settings::settings(context, &stored.record.settings).await?;
    let restore = of_volume(context, &stored, true).await?;
    let cluster = Cluster {
        clone_group: Some(stored.record.group_of_clones()),
        replicates: Some(ReplicaClusterSource {
            id: stored.id.clone(),
            resource_id: stored.record.resource_id.clone(),
            promoted: false,
        }),
        ..settings::filled(context, settings, tags, restore)?
    };
    // Rewrite the source's record, so that a concurrent deletion conflicts, rereads and finds the replica.
    let held = || async {
        let now = find_source(context, source).await?;
        if now.record.resource_id != stored.record.resource_id {
            return Err(not_readable(&stored));
        }
        Ok(cloned(&now))
    };
    insert(context, &id, &cluster, held).await
}

/// Builds the records of a replica of another region's cluster. It starts from a snapshot, which the `regions` module requests and
/// copies here.
pub(crate) async fn cross_region_replica(
    context: &RequestContext<'_>,
    tags: Vec<Tag>,
    arn: &str,
    far: CrossRegionResource,
) -> Result<(Cluster, CrossRegionClusterSource)> {
    let found: Option<(Cluster, VolumeRecord)> =
        far.find(context, CrossRegionLookupRequest::Cluster).await?;
    let (source, volume) = found.ok_or_else(|| RdsError::ClusterNotFound(arn.to_owned()))?;
    let is_available = matches!(
        source.status,
        ClusterStatus::Available | ClusterStatus::BackingUp
    );
    if !is_available || !source.is_serving() || source.replicates.is_some() {
        return Err(RdsError::InvalidClusterState(format!(
            "DbCluster {} must be available, have a writer, and be no read replica.",
            far.id
        )));
    }
    cross_region_sources::key(context, source.settings.storage_encrypted)?;
    let mut cluster = intent(
        context,
        settings::settings(context, &source.settings).await?,
        tags,
    )?;
    cluster.replicates = Some(ReplicaClusterSource {
        id: arn.to_owned(),
        resource_id: source.resource_id.clone(),
        promoted: false,
    });
    cluster.restore = Some(ClusterRestore {
        from: ClusterRestoreSource::Snapshot {
            id: CrossRegionClusterSource::seed(&cluster.resource_id),
            image: None,
        },
        holds_files: true,
        page_bytes: volume.page_bytes,
        pages_per_group: volume.pages_per_group,
        asked_at: UnixMillis::now(),
        attempt: None,
    });
    let following = CrossRegionClusterSource {
        region: far.region,
        source,
        contact: SourceRegionContact::Pending,
    };
    Ok((cluster, following))
}

async fn find_source(context: &RequestContext<'_>, name: &str) -> Result<StoredRecord<Cluster>> {
    let stored = find(context, name).await?;
    require_readable(&stored)?;
    require_no_member(&stored.record)?;
    if stored.record.replicates.is_some() {
        return Err(RdsError::InvalidClusterState(format!(
            "DbCluster {} is a read replica, and cannot be the source of another one. Use its own source.",
            stored.id
        )));
    }
    Ok(stored)
}

/// `PromoteReadReplicaDBCluster`.
pub(crate) async fn promote(context: &RequestContext<'_>) -> HandlerResult {
    let here = context.list::<Cluster>().await?;
    let far = context.list::<CrossRegionClusterSource>().await?;
    let far = far.into_iter().map(|stored| stored.record.source);
    let clusters = here
        .into_iter()
        .map(|stored| stored.record)
        .chain(far)
        .map(|it| (it.resource_id, it.settings.master_verifier));
    let instances = context
        .list::<Instance>()
        .await?
        .into_iter()
        .map(|it| (it.record.resource_id, it.record.settings.master_verifier));
    let passwords: BTreeMap<_, _> = clusters.chain(instances).collect();
    change(context, |stored| {
        require_available(stored)?;
        require_no_member(&stored.record)?;
        promoted(stored, &passwords)
    })
    .await
}

fn promoted(
    stored: &StoredRecord<Cluster>,
    passwords: &BTreeMap<String, PasswordVerifier>,
) -> Result<Cluster> {
    let mut cluster = stored.record.clone();
    let Some(replicates) = &mut cluster.replicates else {
        return Err(RdsError::InvalidClusterState(format!(
            "DbCluster {} is not a read replica.",
            stored.id
        )));
    };
    let password = passwords.get(&replicates.resource_id);
    if cluster.writer.is_some() {
        replicates.promoted = true;
        cluster.status = ClusterStatus::Promoting;
    } else {
        cluster.replicates = None;
    }
    if let Some(password) = password {
        cluster.inherit_password(password.clone());
    }
    Ok(cluster)
}

/// The identifiers of the clusters that replicate this one; of those in other regions, the ARNs.
pub(crate) fn replicas_of<'c>(
    cluster: &'c Cluster,
    all: &'c [StoredRecord<Cluster>],
    followers: &'c [StoredRecord<RemoteFollowerRegistration>],
) -> impl Iterator<Item = &'c str> {
    let follows = |other: &&StoredRecord<Cluster>| {
        let source = other.record.replicates.as_ref();
        source.is_some_and(|source| source.resource_id == cluster.resource_id)
    };
    let far = followers
        .iter()
        .filter(|far| far.record.source == cluster.resource_id);
    all.iter()
        .filter(follows)
        .map(|other| other.id.as_str())
        .chain(far.map(|far| far.record.arn.as_str()))
}
