//! `CreateDBClusterEndpoint`, `ModifyDBClusterEndpoint`, `DeleteDBClusterEndpoint`.

use std::collections::BTreeSet;

use quorate_base::UnixMillis;
use quorate_control::{Endpoint, StoredRecord, Txn, retry};
use quorate_rds::clusters::model::{
    Cluster, CustomEndpoint, CustomEndpointKind, CustomEndpointMembers,
};
use quorate_rds::clusters::record_changes::{self, custom_endpoint_id};
use quorate_wire::query::QueryParams;

use crate::clusters::cluster;
use crate::clusters::cluster::lifecycle::require_available;
use crate::clusters::endpoint::xml;
use crate::{
    HandlerResult, RdsError, RequestContext, Result, endpoint_allocation, identifier, invalid,
    refused,
};

/// AWS's quota of custom endpoints per cluster.
const PER_CLUSTER_MAX: usize = 5;
const ID: &str = "DBClusterEndpointIdentifier";

/// `CreateDBClusterEndpoint`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = identifier::new_id(params, ID)?;
    let cluster_name = params.required("DBClusterIdentifier")?;
    let first = cluster::find(context, cluster_name).await?;
    let endpoint = CustomEndpoint {
        resource_id: quorate_rds::model::resource_id("cluster-endpoint"),
        created_at: UnixMillis::now(),
        kind: kind(params.required("EndpointType")?)?,
        members: members(params)?.unwrap_or_else(everybody),
        at: context.reserve_port(first.record.settings.port_asked)?,
        tags: context.tags()?,
    };
    let cluster = retry(|| async {
        let stored = cluster::find(context, cluster_name).await?;
        require_available(&stored)?;
        let record = &stored.record;
        if context
            .read::<Endpoint>(&custom_endpoint_id(&name))
            .await?
            .is_some()
        {
            return Err(RdsError::ClusterEndpointAlreadyExists(name.clone()));
        }
        check_members(record, &endpoint.members)?;
        if record.endpoints.custom.len() >= PER_CLUSTER_MAX {
            return Err(RdsError::ClusterEndpointQuotaExceeded(format!(
                "DB cluster {} already has the maximum of {PER_CLUSTER_MAX} custom endpoints.",
                stored.id
            )));
        }
        let mut record = record.clone();
        record
            .endpoints
            .custom
            .insert(name.clone(), endpoint.clone());
        let txn = Txn::new().require_absent::<Endpoint>(&custom_endpoint_id(&name));
        let txn = record_changes::change_in(txn, &stored, &record);
        let txn = endpoint_allocation::claim_of_cluster(context, txn, &stored.id, &record).await?;
        context.commit(txn).await?;
        Ok(stored)
    })
    .await?;
    Ok(xml::custom(context, &cluster, &name, &endpoint, "creating"))
}

/// `ModifyDBClusterEndpoint`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let kind = params.text("EndpointType").map(kind).transpose()?;
    let members = members(params)?;
    change(context, "modifying", |record, name| {
        if let Some(members) = &members {
            check_members(record, members)?;
        }
        if let Some(endpoint) = record.endpoints.custom.get_mut(name) {
            endpoint.kind = kind.unwrap_or(endpoint.kind);
            if let Some(members) = &members {
                endpoint.members.clone_from(members);
            }
        }
        Ok(())
    })
    .await
}

/// `DeleteDBClusterEndpoint`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    change(context, "deleting", |record, name| {
        record.endpoints.custom.remove(name);
        Ok(())
    })
    .await
}

/// Applies `edit` to the cluster of the request's custom endpoint, commits it, and describes the endpoint. A deleted endpoint is
/// described as it was.
async fn change(
    context: &RequestContext<'_>,
    status: &str,
    edit: impl Fn(&mut Cluster, &str) -> Result<()> + Sync,
) -> HandlerResult {
    let name = context.params.required(ID)?.to_ascii_lowercase();
    retry(|| async {
        let (stored, before) = find(context, &name).await?;
        let mut record = stored.record.clone();
        edit(&mut record, &name)?;
        let after = record.endpoints.custom.get(&name).unwrap_or(&before);
        let view = xml::custom(context, &stored, &name, after, status);
        let txn = record_changes::change(&stored, &record);
        context.commit(txn).await?;
        Ok(view)
    })
    .await
}

/// A custom endpoint with its cluster.
async fn find(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<(StoredRecord<Cluster>, CustomEndpoint)> {
    let clusters: Vec<StoredRecord<Cluster>> = context.list().await?;
    let mut found = clusters.into_iter().filter_map(|stored| {
        let endpoint = stored.record.endpoints.custom.get(name)?.clone();
        Some((stored, endpoint))
    });
    found
        .next()
        .ok_or_else(|| RdsError::ClusterEndpointNotFound(name.to_owned()))
}

fn kind(text: &str) -> Result<CustomEndpointKind> {
    match text.to_ascii_uppercase().as_str() {
        "READER" => Ok(CustomEndpointKind::Reader),
        "ANY" => Ok(CustomEndpointKind::Any),
        _ => invalid(format!(
            "Invalid value '{text}' for EndpointType. Must be one of: READER, ANY"
        )),
    }
}

fn everybody() -> CustomEndpointMembers {
    CustomEndpointMembers::AllBut(BTreeSet::new())
}

/// Reads a custom endpoint's `StaticMembers` or `ExcludedMembers` from the request; none if it has neither.
fn members(params: &QueryParams<'_>) -> Result<Option<CustomEndpointMembers>> {
    let names = |list: &str| -> Option<BTreeSet<String>> {
        let names = params.texts(list, "member")?.into_iter();
        let names: BTreeSet<String> = names.map(str::to_ascii_lowercase).collect();
        Some(names).filter(|names| !names.is_empty())
    };
    match (names("StaticMembers"), names("ExcludedMembers")) {
        (Some(_), Some(_)) => {
            refused("StaticMembers and ExcludedMembers cannot both be specified.")
        }
        (Some(names), None) => Ok(Some(CustomEndpointMembers::Static(names))),
        (None, Some(names)) => Ok(Some(CustomEndpointMembers::AllBut(names))),
        (None, None) => Ok(None),
    }
}

fn check_members(cluster: &Cluster, members: &CustomEndpointMembers) -> Result<()> {
    let unknown = members
        .names()
        .iter()
        .find(|name| !cluster.members.contains_key(*name));
    match unknown {
        Some(name) => Err(RdsError::InstanceNotFound(name.clone())),
        None => Ok(()),
    }
}
