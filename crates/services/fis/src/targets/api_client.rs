//! The client through which an FIS experiment calls the gateway's other services.

use serde_json::Value;

use quorate_base::AccountId;
use quorate_wire::in_process_client::{InProcessClient, RDS, ServiceErrorResponse};

use crate::fault_injector::FaultError;
use crate::region::FisRegionDependencies;

pub(crate) struct ExperimentApiClient<'a> {
    pub(crate) region: &'a FisRegionDependencies,
    pub(crate) account: &'a AccountId,
    /// The experiment's id, which its API calls use as their request id.
    pub(crate) experiment: &'a str,
}

impl From<ServiceErrorResponse> for FaultError {
    fn from(refused: ServiceErrorResponse) -> FaultError {
        FaultError(refused.to_string())
    }
}

impl ExperimentApiClient<'_> {
    pub(super) fn client(&self) -> InProcessClient<'_> {
        InProcessClient {
            services: &self.region.apis,
            region: &self.region.name,
            account: self.account,
            request_id: self.experiment,
        }
    }

    pub(crate) async fn rds(
        &self,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<Value, ServiceErrorResponse> {
        self.client().query(RDS, action, parameters).await
    }
}
