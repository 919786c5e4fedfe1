//! Gives FIS experiments access to a gateway's regions.

use std::sync::Arc;

use quorate_base::{BoxedFuture, RegionName};
use quorate_control::RemoteCatalog;
use quorate_fis::{
    FaultError, FaultInjector, FisRegionDependencies, FisService, ResourceObservation,
    ReversibleFault, SharedFaultClaim, TargetKind,
};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_region::transport::RpcClient;
use quorate_wire::service::AwsService;

use crate::fis::{cache_outage, observations, region_link_cuts};

/// The clients for reaching one region.
#[derive(Clone)]
pub(super) struct FisRegionClients {
    pub(super) name: RegionName,
    pub(super) remote: Arc<RemoteCatalog>,
    pub(super) caller: Arc<RpcClient>,
}

struct FisRegionFaultInjector {
    own: FisRegionClients,
    /// All regions that the gateway serves, including the experiment's region.
    served: Vec<FisRegionClients>,
}

/// Creates a gateway's Fault Injection Service (FIS), which calls the other services in `apis`.
pub(crate) fn fis_service(
    regions: &[GatewayInternalRpcClients],
    apis: &[Arc<dyn AwsService>],
) -> Arc<dyn AwsService> {
    let reach = |region: &GatewayInternalRpcClients| FisRegionClients {
        name: region.name().clone(),
        remote: region.remote.clone(),
        caller: region.caller.clone(),
    };
    let of_region = |region: &GatewayInternalRpcClients| {
        Arc::new(FisRegionDependencies {
            name: region.name().clone(),
            zones: region.identity.map.zones(),
            catalog: region.remote.catalog(),
            apis: apis.to_vec(),
            world: Arc::new(FisRegionFaultInjector {
                own: reach(region),
                served: regions.iter().map(reach).collect(),
            }),
        })
    };
    FisService::start(regions.iter().map(of_region).collect()).into_service()
}

impl FaultInjector for FisRegionFaultInjector {
    fn inject<'a>(
        &'a self,
        hold: &'a SharedFaultClaim,
    ) -> BoxedFuture<'a, Result<String, FaultError>> {
        match &hold.fault {
            ReversibleFault::Power { group, zone } => Box::pin(async move {
                cache_outage::begin(&self.own, hold, group, zone).await?;
                Ok(String::new())
            }),
            ReversibleFault::Isolation(others) => Box::pin(region_link_cuts::isolate(
                &self.own,
                others,
                &self.served,
                &hold.id,
            )),
        }
    }

    fn undo<'a>(&'a self, hold: &'a SharedFaultClaim) -> BoxedFuture<'a, Result<(), FaultError>> {
        match &hold.fault {
            ReversibleFault::Power { .. } => Box::pin(cache_outage::end(&self.own, &hold.id)),
            ReversibleFault::Isolation(others) => Box::pin(region_link_cuts::rejoin(
                &self.own,
                others,
                &self.served,
                &hold.id,
            )),
        }
    }

    fn poll<'a>(
        &'a self,
        kind: TargetKind,
        id: &'a str,
    ) -> BoxedFuture<'a, Result<Option<ResourceObservation>, FaultError>> {
        match kind {
            TargetKind::GlobalTable => {
                Box::pin(observations::of_table(&self.own, &self.served, id))
            }
            _ => Box::pin(observations::of_engines(&self.own, kind, id)),
        }
    }
}
