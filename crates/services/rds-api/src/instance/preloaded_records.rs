//! A snapshot of a region's instances and the records that their descriptions refer to, read once per request.

use std::sync::Arc;

use quorate_base::Arn;
use quorate_control::{
    CatalogError, DecodedTableCache, EndpointAddress, Record, StoredRecord, key_of,
};
use quorate_rds::clusters::model::{Cluster, ClusterMember};
use quorate_rds::clusters::record_changes::{member_endpoint_id, writer_endpoint_id};
use quorate_rds::model::{
    CrossRegionInstanceSource, DesiredInstanceState, Instance, InstanceStatus,
    RemoteFollowerRegistration, Snapshot, SubnetGroup, reported_name,
};

use crate::{RdsError, RequestContext, Result, subnet_group};

/// All instances, clusters and subnet groups of a region.
#[derive(Clone)]
pub(crate) struct RegionDatabaseRecords {
    pub(crate) instances: Arc<DecodedTableCache<Instance>>,
    pub(crate) clusters: Arc<DecodedTableCache<Cluster>>,
    subnet_groups: Vec<StoredRecord<SubnetGroup>>,
    pub(crate) following: Vec<StoredRecord<CrossRegionInstanceSource>>,
    followers: Vec<StoredRecord<RemoteFollowerRegistration>>,
    snapshots: Arc<DecodedTableCache<Snapshot>>,
}

impl RegionDatabaseRecords {
    pub(crate) async fn read(context: &RequestContext<'_>) -> Result<RegionDatabaseRecords> {
        let view = context.catalog().current_view().await?;
        Ok(RegionDatabaseRecords {
            instances: view.table()?,
            clusters: view.table()?,
            subnet_groups: view.list()?,
            following: view.list()?,
            followers: view.list()?,
            snapshots: view.table()?,
        })
    }

    /// The instance with this identifier, or with this ARN.
    pub(crate) fn find(
        &self,
        context: &RequestContext<'_>,
        name: &str,
    ) -> Result<&StoredRecord<Instance>> {
        let id = id_of(context, name);
        self.instances.get(&id).ok_or_else(|| {
            if self.members().any(|(_, member, _)| member == id) {
                RdsError::InvalidInstanceState(format!(
                    "DB instance {id} is a member of a DB cluster: this action is only for standalone DB instances."
                ))
            } else {
                RdsError::InstanceNotFound(name.to_owned())
            }
        })
    }

    /// The instance's status as the API reports it. An instance that is backing up accepts all requests that an available one
    /// does.
    pub(crate) fn reported_status(&self, instance: &Instance) -> &'static str {
        let is_backed_up = self
            .snapshots
            .indexed(&instance.resource_id)
            .any(|s| s.record.is_taken_for_users());
        if instance.status == InstanceStatus::Available && is_backed_up {
            return "backing-up";
        }
        instance.reported_status()
    }

    /// The identifiers of an instance's replicas, and the ARNs of those in other regions.
    pub(crate) fn replicas_of<'f>(&'f self, id: &'f str) -> impl Iterator<Item = &'f str> {
        self.instances
            .indexed(id)
            .filter(move |instance| instance.record.source.as_deref() == Some(id))
            .map(|instance| instance.id.as_str())
            .chain(
                self.followers_of(id)
                    .filter(|f| f.replica.is_some())
                    .map(|f| f.arn.as_str()),
            )
    }

    pub(super) fn followers_of(
        &self,
        id: &str,
    ) -> impl Iterator<Item = &RemoteFollowerRegistration> {
        let instance = self.instances.get(id);
        let followers = self.followers.iter().map(|stored| &stored.record);
        followers.filter(move |follower| {
            instance.is_some_and(|i| i.record.resource_id == follower.source)
        })
    }

    /// The ARNs of an instance's automated backups in other regions.
    pub(crate) fn replicated_backups(&self, id: &str) -> impl Iterator<Item = &str> {
        self.followers_of(id)
            .filter(|f| f.replica.is_none())
            .map(|f| f.arn.as_str())
    }

    /// The records of an instance's read replicas, including cascading ones.
    pub(crate) fn cascading_replicas<'f>(&'f self, id: &str) -> Vec<&'f StoredRecord<Instance>> {
        let mut found: Vec<&StoredRecord<Instance>> = Vec::new();
        let mut sources = vec![id];
        while let Some(source) = sources.pop() {
            let follows = |i: &&StoredRecord<Instance>| {
                i.record.source.as_deref() == Some(source) && found.iter().all(|f| f.id != i.id)
            };
            let next: Vec<_> = self.instances.iter().filter(follows).collect();
            sources.extend(next.iter().map(|instance| instance.id.as_str()));
            found.extend(next);
        }
        found
    }

    /// The chain of an instance's replication sources, nearest first.
    pub(crate) fn sources_of<'f>(&'f self, id: &str) -> Vec<&'f str> {
        let mut sources = Vec::new();
        let mut at = self.instances.get(id);
        while let Some(source) = at.and_then(|instance| instance.record.source.as_deref()) {
            sources.push(source);
            if sources.len() >= self.instances.iter().len() {
                break;
            }
            at = self.instances.get(source);
        }
        sources
    }

    /// Whether an identifier is in use, or promised to an instance that is being renamed. Members of clusters are
    /// instances, too.
    pub(crate) fn is_taken(&self, id: &str) -> bool {
        self.instances.iter().any(|instance| {
            let form = instance.record.cluster.as_ref();
            instance.id == id
                || instance.record.pending.new_id.as_deref() == Some(id)
                || form.is_some_and(|form| form.zone_of(id).is_some())
        }) || self
            .members()
            .any(|(_, member, record)| member == id || record.pending.new_id.as_deref() == Some(id))
    }

    /// The addresses reserved for pending port changes, by endpoint id.
    pub(crate) fn promised_addresses(&self) -> impl Iterator<Item = (String, EndpointAddress)> {
        let instances = self.instances.iter();
        let of_instances = instances.filter_map(|instance| {
            let at = instance.record.pending.endpoint?;
            Some((member_endpoint_id(&instance.id), at))
        });
        let clusters = self.clusters.iter();
        let of_clusters = clusters.flat_map(|cluster| {
            let pending = &cluster.record.pending;
            let others = pending.other_endpoints.iter();
            let others = others.map(|(id, at)| (id.clone(), *at));
            let writer = pending
                .endpoint
                .map(|at| (writer_endpoint_id(&cluster.id), at));
            writer.into_iter().chain(others)
        });
        of_instances.chain(of_clusters)
    }

    /// The identifiers of the Aurora clusters that are read replicas of an instance.
    pub(crate) fn clusters_following<'f>(
        &'f self,
        instance: &'f Instance,
    ) -> impl Iterator<Item = &'f str> {
        self.clusters
            .iter()
            .filter(|cluster| cluster.record.followed() == Some(&instance.resource_id))
            .map(|cluster| cluster.id.as_str())
    }

    /// Refuses a change of an instance that has Aurora read replicas, which could not follow it.
    pub(crate) fn require_no_cluster_follows(&self, stored: &StoredRecord<Instance>) -> Result<()> {
        self.clusters_following(&stored.record).next().map_or(Ok(()), |cluster| Err(RdsError::InvalidInstanceState(format!("DB cluster {cluster} is a read replica of DB instance {}: promote or delete it first.", stored.id))))
    }

    /// The identifier of an instance that is being restored from this snapshot, if any.
    pub(crate) fn restored_from(&self, snapshot: &str) -> Option<&str> {
        let reads = |instance: &&StoredRecord<Instance>| {
            let restore = instance.record.restore.as_ref();
            instance.record.desired != DesiredInstanceState::Deleted
                && restore.is_some_and(|restore| restore.snapshot == snapshot)
        };
        let reader = self.instances.iter().find(reads);
        reader.map(|instance| instance.id.as_str())
    }

    /// Every member of a cluster: the cluster, the DB instance identifier, the member.
    pub(crate) fn members(
        &self,
    ) -> impl Iterator<Item = (&StoredRecord<Cluster>, &str, &ClusterMember)> {
        self.clusters.iter().flat_map(|cluster| {
            let members = cluster.record.members.iter();
            members.map(move |(id, member)| (cluster, id.as_str(), member))
        })
    }

    /// The names of the DB parameter groups that are in use, or that a pending change will use.
    pub(crate) fn parameter_groups(&self) -> impl Iterator<Item = &str> {
        // Skip Multi-AZ DB clusters: they are stored as instances, but their group is a DB cluster parameter group.
        let instances = self.instances.iter().filter(|i| i.record.cluster.is_none());
        instances
            .flat_map(|instance| {
                let Instance {
                    settings,
                    pending,
                    upgrade,
                    ..
                } = &instance.record;
                let next = upgrade.as_ref().map(|upgrade| &upgrade.parameter_group);
                let groups = [
                    Some(&settings.parameter_group),
                    pending.parameter_group.as_ref(),
                    next,
                ];
                groups.into_iter().flatten().map(String::as_str)
            })
            .chain(
                self.members()
                    .map(|(_, _, member)| member.parameter_group.as_str()),
            )
            .chain(
                self.clusters
                    .iter()
                    .flat_map(|StoredRecord { record, .. }| {
                        let upgrades = record
                            .upgrades
                            .present
                            .iter()
                            .chain(&record.pending.upgrade);
                        upgrades.filter_map(|upgrade| upgrade.member_group.as_deref())
                    }),
            )
    }

    /// An instance or a cluster in a subnet group.
    pub(crate) fn user_of_subnet_group(&self, group: &str) -> Option<&str> {
        let instances = self.instances.iter();
        let mut of_instances = instances.filter(|i| {
            i.record.settings.subnet_group == group
                || i.record.pending.subnet_group.as_deref() == Some(group)
        });
        let clusters = self.clusters.iter();
        let mut of_clusters = clusters.filter(|c| c.record.settings.subnet_group == group);
        of_instances
            .next()
            .map(|instance| reported_name(&instance.id))
            .or_else(|| of_clusters.next().map(|cluster| cluster.id.as_str()))
    }

    pub(crate) fn user_of_option_group(&self, group: &str) -> Option<&str> {
        let is_in =
            |i: &&StoredRecord<Instance>| i.record.settings.option_group.as_deref() == Some(group);
        let user = self.instances.iter().find(is_in);
        user.map(|instance| instance.id.as_str())
    }

    /// The subnet group with this name; the default group when it is gone.
    pub(crate) fn subnet_group(&self, context: &RequestContext<'_>, name: &str) -> SubnetGroup {
        let stored = self.subnet_groups.iter().find(|group| group.id == name);
        stored.map_or_else(
            || subnet_group::default_group(context),
            |group| group.record.clone(),
        )
    }

    /// This snapshot of instances and clusters, updated with a cluster record that has just been written.
    pub(crate) fn with_cluster(mut self, id: &str, record: Cluster) -> RegionDatabaseRecords {
        Arc::make_mut(&mut self.clusters).overlay(id, record);
        self
    }

    /// This snapshot of instances and clusters, updated with an instance record that has just been written.
    pub(crate) fn with(mut self, id: &str, record: Instance) -> RegionDatabaseRecords {
        Arc::make_mut(&mut self.instances).overlay(id, record);
        self
    }
}

/// The id of the instance that a request means: by a name in any case, or by the ARN of an instance of this region.
pub(crate) fn id_of(context: &RequestContext<'_>, name: &str) -> String {
    let kind = if context.of_cluster {
        "cluster:"
    } else {
        "db:"
    };
    context.record_id(id_of_kind(context, kind, name))
}

/// Resolves a request's `name` to a lower-case identifier. `name` may also be the ARN of a resource in this region whose type is
/// `prefix`, as in `cluster:`.
pub(crate) fn id_of_kind(context: &RequestContext<'_>, prefix: &str, name: &str) -> String {
    let of_arn = name.parse::<Arn>().ok().and_then(|arn| {
        let here = arn.service == "rds" && arn.region == context.region.name;
        arn.resource
            .strip_prefix(prefix)
            .filter(|_| here)
            .map(str::to_owned)
    });
    of_arn
        .unwrap_or_else(|| name.to_owned())
        .to_ascii_lowercase()
}

/// A write conflict error, which makes the request's handler retry.
pub(crate) fn conflict<R: Record>(id: &str) -> RdsError {
    RdsError::Catalog(CatalogError::Conflict {
        key: key_of::<R>(id),
    })
}
