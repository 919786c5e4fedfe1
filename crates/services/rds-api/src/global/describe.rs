//! `DescribeGlobalClusters`, and the shape of a global cluster.

use quorate_base::RegionName;
use quorate_control::Stored;
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::records::global_endpoint_id;
use quorate_rds::global::{Copies, GlobalCluster, Transition, member_of};
use quorate_wire::page::PageRequest;
use quorate_wire::tags::tag_list;
use quorate_wire::xml::Element;

use crate::filter::Filters;
use crate::{Context, RdsError, Reply, Result};

pub(super) const IDENTIFIER: &str = "GlobalClusterIdentifier";

pub(super) fn copies(context: &Context<'_>) -> Copies {
    Copies {
        catalog: context.catalog().clone(),
        links: context.region.links.clone(),
        owner: context.owner(),
    }
}

pub(super) async fn named(
    context: &Context<'_>,
    name: &str,
) -> Result<Option<Stored<GlobalCluster>>> {
    Ok(GlobalCluster::named(
        context.catalog().current_view().await?,
        &context.region.name,
        name,
    )?)
}

/// The global cluster of the request.
pub(super) async fn find(context: &Context<'_>) -> Result<Stored<GlobalCluster>> {
    let name = context.params.required(IDENTIFIER)?;
    named(context, name)
        .await?
        .ok_or_else(|| RdsError::GlobalClusterNotFound(name.to_owned()))
}

/// The region of the member with this ARN, or with this identifier in this region.
pub(super) fn region_of(
    context: &Context<'_>,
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

pub(crate) async fn describe(context: &Context<'_>) -> Reply {
    let page = PageRequest::read(&context.params)?;
    let filters = Filters::read(&context.params, &["db-cluster-id", "region"])?;
    let all = if context.params.text(IDENTIFIER).is_some() {
        vec![find(context).await?]
    } else {
        context.list().await?
    };
    let mut found = Vec::new();
    for Stored { id, record, .. } in all {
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
pub(super) async fn reply(context: &Context<'_>, id: &str, global: GlobalCluster) -> Reply {
    copies(context).spread(id).await?;
    Ok(vec![element(context, "GlobalCluster", id, global)?])
}

fn endpoint(
    context: &Context<'_>,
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
    context: &Context<'_>,
    tag: &'static str,
    id: &str,
    mut global: GlobalCluster,
) -> Result<Element> {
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
    let members = Element::list(
        "GlobalClusterMembers",
        &global.members,
        |(region, member)| {
            let is_writer = *region == global.home;
            let readers = global
                .members
                .keys()
                .filter(|other| is_writer && *other != region)
                .filter_map(arn);
            Element::new("GlobalClusterMember")
                .field_if("DBClusterArn", arn(region))
                .with(Element::texts("Readers", "member", readers))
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
            Transition::CatchingUp { to, .. } => ("pending", &global.home, to, false),
            Transition::Demoting { to, .. } => (global.status(), &global.home, to, false),
            Transition::Promoting { from, is_failover } => {
                (global.status(), from, &global.home, *is_failover)
            }
        };
        Element::new("FailoverState")
            .field("Status", status)
            .field_if("FromDbClusterArn", arn(from))
            .field_if("ToDbClusterArn", arn(to))
            .field("IsDataLossAllowed", is_failover)
    });
    let element = Element::new(tag)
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
    Ok(state.into_iter().fold(element, Element::with))
}
