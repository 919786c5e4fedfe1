//! Request parameters that several proxy actions share.

use std::ops::RangeInclusive;

use quorate_base::UnixMillis;
use quorate_rds::proxies::{ProxyEndpoint, ProxyEngineFamily, ProxyNetworkSettings};
use quorate_wire::query::QueryParams;
use quorate_wire::subnet_group_layout::OWN_VPC;

use crate::{RequestContext, Result, invalid, subnet_group};

pub(super) fn new_resource_id(prefix: &str) -> String {
    format!("{prefix}-0{:016x}", rand::random::<u64>())
}

pub(super) fn number(
    params: &QueryParams<'_>,
    name: &str,
    range: RangeInclusive<u32>,
) -> Result<Option<u32>> {
    match params.integer(name)?.map(u32::try_from) {
        None => Ok(None),
        Some(Ok(number)) if range.contains(&number) => Ok(Some(number)),
        Some(_) => invalid(format!(
            "{name} must be between {} and {}.",
            range.start(),
            range.end()
        )),
    }
}

/// Reads a request parameter that must be one of `values`; the first is the default.
pub(super) fn choice<'a>(
    params: &QueryParams<'a>,
    name: &str,
    values: &[&'a str],
) -> Result<&'a str> {
    match params.text_or(name, values[0]) {
        value if values.contains(&value) => Ok(value),
        _ => invalid(format!("{name} must be one of: {}.", values.join(", "))),
    }
}

pub(super) fn strings(params: &QueryParams<'_>, name: &str) -> Option<Vec<String>> {
    Some(
        params
            .texts(name, "member")?
            .into_iter()
            .map(str::to_owned)
            .collect(),
    )
}

/// A read/write endpoint in the request's subnets. It reserves an address.
pub(super) async fn new_endpoint(
    context: &RequestContext<'_>,
    family: ProxyEngineFamily,
) -> Result<ProxyEndpoint> {
    let subnets = context.params.list("VpcSubnetIds", "member");
    if subnets.len() < 2 {
        return invalid("VpcSubnetIds must have at least two subnets.");
    }
    let network = ProxyNetworkSettings {
        vpc: subnet_group::place(context, &subnets)
            .await?
            .vpc
            .unwrap_or_else(|| OWN_VPC.to_owned()),
        subnets: subnets.into_iter().map(str::to_owned).collect(),
        security_groups: strings(&context.params, "VpcSecurityGroupIds").unwrap_or_default(),
    };
    Ok(ProxyEndpoint {
        resource_id: new_resource_id("prx-endpoint"),
        created_at: UnixMillis::now(),
        at: context.reserve_port(family.port())?,
        is_read_only: false,
        network,
        tags: Vec::new(),
    })
}
