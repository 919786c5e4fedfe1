//! Cache subnet groups. A region here has one network, in which each subnet stands for one zone.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::query::QueryParseError;
use quorate_wire::subnet_group_layout::{OWN_VPC, SubnetGroupSubnets, one_in_each, spread};
use quorate_wire::tags::read_tags;
use quorate_wire::xml::XmlElement;

use crate::api::shared_cache_logic::CacheInventory;
use crate::api::{
    ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, invalid, validation,
};
use crate::model::SubnetGroup;

/// The group that caches are in when none is asked for. Not stored.
pub(crate) const DEFAULT_GROUP: &str = "default";

const SUBNETS_MAX: usize = 20;

/// `CreateCacheSubnetGroup`.
pub(crate) async fn create(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let name = validation::name(
        "CacheSubnetGroupName",
        params.required("CacheSubnetGroupName")?,
    )?;
    let description = params.required("CacheSubnetGroupDescription")?.to_owned();
    let SubnetGroupSubnets { subnets, vpc } = subnets(context)
        .await?
        .ok_or_else(|| QueryParseError::Missing(String::from("SubnetIds")))?;
    let group = SubnetGroup {
        description,
        subnets,
        vpc,
        tags: read_tags(params)?,
    };
    if name == DEFAULT_GROUP {
        return Err(ElastiCacheError::AlreadyExists(
            ErrorResourceKind::SubnetGroup,
            name,
        ));
    }
    context
        .insert(&name, &group, ErrorResourceKind::SubnetGroup)
        .await?;
    Ok(vec![to_element(context, &name, &group)])
}

/// `DescribeCacheSubnetGroups`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> Reply {
    let page = MarkerPageRequest::read(&context.params)?;
    let stored: Vec<StoredRecord<SubnetGroup>> = context.list().await?;
    let stored = stored.into_iter().map(|stored| (stored.id, stored.record));
    let mut groups: Vec<(String, SubnetGroup)> = stored.collect();
    groups.push((DEFAULT_GROUP.to_owned(), default_of(context)));
    if let Some(name) = context.params.text("CacheSubnetGroupName") {
        groups.retain(|(id, _)| id.eq_ignore_ascii_case(name));
        if groups.is_empty() {
            return Err(ElastiCacheError::NotFound(
                ErrorResourceKind::SubnetGroup,
                name.to_owned(),
            ));
        }
    }
    let page = page.cut(groups, |(id, _)| id.clone());
    Ok(page.into_result("CacheSubnetGroups", |(id, group)| {
        to_element(context, &id, &group)
    }))
}

/// `ModifyCacheSubnetGroup`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let name = params.required("CacheSubnetGroupName")?;
    let placed = subnets(context).await?;
    retry(|| async {
        let stored = stored(context, name).await?;
        let mut group = stored.record.clone();
        if let Some(placed) = &placed {
            group.subnets.clone_from(&placed.subnets);
            group.vpc.clone_from(&placed.vpc);
        }
        if let Some(description) = params.text("CacheSubnetGroupDescription") {
            description.clone_into(&mut group.description);
        }
        let txn = Txn::new().replace(&stored, &group);
        context.commit(txn).await?;
        Ok(vec![to_element(context, &stored.id, &group)])
    })
    .await
}

/// `DeleteCacheSubnetGroup`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> Reply {
    let name = context.params.required("CacheSubnetGroupName")?;
    retry(|| async {
        let stored = stored(context, name).await?;
        let caches = CacheInventory::read(context).await?;
        if let Some(user) = caches.find(|cache| cache.settings.subnet_group == stored.id) {
            return Err(ElastiCacheError::SubnetGroupInUse(format!(
                "Cache subnet group {} is currently in use by cache {}.",
                stored.id, user.id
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
) -> Result<(String, Option<StoredRecord<SubnetGroup>>)> {
    let id = name.to_ascii_lowercase();
    if id == DEFAULT_GROUP {
        return Ok((id, None));
    }
    let stored = stored(context, name).await?;
    Ok((id, Some(stored)))
}

fn default_of(context: &RequestContext<'_>) -> SubnetGroup {
    SubnetGroup {
        description: String::from("default"),
        subnets: one_in_each(&context.region.zones),
        vpc: None,
        tags: Vec::new(),
    }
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
    let id = name.to_ascii_lowercase();
    if id == DEFAULT_GROUP {
        return Err(ElastiCacheError::SubnetGroupInUse(String::from(
            "The default cache subnet group cannot be modified or deleted.",
        )));
    }
    context.find(ErrorResourceKind::SubnetGroup, name).await
}

/// The subnets of the request, with their zones.
async fn subnets(context: &RequestContext<'_>) -> Result<Option<SubnetGroupSubnets>> {
    let Some(given) = context.params.texts("SubnetIds", "SubnetIdentifier") else {
        return Ok(None);
    };
    if given.is_empty() || given.len() > SUBNETS_MAX {
        return invalid(format!(
            "A cache subnet group has 1 to {SUBNETS_MAX} subnets."
        ));
    }
    let known = match &context.region.subnets {
        Some(ec2) => ec2
            .describe(&context.region.name, &given)
            .await
            .map_err(ElastiCacheError::InvalidSubnet)?,
        None => Vec::new(),
    };
    let placed = spread(&given, &context.region.zones, &known);
    placed.map(Some).map_err(ElastiCacheError::InvalidSubnet)
}

fn to_element(context: &RequestContext<'_>, name: &str, group: &SubnetGroup) -> XmlElement {
    let types = || XmlElement::texts("SupportedNetworkTypes", "member", ["ipv4"]);
    XmlElement::new("CacheSubnetGroup")
        .field("CacheSubnetGroupName", name)
        .field("CacheSubnetGroupDescription", &group.description)
        .field("VpcId", group.vpc.as_deref().unwrap_or(OWN_VPC))
        .with(XmlElement::list("Subnets", &group.subnets, |(id, zone)| {
            XmlElement::new("Subnet")
                .field("SubnetIdentifier", id)
                .with(XmlElement::new("SubnetAvailabilityZone").field("Name", zone))
                .with(types())
        }))
        .field("ARN", context.arn("subnetgroup", name))
        .with(types())
}
