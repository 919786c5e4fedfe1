//! Cache subnet groups. A region here has one network, in which each subnet stands for one zone.

use quorate_control::{Stored, Txn, retry};
use quorate_wire::page::PageRequest;
use quorate_wire::query::QueryError;
use quorate_wire::subnets::{OWN_VPC, Placed, one_in_each, spread};
use quorate_wire::tags::read_tags;
use quorate_wire::xml::Element;

use crate::api::cache::Caches;
use crate::api::{Context, ElastiCacheError, Kind, Reply, Result, check, invalid};
use crate::model::SubnetGroup;

/// The group that caches are in when none is asked for. Not stored.
pub(crate) const DEFAULT_GROUP: &str = "default";

const SUBNETS_MAX: usize = 20;

/// `CreateCacheSubnetGroup`.
pub(crate) async fn create(context: &Context<'_>) -> Reply {
    let params = &context.params;
    let name = check::name(
        "CacheSubnetGroupName",
        params.required("CacheSubnetGroupName")?,
    )?;
    let description = params.required("CacheSubnetGroupDescription")?.to_owned();
    let Placed { subnets, vpc } = subnets(context)
        .await?
        .ok_or_else(|| QueryError::Missing(String::from("SubnetIds")))?;
    let group = SubnetGroup {
        description,
        subnets,
        vpc,
        tags: read_tags(params)?,
    };
    if name == DEFAULT_GROUP {
        return Err(ElastiCacheError::AlreadyExists(Kind::SubnetGroup, name));
    }
    context.insert(&name, &group, Kind::SubnetGroup).await?;
    Ok(vec![to_element(context, &name, &group)])
}

/// `DescribeCacheSubnetGroups`.
pub(crate) async fn describe(context: &Context<'_>) -> Reply {
    let page = PageRequest::read(&context.params)?;
    let stored: Vec<Stored<SubnetGroup>> = context.list().await?;
    let stored = stored.into_iter().map(|stored| (stored.id, stored.record));
    let mut groups: Vec<(String, SubnetGroup)> = stored.collect();
    groups.push((DEFAULT_GROUP.to_owned(), default_of(context)));
    if let Some(name) = context.params.text("CacheSubnetGroupName") {
        groups.retain(|(id, _)| id.eq_ignore_ascii_case(name));
        if groups.is_empty() {
            return Err(ElastiCacheError::NotFound(
                Kind::SubnetGroup,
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
pub(crate) async fn modify(context: &Context<'_>) -> Reply {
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
pub(crate) async fn delete(context: &Context<'_>) -> Reply {
    let name = context.params.required("CacheSubnetGroupName")?;
    retry(|| async {
        let stored = stored(context, name).await?;
        let caches = Caches::read(context).await?;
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
    context: &Context<'_>,
    name: &str,
) -> Result<(String, Option<Stored<SubnetGroup>>)> {
    let id = name.to_ascii_lowercase();
    if id == DEFAULT_GROUP {
        return Ok((id, None));
    }
    let stored = stored(context, name).await?;
    Ok((id, Some(stored)))
}

fn default_of(context: &Context<'_>) -> SubnetGroup {
    SubnetGroup {
        description: String::from("default"),
        subnets: one_in_each(&context.region.zones),
        vpc: None,
        tags: Vec::new(),
    }
}

/// The VPC of a subnet group, which may have been deleted.
pub(crate) fn vpc_of(context: &Context<'_>, name: &str) -> String {
    let group = context.catalog().view().read::<SubnetGroup>(name);
    let group =
        group.inspect_err(|error| tracing::warn!(name, %error, "a subnet group cannot be read"));
    group
        .ok()
        .flatten()
        .and_then(|group| group.record.vpc)
        .unwrap_or_else(|| OWN_VPC.to_owned())
}

async fn stored(context: &Context<'_>, name: &str) -> Result<Stored<SubnetGroup>> {
    let id = name.to_ascii_lowercase();
    if id == DEFAULT_GROUP {
        return Err(ElastiCacheError::SubnetGroupInUse(String::from(
            "The default cache subnet group cannot be modified or deleted.",
        )));
    }
    context.find(Kind::SubnetGroup, name).await
}

/// The subnets of the request, with their zones.
async fn subnets(context: &Context<'_>) -> Result<Option<Placed>> {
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

fn to_element(context: &Context<'_>, name: &str, group: &SubnetGroup) -> Element {
    let types = || Element::texts("SupportedNetworkTypes", "member", ["ipv4"]);
    Element::new("CacheSubnetGroup")
        .field("CacheSubnetGroupName", name)
        .field("CacheSubnetGroupDescription", &group.description)
        .field("VpcId", group.vpc.as_deref().unwrap_or(OWN_VPC))
        .with(Element::list("Subnets", &group.subnets, |(id, zone)| {
            Element::new("Subnet")
                .field("SubnetIdentifier", id)
                .with(Element::new("SubnetAvailabilityZone").field("Name", zone))
                .with(types())
        }))
        .field("ARN", context.arn("subnetgroup", name))
        .with(types())
}
