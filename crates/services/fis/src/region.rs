//! The interfaces through which FIS experiments reach one region.

use std::sync::Arc;

use quorate_base::{AccountId, RegionName, ZoneName};
use quorate_control::Catalog;
use quorate_wire::framework::ApiHandlerError;
use quorate_wire::service::AwsService;

use crate::fault_injector::FaultInjector;

/// The FIS service's dependencies in one region.
pub struct FisRegionDependencies {
    /// The region's name.
    pub name: RegionName,
    /// The region's zones, in the order of their letters.
    pub zones: Vec<ZoneName>,
    /// The region's catalog.
    pub catalog: Catalog,
    /// The APIs through which FIS experiments find resources and reboot them: RDS, ElastiCache and DynamoDB.
    pub apis: Vec<Arc<dyn AwsService>>,
    /// The interface for injecting faults into the region and observing its resources.
    pub world: Arc<dyn FaultInjector>,
}

impl FisRegionDependencies {
    /// Finds the region `name`, for which an FIS call was signed. Fails if this gateway does not serve it.
    pub(crate) fn among<'a>(
        regions: &'a [Arc<FisRegionDependencies>],
        name: &RegionName,
    ) -> Result<&'a Arc<FisRegionDependencies>, ApiHandlerError> {
        let found = regions.iter().find(|region| region.name == *name);
        found.ok_or_else(|| {
            let served: Vec<&str> = regions.iter().map(|r| r.name.as_str()).collect();
            ApiHandlerError::Invalid(format!(
                "This gateway does not serve the region {name}. It serves {}.",
                served.join(", ")
            ))
        })
    }

    pub(crate) fn arn(&self, service: &str, account: &AccountId, resource: &str) -> String {
        format!("arn:aws:{service}:{}:{account}:{resource}", self.name)
    }
}
