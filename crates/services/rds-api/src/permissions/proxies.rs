//! The permissions on a proxy's secrets, target group and target.

use quorate_rds::proxies::Proxy;
use quorate_wire::call_permissions::{
    CallerAllowRequirement, OwnerDataToFetch, PermissionViaServiceRole, RequiredPermission,
    ServiceRole,
};
use quorate_wire::model::OperationEnum;

use super::required::PermissionCollector;
use super::rules::ArnResourceKind;
use crate::model::{Op, member as m};
use crate::proxy::proxies::SECRETS_MAX;
use crate::{RequestContext, Result};

/// The role with which the proxy will read its secrets.
fn proxy_role(context: &RequestContext<'_>) -> Result<Option<ServiceRole>> {
    let params = &context.params;
    let name = params
        .text(m::DBProxyName)
        .unwrap_or_default()
        .to_ascii_lowercase();
    let present = context
        .catalog()
        .view()
        .read::<Proxy>(&name)?
        .map(|it| it.record);
    let id = present.as_ref().map_or("prx-", |proxy| &proxy.resource_id);
    let role = params
        .text(m::RoleArn)
        .or(present.as_ref().map(|proxy| &*proxy.role_arn));
    Ok(role.map(|role| ServiceRole {
        role: role.to_owned(),
        service: "rds".into(),
        source: format!(
            "arn:aws:rds:{}:{}:db-proxy:{id}",
            context.region.name, context.account
        ),
    }))
}

impl PermissionCollector<'_> {
    /// A proxy logs in with its secrets, so the caller must be allowed to read them. A Deny on the proxy or its target also
    /// applies to its target group.
    pub(super) async fn add_proxy_parts(&mut self) -> Result<()> {
        let params = &self.context.params;
        let first = self.own.len();
        if self.action.signature().has(m::Auth) {
            let entries = params
                .structures(m::Auth, "member")
                .into_iter()
                .take(SECRETS_MAX);
            let secrets = entries.filter_map(|entry| entry.text("SecretArn"));
            let role = proxy_role(self.context)?.map(PermissionViaServiceRole::IfAllowed);
            self.steps.extend(secrets.map(|arn| {
                RequiredPermission::new("secretsmanager:GetSecretValue", arn)
                    .looked_up(OwnerDataToFetch::Data)
                    .delegated(role.clone())
            }));
        } else if self.action.signature().has(m::TargetGroupName) {
            let target = |member| params.list(member, "member").first().copied();
            for (kind, name) in [
                (ArnResourceKind::Proxy, params.text(m::DBProxyName)),
                (ArnResourceKind::Db, target(m::DBInstanceIdentifiers)),
                (ArnResourceKind::Cluster, target(m::DBClusterIdentifiers)),
            ] {
                if let Some(name) = name {
                    self.add(self.action, kind, name, OwnerDataToFetch::Resource)
                        .await?;
                }
            }
        }
        let demand = match self.action {
            Op::DescribeDBProxyTargetGroups => CallerAllowRequirement::Sufficient,
            _ => CallerAllowRequirement::NoDeny,
        };
        self.demand_from(first, demand);
        Ok(())
    }
}
