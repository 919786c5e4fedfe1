//! The client through which an FIS experiment calls the gateway's other services.

use serde_json::Value;

use quorate_base::AccountId;
use quorate_wire::client::{Client, RDS, Refused};

use crate::region::FisRegion;
use crate::world::FaultError;

pub(crate) struct Apis<'a> {
    pub(crate) region: &'a FisRegion,
    pub(crate) account: &'a AccountId,
    /// The experiment's id, which its API calls use as their request id.
    pub(crate) experiment: &'a str,
}

impl From<Refused> for FaultError {
    fn from(refused: Refused) -> FaultError {
        FaultError(refused.to_string())
    }
}

impl Apis<'_> {
    pub(super) fn client(&self) -> Client<'_> {
        Client {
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
    ) -> Result<Value, Refused> {
        self.client().query(RDS, action, parameters).await
    }
}
