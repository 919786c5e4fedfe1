//! The RDS service, as the gateway calls it.

use std::sync::Arc;

use http::StatusCode;
use quorate_base::RegionName;
use quorate_wire::call_permissions::{RequiredContextLevel, RequiredPermission};
use quorate_wire::parameter_tables::QueryActionParams;
use quorate_wire::query_service::{QueryCall, QueryDispatcher, QueryServiceSpec};
use quorate_wire::service::AwsService;

use crate::dispatch::dispatch;
use crate::model::member as m;
use crate::region_dependencies::RdsRegion;
use crate::{HandlerResult, RdsError, RequestContext, permissions};

/// Engines, families, windows, and the names that RDS stores in lower case. The name of a blue/green deployment keeps its case, as
/// do those of databases and users.
#[rustfmt::skip]
const CASELESS: &[&str] = &[
    m::BlueGreenDeploymentIdentifier, m::DBClusterEndpointIdentifier, m::DBClusterIdentifier, m::DBClusterIdentifiers,
    m::DBClusterParameterGroupName, m::DBClusterSnapshotIdentifier, m::DBInstanceIdentifier, m::DBInstanceIdentifiers,
    m::DBInstanceParameterGroupName, m::DBParameterGroupFamily, m::DBParameterGroupName, m::DBProxyEndpointName,
    m::DBProxyName, m::DBSnapshotIdentifier, m::DBSubnetGroupName, m::DbClusterIdentifier, m::Engine, m::EngineName,
    m::ExcludedMembers, m::FinalDBSnapshotIdentifier, m::GlobalClusterIdentifier, m::NewDBClusterIdentifier,
    m::NewDBInstanceIdentifier, m::NewDBProxyEndpointName, m::NewDBProxyName, m::NewGlobalClusterIdentifier,
    m::OptionGroupName, m::PreferredMaintenanceWindow, m::ReplicationSourceIdentifier, m::ResourceIdentifier,
    m::SnapshotIdentifier, m::SourceDBClusterIdentifier, m::SourceDBClusterParameterGroupIdentifier,
    m::SourceDBClusterSnapshotIdentifier, m::SourceDBInstanceArn, m::SourceDBInstanceIdentifier,
    m::SourceDBParameterGroupIdentifier, m::SourceDBSnapshotIdentifier, m::SourceIdentifier, m::SourceIds,
    m::StaticMembers, m::SubscriptionName, m::TargetDBClusterParameterGroupIdentifier,
    m::TargetDBClusterParameterGroupName, m::TargetDBClusterSnapshotIdentifier, m::TargetDBInstanceIdentifier,
    m::TargetDBParameterGroupIdentifier, m::TargetDBParameterGroupName, m::TargetDBSnapshotIdentifier,
    m::TargetDbClusterIdentifier,
];

/// RDS, in all regions that a gateway serves.
#[must_use]
#[inline(never)]
pub fn rds_service(regions: Vec<RdsRegion>) -> Arc<dyn AwsService> {
    Arc::new(QueryDispatcher::<RdsApi>::new(regions))
}

/// RDS's implementation of the Query API.
struct RdsApi;

impl QueryServiceSpec for RdsApi {
    const SIGNING_NAME: &'static str = "rds";
    const NAMESPACE: &'static str = "http://rds.amazonaws.com/doc/2014-10-31/";
    const CASELESS: &'static [&'static str] = CASELESS;
    type Op = super::model::Op;
    type Region = RdsRegion;
    type Error = RdsError;

    fn name(region: &RdsRegion) -> &RegionName {
        &region.name
    }

    async fn perform(request: QueryCall<'_, RdsRegion>) -> HandlerResult {
        dispatch(request.action, &context(request)).await
    }

    async fn needs(
        request: QueryCall<'_, RdsRegion>,
        depth: RequiredContextLevel,
    ) -> Result<Vec<RequiredPermission>, RdsError> {
        permissions::needs(&context(request), depth).await
    }

    fn wire(error: &RdsError) -> (StatusCode, &'static str) {
        error.wire()
    }
}

fn context(request: QueryCall<'_, RdsRegion>) -> RequestContext<'_> {
    RequestContext {
        region: request.region,
        account: request.account,
        called: request.host,
        request: QueryActionParams {
            action: request.action,
            params: request.params.clone(),
        },
        params: request.params,
        of_cluster: false,
    }
}
