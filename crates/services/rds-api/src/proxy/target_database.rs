//! The database behind a proxy, and its health.

use quorate_base::UnixMillis;
use quorate_control::{Endpoint, retry};
use quorate_rds::clusters::model::MemberIdentifierIndex;
use quorate_rds::clusters::record_changes::member_endpoint_id;
use quorate_rds::proxies::{
    GatewayProxyReport, Proxy, ProxyEngineFamily, ProxyTargetDatabase, ProxyTargetHealth,
};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::xml::XmlElement;

use super::store;
use crate::{HandlerResult, RdsError, RequestContext, Result, invalid, refused};

/// `RegisterDBProxyTargets`.
pub(crate) async fn register(context: &RequestContext<'_>) -> HandlerResult {
    retry(|| async {
        let stored = store::find(context).await?;
        let view = context.catalog().view();
        let (name, is_cluster) = named(context)?;
        let database = match ProxyTargetDatabase::named(view, &name, is_cluster)? {
            Some(database) => database,
            None if is_cluster => return Err(RdsError::ClusterNotFound(name)),
            None if view.read::<MemberIdentifierIndex>(&name)?.is_some() => {
                return invalid(format!(
                    "{name} is a member of a DB cluster. Register the cluster."
                ));
            }
            None => return Err(RdsError::InstanceNotFound(name)),
        };
        let mut proxy = stored.record.clone();
        if let Some(present) = proxy.database(view)? {
            return Err(RdsError::ProxyTargetAlreadyRegistered(present.name));
        }
        if ProxyEngineFamily::of_version(&database.engine_version) != proxy.family {
            return invalid(format!(
                "{name} is not of the proxy's engine family, {}.",
                proxy.family.as_str()
            ));
        }
        if database.is_read_replica {
            return Err(RdsError::InvalidInstanceState(format!(
                "{name} is a read replica. Register its source."
            )));
        }
        proxy.group.database = Some(database.resource_id);
        store::write(context, Some(&stored), Some((&stored.id, &proxy))).await?;
        Ok(vec![
            XmlElement::new("DBProxyTargets").with_all(targets(context, &proxy)?),
        ])
    })
    .await
}

/// `DeregisterDBProxyTargets`.
pub(crate) async fn deregister(context: &RequestContext<'_>) -> HandlerResult {
    retry(|| async {
        let (stored, (name, is_cluster)) = (store::find(context).await?, named(context)?);
        let mut proxy = stored.record.clone();
        if !proxy
            .database(context.catalog().view())?
            .is_some_and(|it| it.name == name && it.is_cluster == is_cluster)
        {
            return Err(RdsError::ProxyTargetNotFound(name));
        }
        proxy.group.database = None;
        store::write(context, Some(&stored), Some((&stored.id, &proxy))).await?;
        // Return a dummy child element: SDKs require the result element, which is omitted when it is empty. They ignore the child.
        Ok(vec![XmlElement::new("DBProxyTargets")])
    })
    .await
}

/// `DescribeDBProxyTargets`. It needs no pagination, because all members of a cluster fit into the smallest page.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    MarkerPageRequest::read(&context.params)?;
    Ok(vec![XmlElement::new("Targets").with_all(targets(
        context,
        &store::find(context).await?.record,
    )?)])
}

/// The identifier of the instance or cluster that the request names as a proxy target, and whether it is a cluster.
fn named(context: &RequestContext<'_>) -> Result<(String, bool)> {
    let [instances, clusters] = ["DBInstanceIdentifiers", "DBClusterIdentifiers"]
        .map(|name| context.params.list(name, "member"));
    match (&instances[..], &clusters[..]) {
        ([name], []) | ([], [name]) => Ok((name.to_ascii_lowercase(), instances.is_empty())),
        _ => refused("A DB proxy has one target: name one DB instance or one DB cluster."),
    }
}

fn targets(context: &RequestContext<'_>, proxy: &Proxy) -> Result<Vec<XmlElement>> {
    let view = context.catalog().view();
    let Some(database) = proxy.database(view)? else {
        return Ok(Vec::new());
    };
    let health = GatewayProxyReport::health_of(view, proxy, UnixMillis::now())?;
    let mut targets = Vec::new();
    if database.is_cluster {
        let port = view
            .read::<Endpoint>(&database.writer_endpoint())?
            .map(|it| it.record.at.port);
        targets.push(
            XmlElement::new("member")
                .field("Type", "TRACKED_CLUSTER")
                .field("RdsResourceId", &database.name)
                .field_if("Port", port),
        );
    }
    for member in &database.members {
        let Some(endpoint) = view.read::<Endpoint>(&member_endpoint_id(&member.name))? else {
            continue;
        };
        let is_up = member.is_paused || !endpoint.record.targets.is_empty();
        targets.push(
            XmlElement::new("member")
                .field("Type", "RDS_INSTANCE")
                .field("RdsResourceId", &member.name)
                .field("TargetArn", context.arn("db", &member.name))
                .field("Endpoint", context.host(&endpoint.id, endpoint.record.at))
                .field("Port", endpoint.record.at.port)
                .field_if(
                    "TrackedClusterId",
                    database.is_cluster.then_some(&database.name),
                )
                .field(
                    "Role",
                    if member.is_writer {
                        "READ_WRITE"
                    } else {
                        "READ_ONLY"
                    },
                )
                .with(health_element(is_up, health.as_ref())),
        );
    }
    Ok(targets)
}

fn health_element(is_up: bool, health: Option<&ProxyTargetHealth>) -> XmlElement {
    let element = XmlElement::new("TargetHealth");
    match health {
        _ if !is_up => element
            .field("State", "UNAVAILABLE")
            .field("Reason", "UNREACHABLE")
            .field(
                "Description",
                "The DB instance does not accept connections.",
            ),
        None => element.field("State", "REGISTERING"),
        Some(ProxyTargetHealth {
            reason,
            description,
            ..
        }) => element
            .field(
                "State",
                if reason.is_some() {
                    "UNAVAILABLE"
                } else {
                    "AVAILABLE"
                },
            )
            .field_if("Reason", reason.as_ref())
            .field_if("Description", description.as_ref()),
    }
}
