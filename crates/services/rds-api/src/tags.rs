//! Tags of every kind of resource.

use quorate_base::Arn;
use quorate_control::{Record, StoredRecord, Txn, retry};
use quorate_rds::blue_green::BlueGreenDeployment;
use quorate_rds::clusters::model::{Cluster, ClusterParameterGroup, ClusterSnapshot};
use quorate_rds::clusters::record_changes;
use quorate_rds::global::GlobalCluster;
use quorate_rds::model::{
    EventSubscription, Instance, OptionGroup, ParameterGroup, Snapshot, SubnetGroup, Tag,
    id_of_cluster,
};
use quorate_rds::proxies::Proxy;
use quorate_wire::tags::{check_tag_count, put_tags, read_tag_keys, tag_list};

use crate::clusters::multi_az;
use crate::instance::RegionDatabaseRecords;
use crate::{HandlerResult, RdsError, RequestContext, Result, invalid};

type Tags = Vec<Tag>;

/// `AddTagsToResource`.
pub(crate) async fn add(context: &RequestContext<'_>) -> HandlerResult {
    let added = context.tags()?;
    read_or_edit(context, Some(&|tags| put_tags(tags, &added))).await?;
    Ok(Vec::new())
}

/// `RemoveTagsFromResource`.
pub(crate) async fn remove(context: &RequestContext<'_>) -> HandlerResult {
    let keys = read_tag_keys(&context.params)?;
    let edit = |tags: &mut Tags| tags.retain(|tag| !keys.contains(&tag.key.as_str()));
    read_or_edit(context, Some(&edit)).await?;
    Ok(Vec::new())
}

/// `ListTagsForResource`.
pub(crate) async fn list(context: &RequestContext<'_>) -> HandlerResult {
    Ok(vec![tag_list(&read_or_edit(context, None).await?)])
}

/// The tags of a resource; none if it does not exist.
pub(crate) async fn of_resource(
    context: &RequestContext<'_>,
    kind: &str,
    id: &str,
) -> Result<Tags> {
    match (ResourceTagAccessor {
        context,
        edit: None,
    })
    .resource("", kind, id)
    .await
    {
        Err(error) if error.wire().0.is_client_error() => Ok(Vec::new()),
        found => found,
    }
}

/// A function that edits an RDS resource's tags; none for a request that only reads them.
pub(crate) type ResourceTagEditFn<'e> = Option<&'e (dyn Fn(&mut Tags) + Sync)>;

/// Applies `edit`, if any, to the tags of the resource that the request names, and returns them.
async fn read_or_edit(context: &RequestContext<'_>, edit: ResourceTagEditFn<'_>) -> Result<Tags> {
    let name = context.params.required("ResourceName")?;
    if let Some(global) = name.strip_prefix(&GlobalCluster::arn(context.account, "")) {
        return super::global::edit_tags(context, global, edit).await;
    }
    let is_ours = |arn: &Arn| {
        arn.service == "rds" && arn.region == context.region.name && arn.account == *context.account
    };
    let arn = name.parse::<Arn>().ok().filter(is_ours);
    let resource = arn.as_ref().and_then(|arn| arn.resource.split_once(':'));
    let (kind, id) = resource.unwrap_or_default();
    let visit = ResourceTagAccessor { context, edit };
    let id = id.to_ascii_lowercase();
    retry(|| visit.resource(name, kind, &id)).await
}

struct ResourceTagAccessor<'v> {
    context: &'v RequestContext<'v>,
    edit: ResourceTagEditFn<'v>,
}

impl ResourceTagAccessor<'_> {
    async fn resource(&self, arn: &str, kind: &str, id: &str) -> Result<Tags> {
        use RdsError as E;
        // A Multi-AZ DB cluster and its snapshots are stored as instance and instance snapshot records, under this derived id.
        let of_multi_az = &id_of_cluster(id);
        let is_default =
            id == "default" || id.starts_with("default.") || id.starts_with("default:");
        #[rustfmt::skip]
        let (tags, not_found): (_, fn(String) -> E) = match kind {
            "pg" | "cluster-pg" | "subgrp" | "og" if is_default && self.edit.is_none() => return Ok(Vec::new()),
            "db" => (self.instance(id).await?, E::InstanceNotFound),
            "cluster" => {
                let of_aurora = self.in_cluster(|name, it| (name == id).then_some(&mut it.tags)).await?;
                (of_aurora.or(self.record::<Instance>(of_multi_az, |it| &mut it.tags).await?), E::ClusterNotFound)
            }
            "cluster-snapshot" => {
                let of_aurora = self.record::<ClusterSnapshot>(id, |it| &mut it.tags).await?;
                (of_aurora.or(self.record::<Snapshot>(of_multi_az, |it| &mut it.tags).await?), E::ClusterSnapshotNotFound)
            }
            "cluster-endpoint" => (self.in_cluster(|_, it| Some(&mut it.endpoints.custom.get_mut(id)?.tags)).await?, E::ClusterEndpointNotFound),
            "snapshot" => (self.record::<Snapshot>(id, |it| &mut it.tags).await?, E::SnapshotNotFound),
            "og" => (self.record::<OptionGroup>(id, |it| &mut it.tags).await?, E::OptionGroupNotFound),
            "pg" => (self.record::<ParameterGroup>(id, |it| &mut it.tags).await?, E::ParameterGroupNotFound),
            "cluster-pg" => (self.record::<ClusterParameterGroup>(id, |it| &mut it.0.tags).await?, E::ClusterGroupNotFound),
            "subgrp" => (self.record::<SubnetGroup>(id, |it| &mut it.tags).await?, E::SubnetGroupNotFound),
            "db-proxy" => (self.in_proxy(kind, id).await?, E::ProxyNotFound),
            "db-proxy-endpoint" => (self.in_proxy(kind, id).await?, E::ProxyEndpointNotFound),
            "target-group" => (self.in_proxy(kind, id).await?, E::ProxyTargetGroupNotFound),
            "deployment" => (self.record::<BlueGreenDeployment>(id, |it| &mut it.tags).await?, E::DeploymentNotFound),
            "es" => (self.record::<EventSubscription>(id, |it| &mut it.tags).await?, E::SubscriptionNotFound),
            _ => return invalid(format!("Invalid resource name: {arn}")),
        };
        tags.ok_or_else(|| not_found(id.to_owned()))
    }

    async fn instance(&self, id: &str) -> Result<Option<Tags>> {
        let of_member = self.in_cluster(|_, it| Some(&mut it.members.get_mut(id)?.tags));
        if let Some(tags) = of_member.await? {
            return Ok(Some(tags));
        }
        // The DB instances of a Multi-AZ DB cluster have the cluster's tags.
        let fleet = RegionDatabaseRecords::read(self.context).await?;
        let id = multi_az::member(&fleet, id).map_or(id, |cluster| &cluster.id);
        self.record::<Instance>(id, |it| &mut it.tags).await
    }

    /// Reads or edits the tags of one record; none if it does not exist.
    async fn record<R: Record>(
        &self,
        id: &str,
        field: fn(&mut R) -> &mut Tags,
    ) -> Result<Option<Tags>> {
        let Some(stored) = self.context.read::<R>(id).await? else {
            return Ok(None);
        };
        let mut record = stored.record.clone();
        if let Some(edit) = self.edit {
            edit(field(&mut record));
            check_tag_count(field(&mut record))?;
            let txn = Txn::new().replace(&stored, &record);
            self.context.commit(txn).await?;
        }
        Ok(Some(field(&mut record).clone()))
    }

    async fn in_proxy(&self, kind: &str, id: &str) -> Result<Option<Tags>> {
        self.within(
            |_, proxy: &mut Proxy| proxy.tags_of(kind, id),
            |stored, record| Txn::new().replace(stored, record),
        )
        .await
    }

    /// Reads or edits tags stored in an Aurora cluster's record, which `field` locates; none if no cluster has them.
    async fn in_cluster(
        &self,
        field: impl for<'c> Fn(&str, &'c mut Cluster) -> Option<&'c mut Tags>,
    ) -> Result<Option<Tags>> {
        self.within(field, record_changes::change).await
    }

    /// Reads or edits the tags of a resource that has no catalog id to look it up by. `field` is tried on every record of type `R`,
    /// and returns the tags if that record has them.
    async fn within<R: Record>(
        &self,
        field: impl for<'r> Fn(&str, &'r mut R) -> Option<&'r mut Tags>,
        change: fn(&StoredRecord<R>, &R) -> Txn,
    ) -> Result<Option<Tags>> {
        for stored in self.context.list::<R>().await? {
            let mut record = stored.record.clone();
            let Some(tags) = field(&stored.id, &mut record) else {
                continue;
            };
            let Some(edit) = self.edit else {
                return Ok(Some(tags.clone()));
            };
            edit(tags);
            check_tag_count(tags)?;
            let tags = tags.clone();
            self.context.commit(change(&stored, &record)).await?;
            return Ok(Some(tags));
        }
        Ok(None)
    }
}
