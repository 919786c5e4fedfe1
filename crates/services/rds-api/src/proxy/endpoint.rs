//! A DB proxy's additional endpoints. Their names are unique in a region.

use quorate_control::{StoredRecord, retry};
use quorate_rds::proxies::{Proxy, ProxyEndpoint};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use super::shared_parameters::{choice, new_endpoint, strings};
use super::store;
use crate::{HandlerResult, RdsError, RequestContext, Result, identifier, invalid};

const NAME: &str = "DBProxyEndpointName";
const ENDPOINTS_MAX: usize = 20;

/// `CreateDBProxyEndpoint`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let name = identifier::new_id(&context.params, NAME)?;
    let is_read_only =
        choice(&context.params, "TargetRole", &["READ_WRITE", "READ_ONLY"])? == "READ_ONLY";
    retry(|| async {
        let stored = store::find(context).await?;
        check_name_is_free(context, &name).await?;
        let mut proxy = stored.record.clone();
        if proxy.endpoints.len() > ENDPOINTS_MAX {
            return Err(RdsError::ProxyEndpointQuotaExceeded(ENDPOINTS_MAX));
        }
        let endpoint = ProxyEndpoint {
            is_read_only,
            tags: context.tags()?,
            ..new_endpoint(context, proxy.family).await?
        };
        proxy.endpoints.insert(name.clone(), endpoint);
        store::write(context, Some(&stored), Some((&stored.id, &proxy))).await?;
        Ok(vec![
            element(context, "DBProxyEndpoint", &stored.id, &proxy, &name)
                .field("Status", "available"),
        ])
    })
    .await
}

/// `ModifyDBProxyEndpoint`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    retry(|| async {
        let (stored, old_name) = find(context).await?;
        let name = identifier::other_id(&context.params, "NewDBProxyEndpointName")?
            .unwrap_or_else(|| old_name.clone());
        if name != old_name {
            check_name_is_free(context, &name).await?;
        }
        let mut proxy = stored.record.clone();
        let mut endpoint = proxy
            .endpoints
            .remove(&old_name)
            .expect("it was found by this name");
        if let Some(groups) = strings(&context.params, "VpcSecurityGroupIds") {
            endpoint.network.security_groups = groups;
        }
        proxy.endpoints.insert(name.clone(), endpoint);
        store::write(context, Some(&stored), Some((&stored.id, &proxy))).await?;
        Ok(vec![
            element(context, "DBProxyEndpoint", &stored.id, &proxy, &name)
                .field("Status", "available"),
        ])
    })
    .await
}

/// `DeleteDBProxyEndpoint`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    retry(|| async {
        let (stored, name) = find(context).await?;
        let mut proxy = stored.record.clone();
        proxy.endpoints.remove(&name);
        store::write(context, Some(&stored), Some((&stored.id, &proxy))).await?;
        Ok(vec![
            element(
                context,
                "DBProxyEndpoint",
                &stored.id,
                &stored.record,
                &name,
            )
            .field("Status", "deleting"),
        ])
    })
    .await
}

/// `DescribeDBProxyEndpoints`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let proxies = store::select(context).await?;
    let requested = context.params.text(NAME);
    let all = proxies
        .iter()
        .flat_map(|proxy| proxy.record.endpoints.keys().map(move |name| (proxy, name)));
    let found = Vec::from_iter(all.filter(|(_, name)| {
        requested.is_none_or(|requested| requested.eq_ignore_ascii_case(name))
    }));
    if let Some(name) = requested.filter(|_| found.is_empty()) {
        return Err(RdsError::ProxyEndpointNotFound(name.to_owned()));
    }
    let page = MarkerPageRequest::read(&context.params)?
        .cut(found, |(proxy, name)| format!("{}/{name}", proxy.id));
    Ok(page.into_result("DBProxyEndpoints", |(proxy, name)| {
        element(context, "member", &proxy.id, &proxy.record, name).field("Status", "available")
    }))
}

async fn owner(context: &RequestContext<'_>, name: &str) -> Result<Option<StoredRecord<Proxy>>> {
    if name == Proxy::DEFAULT {
        return invalid("The default endpoint is created, changed and deleted with its DB proxy.");
    }
    Ok(context
        .list::<Proxy>()
        .await?
        .into_iter()
        .find(|it| it.record.endpoints.contains_key(name)))
}

async fn find(context: &RequestContext<'_>) -> Result<(StoredRecord<Proxy>, String)> {
    let name = context.params.required(NAME)?.to_ascii_lowercase();
    match owner(context, &name).await? {
        Some(stored) => Ok((stored, name)),
        None => Err(RdsError::ProxyEndpointNotFound(name)),
    }
}

async fn check_name_is_free(context: &RequestContext<'_>, name: &str) -> Result<()> {
    owner(context, name).await?.map_or(Ok(()), |_| {
        Err(RdsError::ProxyEndpointAlreadyExists(name.to_owned()))
    })
}

/// The response fields that a proxy shares with its default endpoint.
pub(super) fn common_members(
    context: &RequestContext<'_>,
    element: XmlElement,
    proxy_name: &str,
    proxy: &Proxy,
    name: &str,
) -> XmlElement {
    let ProxyEndpoint {
        network,
        at,
        created_at,
        ..
    } = &proxy.endpoints[name];
    element
        .field("DBProxyName", proxy_name)
        .field("VpcId", &network.vpc)
        .with(XmlElement::texts(
            "VpcSecurityGroupIds",
            "member",
            &network.security_groups,
        ))
        .with(XmlElement::texts(
            "VpcSubnetIds",
            "member",
            &network.subnets,
        ))
        .field(
            "Endpoint",
            context.address(
                &Proxy::endpoint_id(proxy_name, name),
                *at,
                proxy.family.port(),
            ),
        )
        .field("CreatedDate", created_at)
        .field("EndpointNetworkType", "IPV4")
}

fn element(
    context: &RequestContext<'_>,
    tag: &'static str,
    proxy_name: &str,
    proxy: &Proxy,
    name: &str,
) -> XmlElement {
    let endpoint = &proxy.endpoints[name];
    common_members(context, XmlElement::new(tag), proxy_name, proxy, name)
        .field(NAME, name)
        .field(
            "DBProxyEndpointArn",
            context.arn("db-proxy-endpoint", &endpoint.resource_id),
        )
        .field(
            "TargetRole",
            if endpoint.is_read_only {
                "READ_ONLY"
            } else {
                "READ_WRITE"
            },
        )
        .field("IsDefault", name == Proxy::DEFAULT)
}
