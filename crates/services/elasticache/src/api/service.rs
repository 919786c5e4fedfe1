//! ElastiCache's implementation of the service interface that the gateway calls.

use std::sync::Arc;

use http::StatusCode;
use quorate_base::RegionName;
use quorate_wire::call_permissions::{RequiredContextLevel, RequiredPermission};
use quorate_wire::query_service::{QueryCall, QueryDispatcher, QueryServiceSpec};
use quorate_wire::service::AwsService;

use crate::api::dispatch::dispatch;
use crate::api::model::member as m;
use crate::api::region::ElastiCacheApiDependencies;
use crate::api::{ElastiCacheError, Reply, RequestContext, permissions};

/// Engines, families, windows, and the names that ElastiCache stores in lower case. `UserName` is a login, and keeps its case.
#[rustfmt::skip]
const CASELESS: &[&str] = &[
    m::CacheClusterId, m::CacheParameterGroupFamily, m::CacheParameterGroupName, m::CacheSubnetGroupName, m::Engine,
    m::FinalSnapshotIdentifier, m::FinalSnapshotName, m::PreferredMaintenanceWindow, m::PrimaryClusterId,
    m::ReplicationGroupId, m::ServerlessCacheName, m::ServerlessCacheSnapshotName, m::SnapshotName,
    m::SnapshottingClusterId, m::SourceIdentifier, m::SourceServerlessCacheSnapshotName, m::SourceSnapshotName,
    m::TargetServerlessCacheSnapshotName, m::TargetSnapshotName, m::UserGroupId, m::UserGroupIds, m::UserGroupIdsToAdd,
    m::UserGroupIdsToRemove, m::UserId, m::UserIds, m::UserIdsToAdd, m::UserIdsToRemove,
];

/// ElastiCache, in all regions that a gateway serves.
#[must_use]
#[inline(never)]
pub fn elasticache_service(regions: Vec<ElastiCacheApiDependencies>) -> Arc<dyn AwsService> {
    Arc::new(QueryDispatcher::<ElastiCacheApi>::new(regions))
}

/// ElastiCache's implementation of the Query API.
struct ElastiCacheApi;

impl QueryServiceSpec for ElastiCacheApi {
    const SIGNING_NAME: &'static str = "elasticache";
    const NAMESPACE: &'static str = "http://elasticache.amazonaws.com/doc/2015-02-02/";
    const CASELESS: &'static [&'static str] = CASELESS;
    type Op = super::model::Op;
    type Region = ElastiCacheApiDependencies;
    type Error = ElastiCacheError;

    fn name(region: &ElastiCacheApiDependencies) -> &RegionName {
        &region.name
    }

    async fn perform(request: QueryCall<'_, ElastiCacheApiDependencies>) -> Reply {
        dispatch(request.action, &context(request)).await
    }

    async fn needs(
        request: QueryCall<'_, ElastiCacheApiDependencies>,
        depth: RequiredContextLevel,
    ) -> Result<Vec<RequiredPermission>, ElastiCacheError> {
        permissions::needs(&context(request), depth).await
    }

    fn wire(error: &ElastiCacheError) -> (StatusCode, &'static str) {
        error.wire()
    }
}

fn context(request: QueryCall<'_, ElastiCacheApiDependencies>) -> RequestContext<'_> {
    RequestContext {
        region: request.region,
        account: request.account,
        called: request.host,
        action: request.action,
        params: request.params,
    }
}
