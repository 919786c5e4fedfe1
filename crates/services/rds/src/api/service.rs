//! The RDS service, as the gateway calls it.

use http::StatusCode;
use quorate_base::RegionName;
use quorate_wire::access::{Depth, Need};
use quorate_wire::members::Request;
use quorate_wire::query_service::{QueryApi, QueryCall, QueryService};

use crate::api::dispatch::dispatch;
use crate::api::region::RdsRegion;
use crate::api::{Context, RdsError, Reply, permissions};

/// RDS, in all regions that a gateway serves.
pub type RdsService = QueryService<RdsApi>;

/// RDS's implementation of the Query API.
pub struct RdsApi;

impl QueryApi for RdsApi {
    const SIGNING_NAME: &'static str = "rds";
    const NAMESPACE: &'static str = "http://rds.amazonaws.com/doc/2014-10-31/";
    type Op = super::model::Op;
    type Region = RdsRegion;
    type Error = RdsError;

    fn name(region: &RdsRegion) -> &RegionName {
        &region.name
    }

    async fn perform(asked: QueryCall<'_, RdsRegion>) -> Reply {
        dispatch(asked.action, &context(asked)).await
    }

    async fn needs(asked: QueryCall<'_, RdsRegion>, depth: Depth) -> Result<Vec<Need>, RdsError> {
        permissions::needs(&context(asked), depth).await
    }

    fn wire(error: &RdsError) -> (StatusCode, &'static str) {
        error.wire()
    }
}

fn context(asked: QueryCall<'_, RdsRegion>) -> Context<'_> {
    Context {
        region: asked.region,
        account: asked.account,
        called: asked.host,
        request: Request {
            action: asked.action,
            params: asked.params.clone(),
        },
        params: asked.params,
        of_cluster: false,
    }
}
