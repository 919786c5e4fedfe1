//! The service as the gateway sees it.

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

    async fn perform(asked: QueryCall<'_, ElastiCacheRegion>) -> Reply {
        dispatch(asked.action, &context(asked)).await
    }

    async fn needs(
        asked: QueryCall<'_, ElastiCacheRegion>,
        depth: Depth,
    ) -> Result<Vec<Need>, ElastiCacheError> {
        permissions::needs(&context(asked), depth).await
    }

    fn wire(error: &ElastiCacheError) -> (StatusCode, &'static str) {
        error.wire()
    }
}

fn context(asked: QueryCall<'_, ElastiCacheRegion>) -> Context<'_> {
    Context {
        region: asked.region,
        account: asked.account,
        called: asked.host,
        action: asked.action,
        params: asked.params,
    }
}
