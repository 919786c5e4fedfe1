//! ElastiCache's implementation of the service interface that the gateway calls.

use http::StatusCode;
use quorate_base::RegionName;
use quorate_wire::access::{Depth, Need};
use quorate_wire::query_service::{QueryApi, QueryCall, QueryService};

use crate::api::dispatch::dispatch;
use crate::api::region::ElastiCacheRegion;
use crate::api::{Context, ElastiCacheError, Reply, permissions};

/// ElastiCache, in all regions that a gateway serves.
pub type ElastiCacheService = QueryService<ElastiCacheApi>;

/// ElastiCache's implementation of the Query API.
pub struct ElastiCacheApi;

impl QueryApi for ElastiCacheApi {
    const SIGNING_NAME: &'static str = "elasticache";
    const NAMESPACE: &'static str = "http://elasticache.amazonaws.com/doc/2015-02-02/";
    type Op = super::model::Op;
    type Region = ElastiCacheRegion;
    type Error = ElastiCacheError;

    fn name(region: &ElastiCacheRegion) -> &RegionName {
        &region.name
    }

    async fn perform(request: QueryCall<'_, ElastiCacheRegion>) -> Reply {
        dispatch(request.action, &context(request)).await
    }

    async fn needs(
        request: QueryCall<'_, ElastiCacheRegion>,
        depth: Depth,
    ) -> Result<Vec<Need>, ElastiCacheError> {
        permissions::needs(&context(request), depth).await
    }

    fn wire(error: &ElastiCacheError) -> (StatusCode, &'static str) {
        error.wire()
    }
}

fn context(request: QueryCall<'_, ElastiCacheRegion>) -> Context<'_> {
    Context {
        region: request.region,
        account: request.account,
        called: request.host,
        action: request.action,
        params: request.params,
    }
}
