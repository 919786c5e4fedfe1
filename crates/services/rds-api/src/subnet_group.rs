//! DB subnet groups. A region here has one network, in which each subnet stands for one zone.

use std::collections::BTreeSet;

use quorate_control::{StoredRecord, Txn, retry};
use quorate_rds::model::SubnetGroup;
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::subnet_group_layout::{OWN_VPC, SubnetGroupSubnets, one_in_each, spread};
use quorate_wire::xml::XmlElement;

use crate::filter::DescribeFilters;
use crate::instance::RegionDatabaseRecords;
use crate::{HandlerResult, RdsError, RequestContext, Result, identifier, invalid};

/// The group that instances are in when none is asked for. Not stored.
pub(crate) const DEFAULT_GROUP: &str = "default";

const NAME: &str = "DBSubnetGroupName";
const SUBNETS_MAX: usize = 20;
const ZONES_MIN: usize = 2;

/// `CreateDBSubnetGroup`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = identifier::subnet_group_name(params.required(NAME)?)?;
    if name == DEFAULT_GROUP {
        return invalid("The parameter DBSubnetGroupName must not be default.");
    }
    let description = params.required("DBSubnetGroupDescription")?.to_owned();
    let SubnetGroupSubnets { subnets, vpc } = subnets(context).await?;
    let group = SubnetGroup {
        description,
        subnets,
        vpc,
        tags: context.tags()?,
    };
    context
        .insert(&name, &group, RdsError::SubnetGroupAlreadyExists)
        .await?;
    Ok(vec![to_element(context, &name, &group)])
}

/// `DescribeDBSubnetGroups`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?;
    DescribeFilters::read(&context.params, &[])?;
    let mut groups: Vec<(String, SubnetGroup)> = context
        .list::<SubnetGroup>()
        .await?
        .into_iter()
        .map(|stored| (stored.id, stored.record))
        .collect();
    groups.push((DEFAULT_GROUP.to_owned(), default_group(context)));
    if let Some(name) = context.params.text(NAME) {
        groups.retain(|(id, _)| id.eq_ignore_ascii_case(name));
        if groups.is_empty() {
            return Err(RdsError::SubnetGroupNotFound(name.to_owned()));
        }
    }
    let page = page.cut(groups, |(id, _)| id.clone());
    Ok(page.into_result("DBSubnetGroups", |(id, group)| {
        to_element(context, &id, &group)
    }))
}

/// `ModifyDBSubnetGroup`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required(NAME)?.to_ascii_lowercase();
    let description = context.params.text("DBSubnetGroupDescription");
    let placed = subnets(context).await?;
    retry(|| async {
        let stored = stored(context, &name).await?;
        let mut group = stored.record.clone();
        group.subnets.clone_from(&placed.subnets);
        group.vpc.clone_from(&placed.vpc);
        if let Some(description) = description {
            description.clone_into(&mut group.description);
        }
        context.commit(Txn::new().replace(&stored, &group)).await?;
        Ok(vec![to_element(context, &name, &group)])
    })
    .await
}

/// `DeleteDBSubnetGroup`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required(NAME)?.to_ascii_lowercase();
    retry(|| async {
        let stored = stored(context, &name).await?;
        let fleet = RegionDatabaseRecords::read(context).await?;
        if let Some(user) = fleet.user_of_subnet_group(&name) {
            return Err(RdsError::InvalidSubnetGroupState(format!(
                "Cannot delete the subnet group '{name}' because at least one database instance: {user} is still using it."
            )));
        }
        context.commit(Txn::new().remove(&stored)).await?;
        Ok(())
    })
    .await?;
    Ok(Vec::new())
}

/// Looks up a subnet group. The default group has no stored record.
pub(crate) async fn find(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<(String, SubnetGroup, Option<StoredRecord<SubnetGroup>>)> {
    let id = name.to_ascii_lowercase();
    if id == DEFAULT_GROUP {
        return Ok((id, default_group(context), None));
    }
    let stored = context
        .read::<SubnetGroup>(&id)
        .await?
        .ok_or_else(|| RdsError::SubnetGroupNotFound(name.to_owned()))?;
    Ok((id, stored.record.clone(), Some(stored)))
}

/// The default subnet group, with one subnet in each zone.
pub(crate) fn default_group(context: &RequestContext<'_>) -> SubnetGroup {
    SubnetGroup {
        description: String::from("default"),
        subnets: one_in_each(&context.region.zones),
        vpc: None,
        tags: Vec::new(),
    }
}

/// The `DBSubnetGroup` element.
pub(crate) fn to_element(
    context: &RequestContext<'_>,
    name: &str,
    group: &SubnetGroup,
) -> XmlElement {
    XmlElement::new("DBSubnetGroup")
        .field("DBSubnetGroupName", name)
        .field("DBSubnetGroupDescription", &group.description)
        .field("VpcId", group.vpc.as_deref().unwrap_or(OWN_VPC))
        .field("SubnetGroupStatus", "Complete")
        .with(XmlElement::list("Subnets", &group.subnets, |(id, zone)| {
            XmlElement::new("Subnet")
                .field("SubnetIdentifier", id)
                .with(XmlElement::new("SubnetAvailabilityZone").field("Name", zone))
                .with(XmlElement::new("SubnetOutpost"))
                .field("SubnetStatus", "Active")
        }))
        .field("DBSubnetGroupArn", context.arn("subgrp", name))
        .with(XmlElement::texts(
            "SupportedNetworkTypes",
            "member",
            ["IPV4"],
        ))
}

/// The VPC of a subnet group, which may have been deleted.
pub(crate) fn vpc_of(context: &RequestContext<'_>, name: &str) -> String {
    let group = context.catalog().view().read::<SubnetGroup>(name);
    let group =
        group.inspect_err(|error| tracing::warn!(name, %error, "a subnet group cannot be read"));
    group
        .ok()
        .flatten()
        .and_then(|group| group.record.vpc)
        .unwrap_or_else(|| OWN_VPC.to_owned())
}

async fn stored(context: &RequestContext<'_>, name: &str) -> Result<StoredRecord<SubnetGroup>> {
    if name == DEFAULT_GROUP {
        return Err(RdsError::InvalidSubnetGroupState(String::from(
            "The default DB subnet group cannot be modified or deleted.",
        )));
    }
    context
        .read(name)
        .await?
        .ok_or_else(|| RdsError::SubnetGroupNotFound(name.to_owned()))
}

/// Reads and validates a DB subnet group request's `SubnetIds`, and finds their zones and VPC.
async fn subnets(context: &RequestContext<'_>) -> Result<SubnetGroupSubnets> {
    let given = context
        .params
        .texts("SubnetIds", "SubnetIdentifier")
        .filter(|ids| !ids.is_empty())
        .ok_or_else(|| quorate_wire::query::QueryParseError::Missing(String::from("SubnetIds")))?;
    if given.len() > SUBNETS_MAX {
        return invalid(format!(
            "A DB subnet group has at most {SUBNETS_MAX} subnets."
        ));
    }
    let placed = place(context, &given).await?;
    let covered: BTreeSet<&str> = placed
        .subnets
        .iter()
        .map(|(_, zone)| zone.as_str())
        .collect();
    if covered.len() < ZONES_MIN {
        let covered: Vec<&str> = covered.into_iter().collect();
        return Err(RdsError::SubnetGroupCoversTooFewZones(covered.join(", ")));
    }
    Ok(placed)
}

/// Assigns a zone to each of these subnets, and finds their VPC. A forwarded EC2 endpoint is asked about them, if there is one.
pub(crate) async fn place(
    context: &RequestContext<'_>,
    subnets: &[&str],
) -> Result<SubnetGroupSubnets> {
    let known = match &context.region.subnets {
        Some(ec2) => ec2
            .describe(&context.region.name, subnets)
            .await
            .map_err(RdsError::InvalidSubnet)?,
        None => Vec::new(),
    };
    spread(subnets, &context.region.zones, &known).map_err(RdsError::InvalidSubnet)
}
