//! The permissions that each action needs.

use quorate_base::Arn;
use quorate_control::{CatalogError, View};
use quorate_kms::CallingService;
use quorate_wire::call_permissions::condition_keys::{ConditionKey, elasticache as key};
use quorate_wire::call_permissions::{
    CallerAllowRequirement, RequiredContextLevel, RequiredPermission,
};
use quorate_wire::model::OperationEnum;
use quorate_wire::query_resource_rules::{mentions, with_request_tags};

use crate::api::model::{Op, member as m};
use crate::api::permission_rules::{ArnResourceKind, IamResourceUse, rule};
use crate::api::shared_cache_logic::CacheInventory;
use crate::api::{RequestContext, Result, parameter_group};
use crate::model::{Cache, ParameterGroup, Snapshot, SubnetGroup, Tag, User, UserGroup};

/// The most resources that one request can name: a user group and its 100 users.
const RESOURCES_MAX: usize = 101;

/// Condition keys, and the request parameters that give their values.
const KEYS: &[(ConditionKey, &str)] = &[
    (key::CacheNodeType, m::CacheNodeType),
    (key::CacheParameterGroupName, m::CacheParameterGroupName),
    (key::ConnectionType, m::ConnectionType),
    (key::Durability, m::Durability),
    (key::DataStorageUnit, "CacheUsageLimits.DataStorage.Unit"),
    (key::EngineType, m::Engine),
    (key::EngineVersion, m::EngineVersion),
    (key::EngineVersion, m::MajorEngineVersion),
    (key::KmsKeyId, m::KmsKeyId),
    (
        key::MaximumDataStorage,
        "CacheUsageLimits.DataStorage.Maximum",
    ),
    (
        key::MinimumDataStorage,
        "CacheUsageLimits.DataStorage.Minimum",
    ),
    (
        key::MaximumECPUPerSecond,
        "CacheUsageLimits.ECPUPerSecond.Maximum",
    ),
    (
        key::MinimumECPUPerSecond,
        "CacheUsageLimits.ECPUPerSecond.Minimum",
    ),
    (key::NumNodeGroups, m::NumNodeGroups),
    (key::NumNodeGroups, m::NodeGroupCount),
    (key::ReplicasPerNodeGroup, m::ReplicasPerNodeGroup),
    (key::ReplicasPerNodeGroup, m::NewReplicaCount),
    (key::SnapshotRetentionLimit, m::SnapshotRetentionLimit),
    (key::UserAuthenticationMode, "AuthenticationMode.Type"),
];
const SWITCHES: [(ConditionKey, &str); 3] = [
    (key::AtRestEncryptionEnabled, m::AtRestEncryptionEnabled),
    (key::AutomaticFailoverEnabled, m::AutomaticFailoverEnabled),
    (key::MultiAZEnabled, m::MultiAZEnabled),
];
const VIA: CallingService<'static> = CallingService {
    service: "elasticache",
    context: &[],
};

pub(super) async fn needs(
    context: &RequestContext<'_>,
    depth: RequiredContextLevel,
) -> Result<Vec<RequiredPermission>> {
    let params = &context.params;
    let view = context.catalog().view();
    let Some(action) = Op::parse(context.action) else {
        return Ok(Vec::new());
    };
    let on = |action: Op, arn: &str| {
        RequiredPermission::new(format!("elasticache:{}", action.name()), arn)
    };
    let mentioned = mentions(rule(action), params, RESOURCES_MAX)?;
    if mentioned.is_empty() {
        return Ok(vec![on(action, "*")]);
    }
    let has_source = mentioned
        .iter()
        .any(|(used, _)| matches!(used, IamResourceUse::Source(_)));
    let caches = if has_source || depth == RequiredContextLevel::Keys {
        Some(CacheInventory::read(context).await?)
    } else {
        None
    };
    let is_sharded = match (depth, action) {
        (RequiredContextLevel::Keys, Op::CreateReplicationGroup) => {
            Some(asks_for_cluster_mode(context).await?)
        }
        (_, Op::ModifyReplicationGroup) => {
            params.text(m::ClusterMode).map(|mode| mode == "enabled")
        }
        _ => None,
    };
    let mut needs = Vec::new();
    let mut steps = VIA.needs(view, params.text(m::KmsKeyId), CallingService::ATTACH)?;
    for (used, name) in mentioned {
        let (kind, action) = match used {
            IamResourceUse::Plain(kind)
            | IamResourceUse::Source(kind)
            | IamResourceUse::Further(kind) => (kind, action),
            IamResourceUse::Creates(kind, other) => (kind, other),
            IamResourceUse::Bucket => {
                steps.push(
                    RequiredPermission::new("s3:PutObject", format!("arn:aws:s3:::{name}/*"))
                        .via("elasticache")
                        .with_unknown_service_keys(),
                );
                continue;
            }
        };
        let name = name.to_ascii_lowercase();
        let arn = name.parse::<Arn>().ok();
        let (word, id) = arn
            .as_ref()
            .and_then(|arn| arn.resource.split_once(':'))
            .unwrap_or((kind.word(), &name));
        let kind = ArnResourceKind::parse(word).unwrap_or(kind);
        let mut need = on(action, &context.arn(kind.word(), id));
        if matches!(used, IamResourceUse::Further(_)) {
            need = need.demanding(CallerAllowRequirement::AllowIfStrict);
        }
        if let Some(caches) = &caches {
            let tags = tags_of(context, caches, kind, id)?
                .into_iter()
                .flatten()
                .map(|tag| (tag.key, tag.value));
            need = with_keys(
                context,
                need.resource_tags(tags)
                    .key(key::ClusterModeEnabled, is_sharded),
            )?;
            if matches!(used, IamResourceUse::Source(_)) {
                steps.extend(VIA.source_needs(
                    view,
                    key_of(view, caches, kind, id)?.as_deref(),
                    CallingService::ATTACH,
                )?);
            }
        }
        needs.push(need);
    }
    Ok([
        with_request_tags(needs, "elasticache", None, action.signature(), params)?,
        steps,
    ]
    .concat())
}

/// Adds the replication group's tags to a required permission, for policy conditions.
///
/// # Errors
/// When its record cannot be read.
pub fn complete(
    view: &View,
    arn: &Arn,
    need: RequiredPermission,
) -> std::result::Result<RequiredPermission, CatalogError> {
    let group = view.read::<Cache>(
        arn.resource
            .strip_prefix("replicationgroup:")
            .unwrap_or_default(),
    )?;
    Ok(need.resource_tags(
        group
            .into_iter()
            .flat_map(|it| it.record.tags)
            .map(|tag| (tag.key, tag.value)),
    ))
}

/// The KMS key of a cache or a snapshot.
fn key_of(
    view: &View,
    caches: &CacheInventory,
    kind: ArnResourceKind,
    id: &str,
) -> Result<Option<String>> {
    Ok(match kind {
        ArnResourceKind::Cluster => caches
            .cluster(id)
            .ok()
            .and_then(|found| found.stored.record.settings.kms_key.clone()),
        ArnResourceKind::Group | ArnResourceKind::Serverless => view
            .read::<Cache>(id)?
            .and_then(|it| it.record.settings.kms_key),
        _ => view
            .read::<Snapshot>(id)?
            .and_then(|it| it.record.settings.kms_key),
    })
}

async fn asks_for_cluster_mode(context: &RequestContext<'_>) -> Result<bool> {
    let params = &context.params;
    let mut asks = params.text(m::ClusterMode) == Some("enabled")
        || params.integer(m::NumNodeGroups)? > Some(1);
    if let Some(name) = params.text(m::CacheParameterGroupName) {
        asks |= parameter_group::find(context, name).await?.cluster_mode() == Some(true);
    }
    if let Some(name) = params
        .text(m::SnapshotName)
        .or(params.text(m::ServerlessCacheSnapshotName))
    {
        let source = context.read::<Snapshot>(&name.to_ascii_lowercase()).await?;
        asks |= source.is_some_and(|it| it.record.settings.cluster_mode);
    }
    Ok(asks)
}

fn with_keys(
    context: &RequestContext<'_>,
    mut need: RequiredPermission,
) -> Result<RequiredPermission> {
    let action = context.action;
    let params = &context.params;
    if !["Copy", "Create", "Decrease", "Increase", "Modify"]
        .iter()
        .any(|verb| action.starts_with(verb))
    {
        let group = params.text(m::CacheParameterGroupName);
        return Ok(need.key(
            key::CacheParameterGroupName,
            group.map(str::to_ascii_lowercase),
        ));
    }
    for (key, member) in KEYS {
        let value = params.text(member).map(|text| {
            if [key::DataStorageUnit, key::KmsKeyId].contains(key) {
                text.to_owned()
            } else {
                text.to_ascii_lowercase()
            }
        });
        need = need.key(*key, value);
    }
    for (list, item, member) in [
        (
            "NodeGroupConfiguration",
            "NodeGroupConfiguration",
            "ReplicaCount",
        ),
        ("ReplicaConfiguration", "ConfigureShard", "NewReplicaCount"),
    ] {
        let counts = params
            .structures(list, item)
            .into_iter()
            .map(|shard| shard.integer(member));
        need = need.key(
            key::ReplicasPerNodeGroup,
            counts
                .collect::<std::result::Result<Vec<_>, _>>()?
                .into_iter()
                .flatten(),
        );
    }
    // An omitted boolean counts as `false` at creation, so that a policy that denies `false` also applies then.
    let unset = matches!(
        Op::parse(action),
        Some(Op::CreateReplicationGroup | Op::CreateCacheCluster)
    )
    .then_some(false);
    for (key, switch) in SWITCHES {
        need = need.key(key, params.boolean(switch)?.or(unset));
    }
    // The condition key is false with `TransitEncryptionMode=preferred`, because the cache then accepts unencrypted connections
    // too.
    let has_tls = params.boolean(m::TransitEncryptionEnabled)?.or(unset);
    let requires_tls = params
        .text(m::TransitEncryptionMode)
        .map(|mode| mode == "required" && has_tls != Some(false));
    need = need.key(key::TransitEncryptionEnabled, requires_tls.or(has_tls));
    let mode = key::UserAuthenticationMode;
    Ok(need
        .key(
            key::AuthTokenEnabled,
            params.text(m::AuthToken).map(|_| true).or(unset),
        )
        .key(
            key::ReplicasPerNodeGroup,
            params
                .integer(m::NumCacheClusters)?
                .map(|all| all.saturating_sub(1)),
        )
        .key(
            mode,
            params
                .flag(m::NoPasswordRequired)?
                .then_some("no-password-required"),
        )
        .key(
            mode,
            params.leaves(m::Passwords).first().map(|_| "password"),
        ))
}

fn tags_of(
    context: &RequestContext<'_>,
    caches: &CacheInventory,
    kind: ArnResourceKind,
    id: &str,
) -> Result<Option<Vec<Tag>>> {
    let view = context.catalog().view();
    Ok(match kind {
        ArnResourceKind::Cluster => caches.cluster(id).ok().map(|found| {
            let cache = &found.stored.record;
            let own = found.member.and_then(|(shard, number)| {
                cache
                    .topology
                    .shards
                    .get(&shard)?
                    .members
                    .get(&number)?
                    .tags
                    .as_ref()
            });
            own.unwrap_or(&cache.tags).clone()
        }),
        ArnResourceKind::Group | ArnResourceKind::Serverless => {
            view.read::<Cache>(id)?.map(|it| it.record.tags)
        }
        ArnResourceKind::Parameters => view.read::<ParameterGroup>(id)?.map(|it| it.record.tags),
        ArnResourceKind::SubnetGroup => view.read::<SubnetGroup>(id)?.map(|it| it.record.tags),
        ArnResourceKind::Snapshot | ArnResourceKind::ServerlessSnapshot => {
            view.read::<Snapshot>(id)?.map(|it| it.record.tags)
        }
        ArnResourceKind::User => view.read::<User>(id)?.map(|it| it.record.tags),
        ArnResourceKind::UserGroup => view.read::<UserGroup>(id)?.map(|it| it.record.tags),
    })
}
