//! The request parameters that name each action's resources. Source: the Service Authorization Reference for ElastiCache.

use quorate_wire::query_resource_rules::ResourceParameterRule;

use crate::api::model::{Op, member as m};

/// The kinds of ElastiCache resource that an ARN can name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ArnResourceKind {
    Cluster,
    Group,
    Serverless,
    Snapshot,
    ServerlessSnapshot,
    Parameters,
    SubnetGroup,
    User,
    UserGroup,
}

impl ArnResourceKind {
    pub(super) fn word(self) -> &'static str {
        match self {
            ArnResourceKind::Cluster => "cluster",
            ArnResourceKind::Group => "replicationgroup",
            ArnResourceKind::Serverless => "serverlesscache",
            ArnResourceKind::Snapshot => "snapshot",
            ArnResourceKind::ServerlessSnapshot => "serverlesscachesnapshot",
            ArnResourceKind::Parameters => "parametergroup",
            ArnResourceKind::SubnetGroup => "subnetgroup",
            ArnResourceKind::User => "user",
            ArnResourceKind::UserGroup => "usergroup",
        }
    }

    pub(super) fn parse(word: &str) -> Option<ArnResourceKind> {
        [
            ArnResourceKind::Cluster,
            ArnResourceKind::Group,
            ArnResourceKind::Serverless,
            ArnResourceKind::Snapshot,
            ArnResourceKind::ServerlessSnapshot,
            ArnResourceKind::Parameters,
            ArnResourceKind::SubnetGroup,
            ArnResourceKind::User,
            ArnResourceKind::UserGroup,
        ]
        .into_iter()
        .find(|kind| kind.word() == word)
    }
}

/// How an API action uses the resource that one request parameter names, for authorization. If the parameter is an ARN, that
/// determines the resource's kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IamResourceUse {
    Plain(ArnResourceKind),
    /// The resource's data is restored, copied or exported.
    Source(ArnResourceKind),
    /// The resource is created as a side effect, which needs permission for this other action.
    Creates(ArnResourceKind, Op),
    /// AWS authorizes the action on this resource too, and earlier Quorate releases did not.
    Further(ArnResourceKind),
    /// The parameter names an S3 bucket that the action writes to.
    Bucket,
}

pub(super) fn rule(action: Op) -> ResourceParameterRule<IamResourceUse> {
    let mut rule = resources(action);
    let creates = matches!(
        action,
        Op::CreateReplicationGroup | Op::CreateCacheCluster | Op::CreateServerlessCache
    );
    if creates {
        rule.extend([
            (
                m::SnapshotName,
                IamResourceUse::Source(ArnResourceKind::Snapshot),
            ),
            (
                m::ServerlessCacheSnapshotName,
                IamResourceUse::Source(ArnResourceKind::ServerlessSnapshot),
            ),
            (
                m::SnapshotArnsToRestore,
                IamResourceUse::Source(ArnResourceKind::Snapshot),
            ),
            (
                m::CacheSubnetGroupName,
                IamResourceUse::Plain(ArnResourceKind::SubnetGroup),
            ),
        ]);
    }
    if creates
        || matches!(
            action,
            Op::ModifyReplicationGroup | Op::ModifyCacheCluster | Op::ModifyServerlessCache
        )
    {
        rule.push((
            m::CacheParameterGroupName,
            IamResourceUse::Plain(ArnResourceKind::Parameters),
        ));
        rule.extend(
            [m::UserGroupId, m::UserGroupIds, m::UserGroupIdsToAdd]
                .map(|member| (member, IamResourceUse::Plain(ArnResourceKind::UserGroup))),
        );
    }
    rule
}

#[rustfmt::skip]
fn resources(action: Op) -> ResourceParameterRule<IamResourceUse> {
    use {ArnResourceKind::*, IamResourceUse::*};
    match action {
        Op::CreateReplicationGroup => vec![(m::ReplicationGroupId, Plain(Group)), (m::PrimaryClusterId, Plain(Cluster))],
        Op::DescribeReplicationGroups | Op::ModifyReplicationGroup | Op::ModifyReplicationGroupShardConfiguration
            | Op::IncreaseReplicaCount | Op::DecreaseReplicaCount | Op::TestFailover => vec![(m::ReplicationGroupId, Plain(Group))],
        Op::DeleteReplicationGroup => vec![(m::ReplicationGroupId, Plain(Group)),
            (m::FinalSnapshotIdentifier, Creates(Snapshot, Op::CreateSnapshot)), (m::FinalSnapshotIdentifier, Further(Snapshot))],
        Op::ListAllowedNodeTypeModifications => vec![(m::ReplicationGroupId, Plain(Group)), (m::CacheClusterId, Plain(Cluster))],
        Op::CreateCacheCluster => vec![(m::CacheClusterId, Plain(Cluster)), (m::ReplicationGroupId, Plain(Group))],
        Op::DescribeCacheClusters | Op::ModifyCacheCluster | Op::RebootCacheCluster => vec![(m::CacheClusterId, Plain(Cluster))],
        Op::DeleteCacheCluster => vec![(m::CacheClusterId, Plain(Cluster)),
            (m::FinalSnapshotIdentifier, Creates(Snapshot, Op::CreateSnapshot)), (m::FinalSnapshotIdentifier, Further(Snapshot))],
        Op::CreateServerlessCache | Op::DescribeServerlessCaches | Op::ModifyServerlessCache
            => vec![(m::ServerlessCacheName, Plain(Serverless))],
        Op::DeleteServerlessCache => vec![(m::ServerlessCacheName, Plain(Serverless)),
            (m::FinalSnapshotName, Creates(ServerlessSnapshot, Op::CreateServerlessCacheSnapshot)),
            (m::FinalSnapshotName, Further(ServerlessSnapshot))],
        Op::CreateServerlessCacheSnapshot => vec![(m::ServerlessCacheSnapshotName, Plain(ServerlessSnapshot)),
            (m::ServerlessCacheName, Source(Serverless))],
        Op::DescribeServerlessCacheSnapshots => vec![(m::ServerlessCacheSnapshotName, Plain(ServerlessSnapshot)),
            (m::ServerlessCacheName, Further(Serverless))],
        Op::DeleteServerlessCacheSnapshot => vec![(m::ServerlessCacheSnapshotName, Plain(ServerlessSnapshot))],
        Op::ExportServerlessCacheSnapshot => vec![(m::ServerlessCacheSnapshotName, Source(ServerlessSnapshot)),
            (m::S3BucketName, Bucket)],
        Op::CopyServerlessCacheSnapshot => vec![(m::TargetServerlessCacheSnapshotName, Plain(ServerlessSnapshot)),
            (m::SourceServerlessCacheSnapshotName, Source(ServerlessSnapshot))],
        Op::CreateCacheParameterGroup | Op::DescribeCacheParameterGroups | Op::DescribeCacheParameters | Op::ModifyCacheParameterGroup
            | Op::ResetCacheParameterGroup | Op::DeleteCacheParameterGroup => vec![(m::CacheParameterGroupName, Plain(Parameters))],
        Op::CreateCacheSubnetGroup | Op::DescribeCacheSubnetGroups | Op::ModifyCacheSubnetGroup | Op::DeleteCacheSubnetGroup
            => vec![(m::CacheSubnetGroupName, Plain(SubnetGroup))],
        Op::CreateUser | Op::DescribeUsers | Op::ModifyUser | Op::DeleteUser => vec![(m::UserId, Plain(User))],
        Op::CreateUserGroup | Op::ModifyUserGroup => vec![(m::UserGroupId, Plain(UserGroup)), (m::UserIds, Plain(User)),
            (m::UserIdsToAdd, Plain(User)), (m::UserIdsToRemove, Plain(User))],
        Op::DescribeUserGroups | Op::DeleteUserGroup => vec![(m::UserGroupId, Plain(UserGroup))],
        Op::CreateSnapshot => vec![(m::SnapshotName, Plain(Snapshot)), (m::ReplicationGroupId, Source(Group)),
            (m::CacheClusterId, Source(Cluster))],
        Op::DescribeSnapshots | Op::DeleteSnapshot => vec![(m::SnapshotName, Plain(Snapshot))],
        Op::CopySnapshot => vec![(m::TargetSnapshotName, Plain(Snapshot)), (m::SourceSnapshotName, Source(Snapshot))],
        Op::AddTagsToResource | Op::RemoveTagsFromResource | Op::ListTagsForResource => vec![(m::ResourceName, Plain(Cluster))],
        Op::DescribeEngineDefaultParameters | Op::DescribeCacheEngineVersions | Op::DescribeEvents => vec![],
    }
}
