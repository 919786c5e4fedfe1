//! A proxy's target group, which has the settings of its pool.

use quorate_base::UnixMillis;
use quorate_control::retry;
use quorate_rds::proxies::{Proxy, ProxyTargetGroup};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::query::QueryParams;
use quorate_wire::xml::XmlElement;

use super::shared_parameters::{new_resource_id, number, strings};
use super::store;
use crate::{HandlerResult, RequestContext, Result, invalid};

const INIT_QUERY_BYTES_MAX: usize = 16 << 10;

pub(super) fn new() -> ProxyTargetGroup {
    ProxyTargetGroup {
        resource_id: new_resource_id("prx-tg"),
        database: None,
        max_connections_percent: 100,
        max_idle_percent: 50,
        borrow_timeout_s: 120,
        pinning_filters: Vec::new(),
        init_query: String::new(),
        tags: Vec::new(),
    }
}

/// `ModifyDBProxyTargetGroup`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    retry(|| async {
        let stored = store::find(context).await?;
        let mut proxy = Proxy {
            updated_at: UnixMillis::now(),
            ..stored.record.clone()
        };
        apply(&context.params, &mut proxy.group)?;
        store::write(context, Some(&stored), Some((&stored.id, &proxy))).await?;
        Ok(vec![element(
            context,
            "DBProxyTargetGroup",
            &stored.id,
            &proxy,
        )])
    })
    .await
}

/// `DescribeDBProxyTargetGroups`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?
        .cut(vec![store::find(context).await?], |it| it.id.clone());
    Ok(page.into_result("TargetGroups", |it| {
        element(context, "member", &it.id, &it.record)
    }))
}

fn apply(params: &QueryParams<'_>, group: &mut ProxyTargetGroup) -> Result<()> {
    if let Some(percent) = number(
        params,
        "ConnectionPoolConfig.MaxConnectionsPercent",
        1..=100,
    )? {
        (group.max_connections_percent, group.max_idle_percent) = (percent, percent / 2);
    }
    let idle = number(
        params,
        "ConnectionPoolConfig.MaxIdleConnectionsPercent",
        0..=group.max_connections_percent,
    )?;
    group.max_idle_percent = idle.unwrap_or(group.max_idle_percent);
    // Accept a `ConnectionBorrowTimeout` of up to an hour, as Terraform does. AWS documents a maximum of five minutes.
    group.borrow_timeout_s = number(
        params,
        "ConnectionPoolConfig.ConnectionBorrowTimeout",
        0..=3_600,
    )?
    .unwrap_or(group.borrow_timeout_s);
    if let Some(filters) = strings(params, "ConnectionPoolConfig.SessionPinningFilters") {
        if filters
            .iter()
            .any(|filter| filter != "EXCLUDE_VARIABLE_SETS")
        {
            return invalid("The only session pinning filter is EXCLUDE_VARIABLE_SETS.");
        }
        group.pinning_filters = filters;
    }
    if let Some(query) = params.raw("ConnectionPoolConfig.InitQuery") {
        if query.len() > INIT_QUERY_BYTES_MAX || query.contains('\0') {
            return invalid(format!(
                "InitQuery must have at most {INIT_QUERY_BYTES_MAX} bytes, and no NUL."
            ));
        }
        query.clone_into(&mut group.init_query);
    }
    Ok(())
}

fn element(
    context: &RequestContext<'_>,
    tag: &'static str,
    name: &str,
    proxy: &Proxy,
) -> XmlElement {
    let group = &proxy.group;
    let pool = XmlElement::new("ConnectionPoolConfig")
        .field("MaxConnectionsPercent", group.max_connections_percent)
        .field("MaxIdleConnectionsPercent", group.max_idle_percent)
        .field("ConnectionBorrowTimeout", group.borrow_timeout_s)
        .with(XmlElement::texts(
            "SessionPinningFilters",
            "member",
            &group.pinning_filters,
        ))
        .field_if(
            "InitQuery",
            Some(&group.init_query).filter(|it| !it.is_empty()),
        );
    XmlElement::new(tag)
        .field("DBProxyName", name)
        .field("TargetGroupName", Proxy::DEFAULT)
        .field(
            "TargetGroupArn",
            context.arn("target-group", &group.resource_id),
        )
        .field("IsDefault", true)
        .field("Status", "available")
        .with(pool)
        .field("CreatedDate", proxy.endpoints[Proxy::DEFAULT].created_at)
        .field("UpdatedDate", proxy.updated_at)
}
