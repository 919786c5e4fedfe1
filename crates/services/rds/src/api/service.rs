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

    async fn perform(request: QueryCall<'_, RdsRegion>) -> Reply {
        dispatch(request.action, &context(request)).await
    }

    async fn needs(request: QueryCall<'_, RdsRegion>, depth: Depth) -> Result<Vec<Need>, RdsError> {
        permissions::needs(&context(request), depth).await
    }

    fn wire(error: &RdsError) -> (StatusCode, &'static str) {
        error.wire()
    }
}

fn context(request: QueryCall<'_, RdsRegion>) -> Context<'_> {
    Context {
        region: request.region,
        account: request.account,
        called: request.host,
        request: Request {
            action: request.action,
            params: request.params.clone(),
        },
        params: request.params,
        of_cluster: false,
    }
}
