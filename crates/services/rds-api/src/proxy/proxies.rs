//! Create, describe, modify and delete DB proxies.

use quorate_base::{Arn, UnixMillis};
use quorate_control::retry;
use quorate_rds::proxies::{Proxy, ProxyAuth, ProxyEngineFamily};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::query::QueryParams;
use quorate_wire::xml::XmlElement;

use super::shared_parameters::{choice, new_endpoint, new_resource_id, number, strings};
use super::{endpoint, store, target_group};
use crate::{HandlerResult, RdsError, RequestContext, Result, identifier, invalid};

/// The most DB proxies in a region. Each has a thread in every gateway. AWS's default quota is 20.
const PROXIES_MAX: usize = 200;
pub(crate) const SECRETS_MAX: usize = 200;

/// `CreateDBProxy`.
pub(crate) async fn create(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = identifier::new_id(params, "DBProxyName")?;
    let requested = params.required("EngineFamily")?;
    let Some(family) = [ProxyEngineFamily::Mysql, ProxyEngineFamily::Postgresql]
        .into_iter()
        .find(|it| it.as_str() == requested)
    else {
        return invalid("EngineFamily must be MYSQL or POSTGRESQL.");
    };
    let mut proxy = Proxy {
        resource_id: new_resource_id("prx"),
        family,
        auth: Vec::new(),
        role_arn: params.required("RoleArn")?.to_owned(),
        requires_tls: false,
        idle_client_timeout_s: 1_800,
        debug_logging: false,
        updated_at: UnixMillis::now(),
        tags: context.tags()?,
        group: target_group::new(),
        endpoints: Default::default(),
    };
    apply(context, &mut proxy)?;
    retry(|| async {
        check_name_is_free(context, &name).await?;
        if context.list::<Proxy>().await?.len() >= PROXIES_MAX {
            return Err(RdsError::ProxyQuotaExceeded(PROXIES_MAX));
        }
        let endpoints = [(
            Proxy::DEFAULT.to_owned(),
            new_endpoint(context, family).await?,
        )]
        .into();
        let proxy = Proxy {
            endpoints,
            ..proxy.clone()
        };
        store::write(context, None, Some((&name, &proxy))).await?;
        Ok(vec![element(
            context,
            "DBProxy",
            &name,
            &proxy,
            "available",
        )])
    })
    .await
}

/// `ModifyDBProxy`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> HandlerResult {
    retry(|| async {
        let stored = store::find(context).await?;
        let name = identifier::other_id(&context.params, "NewDBProxyName")?
            .unwrap_or_else(|| stored.id.clone());
        if name != stored.id {
            check_name_is_free(context, &name).await?;
        }
        let mut proxy = stored.record.clone();
        apply(context, &mut proxy)?;
        if let Some((groups, endpoint)) =
            strings(&context.params, "SecurityGroups").zip(proxy.endpoints.get_mut(Proxy::DEFAULT))
        {
            endpoint.network.security_groups = groups;
        }
        store::write(context, Some(&stored), Some((&name, &proxy))).await?;
        Ok(vec![element(
            context,
            "DBProxy",
            &name,
            &proxy,
            "available",
        )])
    })
    .await
}

/// `DeleteDBProxy`.
pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    retry(|| async {
        let stored = store::find(context).await?;
        store::write(context, Some(&stored), None).await?;
        Ok(vec![element(
            context,
            "DBProxy",
            &stored.id,
            &stored.record,
            "deleting",
        )])
    })
    .await
}

/// `DescribeDBProxies`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> HandlerResult {
    let page = MarkerPageRequest::read(&context.params)?
        .cut(store::select(context).await?, |it| it.id.clone());
    Ok(page.into_result("DBProxies", |it| {
        element(context, "member", &it.id, &it.record, "available")
    }))
}

async fn check_name_is_free(context: &RequestContext<'_>, name: &str) -> Result<()> {
    context
        .read::<Proxy>(name)
        .await?
        .map_or(Ok(()), |taken| Err(RdsError::ProxyAlreadyExists(taken.id)))
}

fn apply(context: &RequestContext<'_>, proxy: &mut Proxy) -> Result<()> {
    let params = &context.params;
    let entries = params.structures("Auth", "member");
    if !entries.is_empty() {
        proxy.auth = entries
            .iter()
            .map(|entry| auth(context, entry, proxy.family))
            .collect::<Result<_>>()?;
    }
    if !(1..=SECRETS_MAX).contains(&proxy.auth.len()) {
        return invalid(format!(
            "Auth must have between 1 and {SECRETS_MAX} secrets."
        ));
    }
    proxy.role_arn = params.text("RoleArn").unwrap_or(&proxy.role_arn).to_owned();
    if !proxy.role_arn.starts_with("arn:") || !proxy.role_arn.contains(":role/") {
        return invalid("RoleArn must be the ARN of an IAM role.");
    }
    proxy.requires_tls = params.boolean("RequireTLS")?.unwrap_or(proxy.requires_tls);
    proxy.debug_logging = params
        .boolean("DebugLogging")?
        .unwrap_or(proxy.debug_logging);
    proxy.idle_client_timeout_s =
        number(params, "IdleClientTimeout", 1..=28_800)?.unwrap_or(proxy.idle_client_timeout_s);
    proxy.updated_at = UnixMillis::now();
    Ok(())
}

fn auth(
    context: &RequestContext<'_>,
    entry: &QueryParams<'_>,
    family: ProxyEngineFamily,
) -> Result<ProxyAuth> {
    choice(entry, "AuthScheme", &["SECRETS"])?;
    let secret_arn = entry.required("SecretArn")?.to_owned();
    if !secret_arn
        .parse::<Arn>()
        .is_ok_and(|arn| arn.service == "secretsmanager" && arn.region == context.region.name)
    {
        return invalid("SecretArn must be the ARN of a secret in this region.");
    }
    let password_types = match family {
        ProxyEngineFamily::Mysql => ["MYSQL_CACHING_SHA2_PASSWORD", "MYSQL_NATIVE_PASSWORD"],
        ProxyEngineFamily::Postgresql => ["POSTGRES_SCRAM_SHA_256", "POSTGRES_MD5"],
    };
    Ok(ProxyAuth {
        secret_arn,
        requires_iam: choice(entry, "IAMAuth", &["DISABLED", "REQUIRED"])? == "REQUIRED",
        client_password_type: choice(entry, "ClientPasswordAuthType", &password_types)?.to_owned(),
        description: entry.text("Description").map(str::to_owned),
        user_name: entry.text("UserName").map(str::to_owned),
    })
}

fn element(
    context: &RequestContext<'_>,
    tag: &'static str,
    name: &str,
    proxy: &Proxy,
    status: &str,
) -> XmlElement {
    endpoint::common_members(context, XmlElement::new(tag), name, proxy, Proxy::DEFAULT)
        .field("DBProxyArn", context.arn("db-proxy", &proxy.resource_id))
        .field("Status", status)
        .field("EngineFamily", proxy.family.as_str())
        .field("DefaultAuthScheme", "NONE")
        .with(XmlElement::list("Auth", &proxy.auth, |auth| {
            XmlElement::new("member")
                .field_if("Description", auth.description.as_ref())
                .field_if("UserName", auth.user_name.as_ref())
                .field("AuthScheme", "SECRETS")
                .field("SecretArn", &auth.secret_arn)
                .field(
                    "IAMAuth",
                    if auth.requires_iam {
                        "REQUIRED"
                    } else {
                        "DISABLED"
                    },
                )
                .field("ClientPasswordAuthType", &auth.client_password_type)
        }))
        .field("RoleArn", &proxy.role_arn)
        .field("RequireTLS", proxy.requires_tls)
        .field("IdleClientTimeout", proxy.idle_client_timeout_s)
        .field("DebugLogging", proxy.debug_logging)
        .field("UpdatedDate", proxy.updated_at)
        .field("TargetConnectionNetworkType", "IPV4")
}
