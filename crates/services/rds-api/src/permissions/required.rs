//! Derives the permissions that a request needs from its action's rule.

use quorate_base::Arn;
use quorate_rds::global::GlobalCluster;
use quorate_rds::model::{CrossRegionInstanceSource, Instance};
use quorate_rds::proxies::Proxy;
use quorate_wire::call_permissions::{
    CallerAllowRequirement, OwnerDataToFetch, RequiredContextLevel, RequiredPermission, pass_role,
};
use quorate_wire::model::OperationEnum;
use quorate_wire::query_resource_rules::{mentions, with_request_tags};

use super::condition_keys::{RdsConditionKeys, with_request_keys};
use super::resource_attributes::{
    AutomatedBackupIamAttributes, IamResourceAttributes, kind_and_id, with_tags,
};
use super::rules::{self, ArnResourceKind, ResourceParameterUsage};
use crate::model::{Op, member as m};
use crate::{RequestContext, Result, invalid, tags};

const RESOURCES_MAX: usize = 16;

/// Collects the IAM permissions that one RDS request needs.
pub(super) struct PermissionCollector<'a> {
    pub(super) context: &'a RequestContext<'a>,
    pub(super) action: Op,
    pub(super) depth: RequiredContextLevel,
    /// The permissions for RDS's own actions, and for the IAM roles that are passed to it.
    pub(super) own: Vec<RequiredPermission>,
    /// The IAM permissions for the calls that RDS makes to other services on the caller's behalf, for this request.
    pub(super) steps: Vec<RequiredPermission>,
    /// The IAM condition keys of the first DB instance, cluster or snapshot that the request names and that exists.
    facts: Option<RdsConditionKeys>,
}

pub(crate) async fn needs(
    context: &RequestContext<'_>,
    depth: RequiredContextLevel,
) -> Result<Vec<RequiredPermission>> {
    let name = context.request.action;
    let params = &context.params;
    let Some(action) = Op::parse(name) else {
        return Ok(Vec::new());
    };
    let mut foreign = rules::OF_INSTANCES
        .iter()
        .filter(|member| name.contains("Cluster") && !action.signature().has(member));
    if let Some(member) = foreign.find(|member| params.raw(member).is_some()) {
        return invalid(format!("{member} is not a parameter of {name}."));
    }
    let mut rule = [rules::resources(action), rules::settings(action)].concat();
    if rule.is_empty() {
        return Ok(vec![RequiredPermission::new(format!("rds:{name}"), "*")]);
    }
    if action == Op::DeleteDBInstanceAutomatedBackup && params.text(m::DbiResourceId).is_none() {
        rule = vec![(
            m::DBInstanceAutomatedBackupsArn,
            ResourceParameterUsage::Backups,
        )];
    }
    let mentioned = mentions(rule, params, RESOURCES_MAX)?;
    if depth == RequiredContextLevel::Keys
        || name.contains("DBProx")
        || mentioned.iter().any(|(used, _)| {
            matches!(
                used,
                ResourceParameterUsage::Source(_) | ResourceParameterUsage::Backups
            )
        })
    {
        // Make a quorum read, only to bring the local catalog view up to date. Otherwise the request's handler could find a
        // resource that this permission check has missed.
        context.read::<Instance>("").await?;
    }
    let mut gathered = PermissionCollector {
        context,
        action,
        depth,
        own: Vec::new(),
        steps: Vec::new(),
        facts: None,
    };
    for (used, name) in mentioned {
        gathered.add_mentioned(used, name).await?;
    }
    gathered.add_deny_only().await?;
    gathered.add_proxy_parts().await?;
    gathered.add_sides().await?;
    gathered.add_green_side()?;
    gathered.add_rotation().await?;
    gathered.add_keys_and_secret()?;
    gathered.finish()
}

pub(super) fn on(action: Op, arn: &Arn) -> RequiredPermission {
    RequiredPermission::new(format!("rds:{}", action.name()), arn.to_string())
}

impl PermissionCollector<'_> {
    /// Adds the permissions for one resource that a request parameter names.
    async fn add_mentioned(&mut self, used: ResourceParameterUsage, name: &str) -> Result<()> {
        let (context, action) = (self.context, self.action);
        match used {
            ResourceParameterUsage::Global => self.add_global(name).await?,
            ResourceParameterUsage::GlobalMember => self.add_member(name).await?,
            ResourceParameterUsage::Plain(_)
                if action.signature().has(m::ResourceName)
                    && name.starts_with(&GlobalCluster::arn(context.account, "")) =>
            {
                self.add_global(name).await?
            }
            ResourceParameterUsage::Plain(kind) => {
                self.add(action, kind, name, OwnerDataToFetch::Resource)
                    .await?
            }
            ResourceParameterUsage::Source(kind) => {
                self.add(action, kind, name, OwnerDataToFetch::Data).await?
            }
            ResourceParameterUsage::Creates(kind, other) => {
                self.add(other, kind, name, OwnerDataToFetch::Resource)
                    .await?
            }
            ResourceParameterUsage::Further(kind) => self.add_further(kind, name).await?,
            ResourceParameterUsage::Backups => self.add_backups(name)?,
            ResourceParameterUsage::Role(demand) => {
                self.own.push(pass_role(name, "rds").demanding(demand))
            }
        }
        Ok(())
    }

    pub(super) fn here(&self, resource: String) -> Arn {
        Arn {
            service: "rds".into(),
            region: self.context.region.name.clone(),
            account: self.context.account.clone(),
            resource,
        }
    }

    /// Sets whether the permissions from this index on need an Allow.
    pub(super) fn demand_from(&mut self, first: usize, demand: CallerAllowRequirement) {
        for need in &mut self.own[first..] {
            need.demand = demand;
        }
    }

    /// The canonical ARN of a resource, however the request spells it.
    pub(super) fn locate(&self, mut kind: ArnResourceKind, name: &str) -> Result<Arn> {
        let id = name.to_ascii_lowercase();
        if let Ok(arn) = id.parse::<Arn>() {
            return Ok(Arn {
                region: arn.region,
                ..self.here(arn.resource)
            });
        }
        // The ARNs of DB proxies and their parts have generated ids instead of names. For one that does not exist yet, the id is
        // `*`, as at AWS.
        let proxies = self.context.catalog().view().table::<Proxy>()?;
        let id = match kind {
            ArnResourceKind::Proxy => proxies.get(&id).map(|it| &it.record.resource_id),
            ArnResourceKind::TargetGroup => proxies.get(&id).map(|it| &it.record.group.resource_id),
            ArnResourceKind::ProxyEndpoint => proxies
                .iter()
                .find_map(|it| it.record.endpoints.get(&id))
                .filter(|_| id != Proxy::DEFAULT)
                .map(|it| &it.resource_id),
            ArnResourceKind::Deployment if self.action == Op::CreateBlueGreenDeployment => None,
            _ => Some(&id),
        };
        let id = id.map_or("*", String::as_str);
        let find = |kind| IamResourceAttributes::find(self.context.catalog().view(), kind, id);
        // A cluster can also begin with an instance's snapshot.
        if (self.action, kind)
            == (
                Op::RestoreDBClusterFromSnapshot,
                ArnResourceKind::ClusterSnapshot,
            )
            && find(kind)?.is_none()
            && find(ArnResourceKind::Snapshot)?.is_some()
        {
            kind = ArnResourceKind::Snapshot;
        }
        Ok(self.here(format!("{}:{id}", kind.word())))
    }

    pub(super) async fn add(
        &mut self,
        action: Op,
        kind: ArnResourceKind,
        name: &str,
        lookup: OwnerDataToFetch,
    ) -> Result<()> {
        let arn = self.locate(kind, name)?;
        let view = self.context.catalog().view();
        let need = on(action, &arn);
        if arn.region != self.context.region.name {
            self.own.push(match lookup {
                OwnerDataToFetch::Data => need.in_resource_region().via("rds").looked_up(lookup),
                // Use this region's cached copy of the source instance's tags. Stopping cross-region replication must be
                // authorizable even if the source's region is lost.
                OwnerDataToFetch::Resource => {
                    let followed = view.find(|it: &CrossRegionInstanceSource| {
                        it.region == arn.region
                            && kind_and_id(&arn) == Some((ArnResourceKind::Db, &it.name))
                    })?;
                    followed.iter().fold(need, |need, it| {
                        with_tags(need, ArnResourceKind::Db, &it.record.source.tags)
                    })
                }
            });
            return Ok(());
        }
        let (kind, id) = kind_and_id(&arn).unwrap_or((kind, ""));
        let tags = match IamResourceAttributes::find(view, kind, id)? {
            Some(resource) => {
                if lookup == OwnerDataToFetch::Data {
                    self.steps.extend(resource.key_needs(view)?);
                }
                // The target instance has its cluster's keys, and a class too.
                if self.action == Op::FailoverDBCluster && kind == ArnResourceKind::Db {
                    self.facts = None;
                }
                self.facts.get_or_insert(resource.facts);
                resource.tags
            }
            None if self.depth == RequiredContextLevel::Keys => {
                tags::of_resource(self.context, kind.word(), id).await?
            }
            None => Vec::new(),
        };
        self.own.push(with_tags(need, kind, &tags));
        Ok(())
    }

    async fn add_further(&mut self, kind: ArnResourceKind, name: &str) -> Result<()> {
        let first = self.own.len();
        self.add(self.action, kind, name, OwnerDataToFetch::Resource)
            .await?;
        self.demand_from(first, CallerAllowRequirement::AllowIfStrict);
        Ok(())
    }

    /// Adds the IAM permissions that the request needs on automated backups. The ARN that the request names needs an Allow. A Deny
    /// on the backups' own ARN, or on their source database's, also refuses the request.
    fn add_backups(&mut self, name: &str) -> Result<()> {
        let view = self.context.catalog().view();
        let Some(backups) = AutomatedBackupIamAttributes::find(view, name)? else {
            let arn = self.locate(ArnResourceKind::AutoBackup, name)?;
            self.own.push(on(self.action, &arn));
            return Ok(());
        };
        let (kind, id) = backups.source;
        let mut source = self.here(format!("{}:{id}", kind.word()));
        source.region = backups.region.unwrap_or(source.region);
        let mut arns = [source, self.here(backups.own)];
        if backups.is_retained || name.starts_with("arn:") {
            arns.reverse();
        }
        let [named, other] =
            arns.map(|arn| with_tags(on(self.action, &arn), kind, &backups.resource.tags));
        self.own.push(named);
        if kind == ArnResourceKind::Db || backups.is_retained || name.starts_with("arn:") {
            // AWS authorizes a deletion on the backups' own ARN alone.
            let deletes = self.action == Op::DeleteDBInstanceAutomatedBackup
                && other.resource.contains(":auto-backup:");
            let demand = if deletes {
                CallerAllowRequirement::Sufficient
            } else {
                CallerAllowRequirement::NoDeny
            };
            self.own.push(other.demanding(demand));
        }
        if matches!(
            self.action,
            Op::RestoreDBInstanceToPointInTime | Op::RestoreDBClusterToPointInTime
        ) {
            self.steps.extend(backups.resource.key_needs(view)?);
        }
        self.facts.get_or_insert(backups.resource.facts);
        Ok(())
    }

    /// Adds Deny-only checks for request parameters that needed no permission in earlier releases. No Allow is required, but a Deny
    /// on their resources applies.
    async fn add_deny_only(&mut self) -> Result<()> {
        let params = &self.context.params;
        let (first, mut demand) = (self.own.len(), CallerAllowRequirement::NoDeny);
        if self.action == Op::DescribeDBInstanceAutomatedBackups {
            for name in [m::DbiResourceId, m::DBInstanceAutomatedBackupsArn]
                .into_iter()
                .filter_map(|member| params.text(member))
            {
                self.add_backups(name)?;
            }
            // The request names no instance, but it shows only this one's backups.
            if params.text(m::DBInstanceIdentifier).is_none() {
                demand = CallerAllowRequirement::Sufficient;
            }
        } else if self.action == Op::DescribeDBClusterEndpoints
            && let Some(name) = params.text(m::DBClusterEndpointIdentifier)
        {
            self.add(
                self.action,
                ArnResourceKind::Endpoint,
                name,
                OwnerDataToFetch::Resource,
            )
            .await?;
        } else if self.action == Op::CopyDBSnapshot
            && let Some(name) = params.text(m::OptionGroupName)
        {
            self.add(
                self.action,
                ArnResourceKind::Options,
                name,
                OwnerDataToFetch::Resource,
            )
            .await?;
        }
        self.demand_from(first, demand);
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<RequiredPermission>> {
        let params = &self.context.params;
        if !rules::settings(self.action).is_empty() {
            self.facts = Some(RdsConditionKeys::requested(self.context, self.facts)?);
        }
        let keyed = |need: RequiredPermission| match &self.facts {
            Some(facts) if need.lookup.is_none() => facts.add_to(need),
            _ => need,
        };
        let resource = self
            .own
            .first()
            .and_then(|it| it.resource.parse::<Arn>().ok());
        let prefix = resource
            .as_ref()
            .and_then(kind_and_id)
            .and_then(|(kind, _)| kind.tag_prefix());
        let own = self
            .own
            .into_iter()
            .map(|need| with_request_keys(keyed(need), self.action, self.context));
        let own = with_request_tags(
            own.collect::<Result<_>>()?,
            "rds",
            prefix,
            self.action.signature(),
            params,
        )?;
        Ok([own, self.steps].concat())
    }
}
