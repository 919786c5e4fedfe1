//! `DescribeGlobalClusters`, and the shape of a global cluster.

use quorate_base::RegionName;
use quorate_control::StoredRecord;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::record_changes::global_endpoint_id;
use quorate_rds::global::{
    GlobalCluster, GlobalPrimaryChange, GlobalRecordSynchronizer, member_of,
};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::tags::tag_list;
use quorate_wire::xml::XmlElement;

use crate::filter::DescribeFilters;
use crate::{HandlerResult, RdsError, RequestContext, Result};

pub(super) const IDENTIFIER: &str = "GlobalClusterIdentifier";

pub(super) fn copies(context: &RequestContext<'_>) -> GlobalRecordSynchronizer {
    GlobalRecordSynchronizer {
        catalog: context.catalog().clone(),
        links: context.region.links.clone(),
        owner: context.owner(),
    }
}

pub(super) async fn named(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<Option<StoredRecord<GlobalCluster>>> {
    Ok(GlobalCluster::named(
        context.catalog().current_view().await?,
        &context.region.name,
        name,
    )?)
}

/// The global cluster of the request.
pub(super) async fn find(context: &RequestContext<'_>) -> Result<StoredRecord<GlobalCluster>> {
    let name = context.params.required(IDENTIFIER)?;
    named(context, name)
        .await?
        .ok_or_else(|| RdsError::GlobalClusterNotFound(name.to_owned()))
}

/// The region of the member with this ARN, or with this identifier in this region.
pub(super) fn region_of(
    context: &RequestContext<'_>,
    global: &GlobalCluster,
    name: &str,
) -> Option<RegionName> {
    let arn = if name.starts_with("arn:") {
        name.to_owned()
    } else {
        context.arn("cluster", name)
    };
    global
        .members
        .keys()
        .find(|region| {
            global
                .member_arn(context.account, region)
                .is_some_and(|it| it.eq_ignore_ascii_case(&arn))
        })
        .cloned()
}

pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?;
    let filters = DescribeFilters::read(&context.params, &["db-cluster-id", "region"])?;
    let all = if context.params.text(IDENTIFIER).is_some() {
        vec![find(context).await?]
    } else {
        context.list().await?
    };
    let mut found = Vec::new();
    for StoredRecord { id, record, .. } in all {
        let passes = filters.pass(|filter, value| {
            if filter == "region" {
                record.members.keys().any(|it| it.as_str() == value)
            } else {
                region_of(context, &record, value).is_some()
            }
        });
        if passes && !record.is_deleted {
            found.push((
                format!("{}/{id}", record.name),
                element(context, "GlobalClusterMember", &id, record)?,
            ));
        }
    }
    found.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(page
        .cut(found, |(key, _)| key.clone())
        .into_result("GlobalClusters", |(_, element)| element))
}

/// Builds the response to a global cluster's change. It first sends the change to the other regions, which clients may call next.
pub(super) async fn reply(
    context: &RequestContext<'_>,
    id: &str,
    global: GlobalCluster,
) -> HandlerResult {
    copies(context).sync_with_regions(id).await?;
    Ok(vec![element(context, "GlobalCluster", id, global)?])
}

fn endpoint(
    context: &RequestContext<'_>,
    global: &GlobalCluster,
    local: Option<&Cluster>,
) -> Option<String> {
    let id = global_endpoint_id(&global.name);
    match local {
        Some(cluster) => Some(context.address(
            &id,
            cluster.global.as_ref()?.endpoint,
            cluster.endpoints.writer.port,
        )),
        // Report the endpoint's name even without members: CloudFormation stacks read it before they create the first cluster.
        None => context
            .region
            .ports
            .name(&context.region.name, &id)
            .filter(|_| global.members.is_empty()),
    }
}

fn element(
    context: &RequestContext<'_>,
    tag: &'static str,
    id: &str,
    mut global: GlobalCluster,
) -> Result<XmlElement> {
    // Prefer local state for this region's cluster: the primary's (home) region may be unreachable, and its record stale.
    let local = member_of(context.catalog().view(), id)?.map(|it| it.record);
    global
        .members
        .retain(|region, _| *region != context.region.name || local.is_some());
    if let Some((member, cluster)) = global
        .members
        .get_mut(&context.region.name)
        .zip(local.as_ref())
    {
        member.is_connected = cluster.is_connected_secondary();
    }
    let arn = |region| global.member_arn(context.account, region);
    let members = XmlElement::list(
        "GlobalClusterMembers",
        &global.members,
        |(region, member)| {
            let is_writer = *region == global.home;
            let readers = global
                .members
                .keys()
                .filter(|other| is_writer && *other != region)
                .filter_map(arn);
            XmlElement::new("GlobalClusterMember")
                .field_if("DBClusterArn", arn(region))
                .with(XmlElement::texts("Readers", "member", readers))
                .field("IsWriter", is_writer)
                .field_if(
                    "GlobalWriteForwardingStatus",
                    (!is_writer).then_some("disabled"),
                )
                .field(
                    "SynchronizationStatus",
                    if is_writer || member.is_connected {
                        "connected"
                    } else {
                        "pending-resync"
                    },
                )
        },
    );
    let state = global.transition.as_ref().map(|transition| {
        let (status, from, to, is_failover) = match transition {
            GlobalPrimaryChange::CatchingUp { to, .. } => ("pending", &global.home, to, false),
            GlobalPrimaryChange::Demoting { to, .. } => (global.status(), &global.home, to, false),
            GlobalPrimaryChange::Promoting { from, is_failover } => {
                (global.status(), from, &global.home, *is_failover)
            }
        };
        XmlElement::new("FailoverState")
            .field("Status", status)
            .field_if("FromDbClusterArn", arn(from))
            .field_if("ToDbClusterArn", arn(to))
            .field("IsDataLossAllowed", is_failover)
    });
    let element = XmlElement::new(tag)
        .field(IDENTIFIER, &global.name)
        .field("GlobalClusterResourceId", id)
        .field(
            "GlobalClusterArn",
            GlobalCluster::arn(context.account, &global.name),
        )
        .field("Status", global.status())
        .field("Engine", &global.engine)
        .field("EngineVersion", &global.engine_version)
        .field("EngineLifecycleSupport", &global.lifecycle_support)
        .field_if("DatabaseName", global.database_name.as_ref())
        .field("StorageEncrypted", global.storage_encrypted)
        .field("DeletionProtection", global.deletion_protection)
        .field_if("Endpoint", endpoint(context, &global, local.as_ref()))
        .with(members)
        .with(tag_list(&global.tags));
    Ok(state.into_iter().fold(element, XmlElement::with))
}
