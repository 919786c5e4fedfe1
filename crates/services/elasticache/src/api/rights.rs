//! The rights that each action needs. Source: the Service Authorization Reference for ElastiCache.

use quorate_base::Arn;
use quorate_wire::access::{Depth, Need};
use quorate_wire::query_rules::{Rule, mentions, with_request_tags};

use crate::api::cache::Caches;
use crate::api::{Context, Result, invalid, parameter_group};
use crate::model::{Cache, ParameterGroup, Snapshot, SubnetGroup, Tag, User, UserGroup};

/// Besides the kinds of ARNs: `arn` is any of them, and `bucket` is one that is written to.
#[rustfmt::skip]
const RULES: &[Rule] = &[
    ("CreateReplicationGroup DescribeReplicationGroups ModifyReplicationGroup DeleteReplicationGroup",
        "ReplicationGroupId=replicationgroup"),
    ("ModifyReplicationGroupShardConfiguration IncreaseReplicaCount DecreaseReplicaCount TestFailover",
        "ReplicationGroupId=replicationgroup"),
    ("ListAllowedNodeTypeModifications", "ReplicationGroupId=replicationgroup CacheClusterId=cluster"),
    ("CreateCacheCluster DescribeCacheClusters ModifyCacheCluster RebootCacheCluster DeleteCacheCluster", "CacheClusterId=cluster"),
    ("CreateServerlessCache DescribeServerlessCaches ModifyServerlessCache DeleteServerlessCache",
        "ServerlessCacheName=serverlesscache"),
    ("CreateServerlessCacheSnapshot DescribeServerlessCacheSnapshots ExportServerlessCacheSnapshot DeleteServerlessCacheSnapshot",
        "ServerlessCacheSnapshotName=serverlesscachesnapshot"),
    ("CopyServerlessCacheSnapshot",
        "TargetServerlessCacheSnapshotName=serverlesscachesnapshot SourceServerlessCacheSnapshotName=serverlesscachesnapshot"),
    ("CreateCacheParameterGroup DescribeCacheParameterGroups DescribeCacheParameters", "CacheParameterGroupName=parametergroup"),
    ("ModifyCacheParameterGroup ResetCacheParameterGroup DeleteCacheParameterGroup", "CacheParameterGroupName=parametergroup"),
    ("CreateCacheSubnetGroup DescribeCacheSubnetGroups ModifyCacheSubnetGroup DeleteCacheSubnetGroup",
        "CacheSubnetGroupName=subnetgroup"),
    ("CreateUser DescribeUsers ModifyUser DeleteUser", "UserId=user"),
    ("CreateUserGroup DescribeUserGroups ModifyUserGroup DeleteUserGroup", "UserGroupId=usergroup"),
    ("CreateSnapshot DescribeSnapshots DeleteSnapshot", "SnapshotName=snapshot"),
    ("CopySnapshot", "TargetSnapshotName=snapshot SourceSnapshotName=snapshot"),
    ("AddTagsToResource RemoveTagsFromResource ListTagsForResource", "ResourceName=arn"),
    ("DescribeEngineDefaultParameters DescribeCacheEngineVersions DescribeEvents", ""),
    // Further resources of the actions above.
    ("CreateSnapshot", "ReplicationGroupId=replicationgroup CacheClusterId=cluster"),
    ("CreateCacheCluster", "ReplicationGroupId=replicationgroup"),
    ("CreateReplicationGroup", "PrimaryClusterId=cluster"),
    ("CreateServerlessCacheSnapshot", "ServerlessCacheName=serverlesscache"),
    ("ExportServerlessCacheSnapshot", "S3BucketName=bucket"),
    ("CreateReplicationGroup CreateCacheCluster CreateServerlessCache",
        "SnapshotName=snapshot ServerlessCacheSnapshotName=serverlesscachesnapshot SnapshotArnsToRestore=arn CacheSubnetGroupName=subnetgroup"),
    ("CreateReplicationGroup ModifyReplicationGroup CreateCacheCluster ModifyCacheCluster CreateServerlessCache ModifyServerlessCache",
        "CacheParameterGroupName=parametergroup UserGroupId=usergroup UserGroupIds=usergroup UserGroupIdsToAdd=usergroup"),
    ("CreateUserGroup ModifyUserGroup", "UserIds=user UserIdsToAdd=user UserIdsToRemove=user"),
    ("DeleteReplicationGroup DeleteCacheCluster", "FinalSnapshotIdentifier=snapshot>CreateSnapshot"),
    ("DeleteServerlessCache", "FinalSnapshotName=serverlesscachesnapshot>CreateServerlessCacheSnapshot"),
];

/// A user group has up to 100 users.
const RESOURCES_MAX: usize = 101;

/// Condition keys, and the members that give their values.
const KEYS: &[(&str, &str)] = &[
    ("CacheNodeType", "CacheNodeType"),
    ("CacheParameterGroupName", "CacheParameterGroupName"),
    ("DataStorageUnit", "CacheUsageLimits.DataStorage.Unit"),
    ("EngineType", "Engine"),
    ("EngineVersion", "EngineVersion"),
    ("KmsKeyId", "KmsKeyId"),
    ("MaximumDataStorage", "CacheUsageLimits.DataStorage.Maximum"),
    ("MinimumDataStorage", "CacheUsageLimits.DataStorage.Minimum"),
    (
        "MaximumECPUPerSecond",
        "CacheUsageLimits.ECPUPerSecond.Maximum",
    ),
    (
        "MinimumECPUPerSecond",
        "CacheUsageLimits.ECPUPerSecond.Minimum",
    ),
    ("NumNodeGroups", "NumNodeGroups"),
    ("NumNodeGroups", "NodeGroupCount"),
    ("ReplicasPerNodeGroup", "ReplicasPerNodeGroup"),
    ("ReplicasPerNodeGroup", "NewReplicaCount"),
    ("SnapshotRetentionLimit", "SnapshotRetentionLimit"),
    ("UserAuthenticationMode", "AuthenticationMode.Type"),
];
const SWITCHES: [&str; 4] = [
    "AtRestEncryptionEnabled",
    "AutomaticFailoverEnabled",
    "MultiAZEnabled",
    "TransitEncryptionEnabled",
];

pub(super) async fn needs(context: &Context<'_>, depth: Depth) -> Result<Vec<Need>> {
    let caches = match depth {
        Depth::Keys => Some(Caches::read(context).await?),
        Depth::Resources => None,
    };
    let is_sharded = match (depth, context.action) {
        (Depth::Keys, "CreateReplicationGroup") => Some(asks_for_cluster_mode(context).await?),
        _ => None,
    };
    let mut needs = Vec::new();
    let mentioned = mentions(RULES, context.action, &context.params);
    if mentioned.len() > RESOURCES_MAX {
        return invalid(format!(
            "A request names at most {RESOURCES_MAX} resources."
        ));
    }
    for mention in mentioned {
        let (action, name) = (
            format!("elasticache:{}", mention.action),
            mention.name.to_ascii_lowercase(),
        );
        let arn = name.parse::<Arn>().ok();
        let (kind, id) = arn
            .as_ref()
            .and_then(|arn| arn.resource.split_once(':'))
            .unwrap_or((mention.kind, &name));
        needs.push(match (mention.kind, &caches) {
            ("", _) => Need::new(action, "*"),
            ("bucket", _) => Need::new("s3:PutObject", format!("arn:aws:s3:::{}/*", mention.name))
                .with_unknown_keys(),
            (_, None) => Need::new(action, context.arn(kind, id)),
            (_, Some(caches)) => {
                let tags = tags_of(context, caches, kind, id)?
                    .into_iter()
                    .flatten()
                    .map(|tag| (tag.key, tag.value));
                with_keys(
                    context,
                    Need::new(action, context.arn(kind, id))
                        .resource_tags(tags)
                        .key("elasticache:ClusterModeEnabled", is_sharded),
                )?
            }
        });
    }
    Ok(with_request_tags(
        needs,
        "elasticache",
        context.action,
        &context.params,
    )?)
}

async fn asks_for_cluster_mode(context: &Context<'_>) -> Result<bool> {
    let params = &context.params;
    let mut asks =
        params.text("ClusterMode") == Some("enabled") || params.integer("NumNodeGroups")? > Some(1);
    if let Some(name) = params.text("CacheParameterGroupName") {
        asks |= parameter_group::find(context, name).await?.cluster_mode() == Some(true);
    }
    if let Some(name) = params
        .text("SnapshotName")
        .or(params.text("ServerlessCacheSnapshotName"))
    {
        let source = context.read::<Snapshot>(&name.to_ascii_lowercase()).await?;
        asks |= source.is_some_and(|it| it.record.settings.cluster_mode);
    }
    Ok(asks)
}

fn with_keys(context: &Context<'_>, mut need: Need) -> Result<Need> {
    let (action, params) = (context.action, &context.params);
    if !["Copy", "Create", "Decrease", "Increase", "Modify"]
        .iter()
        .any(|verb| action.starts_with(verb))
    {
        return Ok(need);
    }
    for (key, member) in KEYS {
        let value = params.text(member).map(|text| {
            if matches!(*key, "DataStorageUnit" | "KmsKeyId") {
                text.to_owned()
            } else {
                text.to_ascii_lowercase()
            }
        });
        need = need.key(&format!("elasticache:{key}"), value);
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
            "elasticache:ReplicasPerNodeGroup",
            counts
                .collect::<std::result::Result<Vec<_>, _>>()?
                .into_iter()
                .flatten(),
        );
    }
    // A Deny on `false` must also hold for a request that leaves the switch out.
    let unset = matches!(action, "CreateReplicationGroup" | "CreateCacheCluster").then_some(false);
    for switch in SWITCHES {
        need = need.key(
            &format!("elasticache:{switch}"),
            params.boolean(switch)?.or(unset),
        );
    }
    let mode = "elasticache:UserAuthenticationMode";
    Ok(need
        .key(
            "elasticache:AuthTokenEnabled",
            params.text("AuthToken").map(|_| true).or(unset),
        )
        .key(
            "elasticache:ReplicasPerNodeGroup",
            params
                .integer("NumCacheClusters")?
                .map(|all| all.saturating_sub(1)),
        )
        .key(
            mode,
            params
                .flag("NoPasswordRequired")?
                .then_some("no-password-required"),
        )
        .key(mode, params.leaves("Passwords").first().map(|_| "password")))
}

fn tags_of(
    context: &Context<'_>,
    caches: &Caches,
    kind: &str,
    id: &str,
) -> Result<Option<Vec<Tag>>> {
    let view = context.catalog().view();
    Ok(match kind {
        "cluster" => caches.cluster(id).ok().map(|found| {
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
        "replicationgroup" | "serverlesscache" => view.read::<Cache>(id)?.map(|it| it.record.tags),
        "parametergroup" => view.read::<ParameterGroup>(id)?.map(|it| it.record.tags),
        "subnetgroup" => view.read::<SubnetGroup>(id)?.map(|it| it.record.tags),
        "snapshot" | "serverlesscachesnapshot" => {
            view.read::<Snapshot>(id)?.map(|it| it.record.tags)
        }
        "user" => view.read::<User>(id)?.map(|it| it.record.tags),
        "usergroup" => view.read::<UserGroup>(id)?.map(|it| it.record.tags),
        _ => None,
    })
}
