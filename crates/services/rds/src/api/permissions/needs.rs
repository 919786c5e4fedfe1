//! Derives the permissions that a request needs from its action's rule.

use quorate_base::Arn;
use quorate_kms::Via;
use quorate_wire::access::{Delegation, Demand, Lookup, Need, ServiceRole, keys};
use quorate_wire::access::{Depth, pass_role, with_tagging};
use quorate_wire::frame::TagMap;
use quorate_wire::model::Operations;
use quorate_wire::query_rules::{mentions, with_request_tags};

use super::facts::Facts;
use super::resource::{Backups, Resource, VIA, kind_and_id, with_tags};
use super::rules::{self, Kind, Use};
use crate::api::model::{Op, member as m};
use crate::api::proxy::proxies::SECRETS_MAX;
use crate::api::{Context, Result, invalid, tags};
use crate::blue_green::{Pair, Side};
use crate::clusters::model::Cluster;
use crate::global::GlobalCluster;
use crate::model::{Following, Instance};
use crate::proxies::Proxy;

const RESOURCES_MAX: usize = 16;

/// Collects the IAM permissions that one RDS request needs.
struct Gathered<'a> {
    context: &'a Context<'a>,
    action: Op,
    depth: Depth,
    /// The permissions for RDS's own actions, and for the IAM roles that are passed to it.
    own: Vec<Need>,
    /// The IAM permissions for the calls that RDS makes to other services on the caller's behalf, for this request.
    steps: Vec<Need>,
    /// The IAM condition keys of the first DB instance, cluster or snapshot that the request names and that exists.
    facts: Option<Facts>,
}

pub(crate) async fn needs(context: &Context<'_>, depth: Depth) -> Result<Vec<Need>> {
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
        return Ok(vec![Need::new(format!("rds:{name}"), "*")]);
    }
    if action == Op::DeleteDBInstanceAutomatedBackup && params.text(m::DbiResourceId).is_none() {
        rule = vec![(m::DBInstanceAutomatedBackupsArn, Use::Backups)];
    }
    let mentioned = mentions(rule, params, RESOURCES_MAX)?;
    if depth == Depth::Keys
        || name.contains("DBProx")
        || mentioned
            .iter()
            .any(|(used, _)| matches!(used, Use::Source(_) | Use::Backups))
    {
        // Make a quorum read, only to bring the local catalog view up to date. Otherwise the request's handler could find a
        // resource that this permission check has missed.
        context.read::<Instance>("").await?;
    }
    let mut gathered = Gathered {
        context,
        action,
        depth,
        own: Vec::new(),
        steps: Vec::new(),
        facts: None,
    };
    for (used, name) in mentioned {
        match used {
            Use::Global => gathered.add_global(name).await?,
            Use::GlobalMember => gathered.add_member(name).await?,
            Use::Plain(_)
                if action.signature().has(m::ResourceName)
                    && name.starts_with(&GlobalCluster::arn(context.account, "")) =>
            {
                gathered.add_global(name).await?
            }
            Use::Plain(kind) => gathered.add(action, kind, name, Lookup::Resource).await?,
            Use::Source(kind) => gathered.add(action, kind, name, Lookup::Data).await?,
            Use::Creates(kind, other) => gathered.add(other, kind, name, Lookup::Resource).await?,
            Use::Backups => gathered.add_backups(name)?,
            Use::Role => gathered.own.push(pass_role(name, "rds")),
        }
    }
    gathered.add_deny_only().await?;
    gathered.add_proxy_parts().await?;
    gathered.add_sides().await?;
    gathered.add_green_side()?;
    gathered.add_rotation().await?;
    gathered.add_keys_and_secret()?;
    gathered.finish()
}

fn on(action: Op, arn: &Arn) -> Need {
    Need::new(format!("rds:{}", action.name()), arn.to_string())
}

/// The role with which the proxy will read its secrets.
fn proxy_role(context: &Context<'_>) -> Result<Option<ServiceRole>> {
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

impl Gathered<'_> {
    fn here(&self, resource: String) -> Arn {
        Arn {
            service: "rds".into(),
            region: self.context.region.name.clone(),
            account: self.context.account.clone(),
            resource,
        }
    }

    /// The canonical ARN of a resource, however the request spells it.
    fn locate(&self, mut kind: Kind, name: &str) -> Result<Arn> {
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
            Kind::Proxy => proxies.get(&id).map(|it| &it.record.resource_id),
            Kind::TargetGroup => proxies.get(&id).map(|it| &it.record.group.resource_id),
            Kind::ProxyEndpoint => proxies
                .iter()
                .find_map(|it| it.record.endpoints.get(&id))
                .filter(|_| id != Proxy::DEFAULT)
                .map(|it| &it.resource_id),
            Kind::Deployment if self.action == Op::CreateBlueGreenDeployment => None,
            _ => Some(&id),
        };
        let id = id.map_or("*", String::as_str);
        let find = |kind| Resource::find(self.context.catalog().view(), kind, id);
        // A cluster can also begin with an instance's snapshot.
        if (self.action, kind) == (Op::RestoreDBClusterFromSnapshot, Kind::ClusterSnapshot)
            && find(kind)?.is_none()
            && find(Kind::Snapshot)?.is_some()
        {
            kind = Kind::Snapshot;
        }
        Ok(self.here(format!("{}:{id}", kind.word())))
    }

    async fn add(&mut self, action: Op, kind: Kind, name: &str, lookup: Lookup) -> Result<()> {
        let arn = self.locate(kind, name)?;
        let view = self.context.catalog().view();
        let need = on(action, &arn);
        if arn.region != self.context.region.name {
            self.own.push(match lookup {
                Lookup::Data => need.in_resource_region().via("rds").looked_up(lookup),
                // Use this region's cached copy of the source instance's tags. Stopping cross-region replication must be
                // authorizable even if the source's region is lost.
                Lookup::Resource => {
                    let followed = view.find(|it: &Following| {
                        it.region == arn.region && kind_and_id(&arn) == Some((Kind::Db, &it.name))
                    })?;
                    followed.iter().fold(need, |need, it| {
                        with_tags(need, Kind::Db, &it.record.source.tags)
                    })
                }
            });
            return Ok(());
        }
        let (kind, id) = kind_and_id(&arn).unwrap_or((kind, ""));
        let tags = match Resource::find(view, kind, id)? {
            Some(resource) => {
                if lookup == Lookup::Data {
                    self.steps.extend(resource.key_needs(view)?);
                }
                self.facts.get_or_insert(resource.facts);
                resource.tags
            }
            None if self.depth == Depth::Keys => {
                tags::of_resource(self.context, kind.word(), id).await?
            }
            None => Vec::new(),
        };
        self.own.push(with_tags(need, kind, &tags));
        Ok(())
    }

    /// Adds the IAM permissions that the request needs on automated backups. The ARN that the request names needs an Allow. A Deny
    /// on the backups' own ARN, or on their source database's, also refuses the request.
    fn add_backups(&mut self, name: &str) -> Result<()> {
        let view = self.context.catalog().view();
        let Some(backups) = Backups::find(view, name)? else {
            let arn = self.locate(Kind::AutoBackup, name)?;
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
        if kind == Kind::Db || backups.is_retained || name.starts_with("arn:") {
            self.own.push(other.demanding(Demand::NoDeny));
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
        let first = self.own.len();
        if self.action == Op::DescribeDBInstanceAutomatedBackups {
            for name in [m::DbiResourceId, m::DBInstanceAutomatedBackupsArn]
                .into_iter()
                .filter_map(|member| params.text(member))
            {
                self.add_backups(name)?;
            }
        } else if self.action == Op::DescribeDBClusterEndpoints
            && let Some(name) = params.text(m::DBClusterEndpointIdentifier)
        {
            self.add(self.action, Kind::Endpoint, name, Lookup::Resource)
                .await?;
        } else if self.action == Op::CopyDBSnapshot
            && let Some(name) = params.text(m::OptionGroupName)
        {
            self.add(self.action, Kind::Options, name, Lookup::Resource)
                .await?;
        }
        self.own[first..]
            .iter_mut()
            .for_each(|need| need.demand = Demand::NoDeny);
        Ok(())
    }

    /// A proxy logs in with its secrets, so the caller must be allowed to read them. A Deny on the proxy or its target also
    /// applies to its target group.
    async fn add_proxy_parts(&mut self) -> Result<()> {
        let params = &self.context.params;
        let first = self.own.len();
        if self.action.signature().has(m::Auth) {
            let entries = params
                .structures(m::Auth, "member")
                .into_iter()
                .take(SECRETS_MAX);
            let secrets = entries.filter_map(|entry| entry.text("SecretArn"));
            let role = proxy_role(self.context)?.map(Delegation::IfAllowed);
            self.steps.extend(secrets.map(|arn| {
                Need::new("secretsmanager:GetSecretValue", arn)
                    .looked_up(Lookup::Data)
                    .delegated(role.clone())
            }));
        } else if self.action.signature().has(m::TargetGroupName) {
            let target = |member| params.list(member, "member").first().copied();
            for (kind, name) in [
                (Kind::Proxy, params.text(m::DBProxyName)),
                (Kind::Db, target(m::DBInstanceIdentifiers)),
                (Kind::Cluster, target(m::DBClusterIdentifiers)),
            ] {
                if let Some(name) = name {
                    self.add(self.action, kind, name, Lookup::Resource).await?;
                }
            }
        }
        self.own[first..]
            .iter_mut()
            .for_each(|need| need.demand = Demand::NoDeny);
        Ok(())
    }

    /// Adds the permissions on a global cluster and its primary. A new secondary copies the primary, and a switchover demotes it.
    async fn add_global(&mut self, name: &str) -> Result<()> {
        let context = self.context;
        let found = GlobalCluster::named(
            context.catalog().current_view().await?,
            &context.region.name,
            name,
        )?
        .map(|it| it.record);
        let name = found
            .as_ref()
            .map_or(name, |it| it.name.as_str())
            .to_ascii_lowercase();
        let tags = found
            .iter()
            .flat_map(|it| &it.tags)
            .map(|tag| (&tag.key, &tag.value));
        self.own.push(
            Need::new(
                format!("rds:{}", self.action.name()),
                GlobalCluster::arn(context.account, &name),
            )
            .resource_tags(tags),
        );
        let Some(primary) = found.and_then(|it| it.member_arn(context.account, &it.home)) else {
            return Ok(());
        };
        let first = self.own.len();
        match self.action {
            Op::CreateDBCluster => {
                return self
                    .add(self.action, Kind::Cluster, &primary, Lookup::Data)
                    .await;
            }
            // In a failover with `AllowDataLoss`, the old primary's region may be lost. So do not ask it for the primary cluster's
            // tags.
            Op::FailoverGlobalCluster if context.params.flag(m::AllowDataLoss)? => {
                self.add(self.action, Kind::Cluster, &primary, Lookup::Resource)
                    .await?
            }
            Op::FailoverGlobalCluster | Op::SwitchoverGlobalCluster => {
                self.add_member(&primary).await?
            }
            _ => {}
        }
        self.own[first..]
            .iter_mut()
            .for_each(|need| need.demand = Demand::NoDeny);
        Ok(())
    }

    /// Adds the IAM permission that the request needs on a global cluster's member cluster. If that is in another region, its tags
    /// are fetched only if the caller's policies may test them.
    async fn add_member(&mut self, name: &str) -> Result<()> {
        let arn = self.locate(Kind::Cluster, name)?;
        if arn.region == self.context.region.name {
            return self
                .add(self.action, Kind::Cluster, name, Lookup::Resource)
                .await;
        }
        let need = on(self.action, &arn).in_resource_region().via("rds");
        self.own.push(if self.depth == Depth::Keys {
            need.looked_up(Lookup::Resource)
        } else {
            need
        });
        Ok(())
    }

    /// Adds IAM checks on a blue/green deployment's two databases, which only an explicit Deny fails. A switchover implies
    /// modifying both databases, since it renames them. A deletion with `DeleteTarget` implies deleting the green one.
    async fn add_sides(&mut self) -> Result<()> {
        let context = self.context;
        let (of_instance, of_cluster, changes_blue) = match self.action {
            Op::SwitchoverBlueGreenDeployment => (Op::ModifyDBInstance, Op::ModifyDBCluster, true),
            Op::DeleteBlueGreenDeployment if context.params.flag(m::DeleteTarget)? => {
                (Op::DeleteDBInstance, Op::DeleteDBCluster, false)
            }
            _ => return Ok(()),
        };
        let id = context
            .params
            .text(m::BlueGreenDeploymentIdentifier)
            .unwrap_or_default();
        let Some(stored) = context.read(&id.to_ascii_lowercase()).await? else {
            return Ok(());
        };
        let view = context.catalog().view();
        let pair = Pair::read(view, stored)?;
        let first = self.own.len();
        for side in [pair.blue.filter(|_| changes_blue), pair.green]
            .into_iter()
            .flatten()
        {
            let (action, kind) = match side {
                Side::Instance(_) => (of_instance, Kind::Db),
                Side::Cluster(_) => (of_cluster, Kind::Cluster),
            };
            self.add(action, kind, side.name(), Lookup::Resource)
                .await?;
            for name in side.parts(view)? {
                self.add(of_instance, Kind::Db, &name, Lookup::Resource)
                    .await?;
            }
        }
        self.own[first..]
            .iter_mut()
            .for_each(|need| need.demand = Demand::NoDeny);
        Ok(())
    }

    /// Adds the creations that a new blue/green deployment makes. Source: "Authorizing access to blue/green deployment operations"
    /// in the RDS and Aurora guides.
    fn add_green_side(&mut self) -> Result<()> {
        let (params, view) = (&self.context.params, self.context.catalog().view());
        let Some(source) = params
            .text(m::Source)
            .filter(|_| self.action == Op::CreateBlueGreenDeployment)
        else {
            return Ok(());
        };
        let source = self.locate(Kind::Db, source)?;
        let creations = match kind_and_id(&source) {
            Some((Kind::Db, id)) => {
                vec![(Op::CreateDBInstanceReadReplica, Kind::Db, id.to_owned())]
            }
            Some((Kind::Cluster, id)) => {
                let members = view
                    .read::<Cluster>(id)?
                    .into_iter()
                    .flat_map(|it| it.record.members.into_keys());
                let instances = members.map(|name| (Op::CreateDBInstance, Kind::Db, name));
                Vec::from_iter(instances.chain([(
                    Op::CreateDBCluster,
                    Kind::Cluster,
                    id.to_owned(),
                )]))
            }
            _ => Vec::new(),
        };
        for (action, kind, id) in creations {
            let Some(blue) = Resource::find(view, kind, &id)? else {
                continue;
            };
            let facts = blue.facts.with_class(params.text(m::TargetDBInstanceClass));
            for name in [format!("{id}-green-*"), id] {
                let need = on(action, &self.here(format!("{}:{name}", kind.word())));
                let need = facts.add_to(with_tags(need, kind, &blue.tags));
                self.steps
                    .push(need.via("rds").demanding(Demand::AllowIfStrict));
            }
        }
        Ok(())
    }

    /// Adds the rotation of a managed master password's secret.
    async fn add_rotation(&mut self) -> Result<()> {
        let context = self.context;
        let (kind, member) = match self.action {
            Op::ModifyDBInstance => (Kind::Db, m::DBInstanceIdentifier),
            Op::ModifyDBCluster => (Kind::Cluster, m::DBClusterIdentifier),
            _ => return Ok(()),
        };
        if !context.params.flag(m::RotateMasterUserPassword)? {
            return Ok(());
        }
        let arn = self.locate(kind, context.params.text(member).unwrap_or_default())?;
        let (kind, id) = kind_and_id(&arn).unwrap_or((kind, ""));
        let resource = Resource::find(context.catalog().current_view().await?, kind, id)?;
        self.steps
            .extend(resource.and_then(|it| it.secret).map(|id| {
                let secret = quorate_secrets::arn(&context.region.name, context.account, &id);
                Need::new("secretsmanager:RotateSecret", secret)
                    .via("rds")
                    .demanding(Demand::AllowIfStrict)
                    .looked_up(Lookup::Resource)
            }));
        Ok(())
    }

    /// Adds the permissions on KMS keys and on the managed secret. Source: "Permissions required for Secrets Manager integration"
    /// in the RDS guide.
    fn add_keys_and_secret(&mut self) -> Result<()> {
        let context = self.context;
        let params = &self.context.params;
        for member in [m::KmsKeyId, m::MasterUserSecretKmsKeyId] {
            self.steps.extend(VIA.needs(
                context.catalog().view(),
                params.text(member),
                Via::ATTACH,
            )?);
        }
        if params.flag(m::ManageMasterUserPassword)? {
            let name = if self.action.name().contains("Cluster") {
                "rds!cluster-*"
            } else {
                "rds!db-*"
            };
            let arn = quorate_secrets::arn(&context.region.name, context.account, name);
            let creation = Need::new("secretsmanager:CreateSecret", arn)
                .key(keys::secretsmanager::Name, [name])
                .key(
                    keys::secretsmanager::KmsKeyId,
                    params.text(m::MasterUserSecretKmsKeyId),
                );
            let mut tags =
                TagMap::from_iter(context.tags()?.into_iter().map(|tag| (tag.key, tag.value)));
            tags.insert("aws:secretsmanager:owningService".into(), "rds".into());
            self.steps.extend(with_tagging(
                creation.via("rds").demanding(Demand::AllowIfStrict),
                &tags,
                &[],
            ));
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<Need>> {
        let params = &self.context.params;
        if !rules::settings(self.action).is_empty() {
            self.facts = Some(Facts::requested(self.context, self.facts)?);
        }
        let endpoint_type = params
            .text(m::EndpointType)
            .filter(|_| self.action == Op::CreateDBClusterEndpoint)
            .map(str::to_ascii_uppercase);
        let keyed = |need: Need| match &self.facts {
            Some(facts) if need.lookup.is_none() => facts.add_to(need),
            _ => need,
        };
        let own = self
            .own
            .into_iter()
            .map(|need| keyed(need).key(keys::rds::EndpointType, &endpoint_type));
        let own = with_request_tags(own.collect(), "rds", self.action.signature(), params)?;
        Ok([own, self.steps].concat())
    }
}
