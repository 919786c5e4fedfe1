//! Gives FIS experiments access to a gateway's regions.

use std::sync::Arc;

use quorate_base::{Boxed, RegionName};
use quorate_control::Remote;
use quorate_fis::{Fault, FaultError, FisRegion, FisService, Hold, Kind, Observation, World};
use quorate_installation::reach::GatewayRegion;
use quorate_region::transport::Caller;
use quorate_wire::service::Service;

use crate::fis::{cuts, outage, sights};

/// The clients for reaching one region.
#[derive(Clone)]
pub(super) struct RegionClients {
    pub(super) name: RegionName,
    pub(super) remote: Arc<Remote>,
    pub(super) caller: Arc<Caller>,
}

struct RegionWorld {
    own: RegionClients,
    /// All regions that the gateway serves, including the experiment's region.
    served: Vec<RegionClients>,
}

/// Creates a gateway's Fault Injection Service (FIS), which calls the other services in `apis`.
pub(crate) fn fis_service(
    regions: &[GatewayRegion],
    apis: &[Arc<dyn Service>],
) -> Arc<dyn Service> {
    let reach = |region: &GatewayRegion| RegionClients {
        name: region.name().clone(),
        remote: region.remote.clone(),
        caller: region.caller.clone(),
    };
    let of_region = |region: &GatewayRegion| {
        Arc::new(FisRegion {
            name: region.name().clone(),
            zones: region.identity.map.zones(),
            catalog: region.remote.catalog(),
            apis: apis.to_vec(),
            world: Arc::new(RegionWorld {
                own: reach(region),
                served: regions.iter().map(reach).collect(),
            }),
        })
    };
    FisService::start(regions.iter().map(of_region).collect()).into_service()
}

impl World for RegionWorld {
    fn inject<'a>(&'a self, hold: &'a Hold) -> Boxed<'a, Result<String, FaultError>> {
        match &hold.fault {
            Fault::Power { group, zone } => Box::pin(async move {
                outage::begin(&self.own, hold, group, zone).await?;
                Ok(String::new())
            }),
            Fault::Isolation(others) => {
                Box::pin(cuts::isolate(&self.own, others, &self.served, &hold.id))
            }
        }
    }

    fn undo<'a>(&'a self, hold: &'a Hold) -> Boxed<'a, Result<(), FaultError>> {
        match &hold.fault {
            Fault::Power { .. } => Box::pin(outage::end(&self.own, &hold.id)),
            Fault::Isolation(others) => {
                Box::pin(cuts::rejoin(&self.own, others, &self.served, &hold.id))
            }
        }
    }

    fn poll<'a>(
        &'a self,
        kind: Kind,
        id: &'a str,
    ) -> Boxed<'a, Result<Option<Observation>, FaultError>> {
        match kind {
            Kind::GlobalTable => Box::pin(sights::of_table(&self.own, &self.served, id)),
            _ => Box::pin(sights::of_engines(&self.own, kind, id)),
        }
    }
}
