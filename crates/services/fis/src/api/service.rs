//! Dispatches FIS's API calls to their operations.

use std::sync::Arc;

use http::StatusCode;
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol,
};
use serde_json::Map;
use serde_json::Value;

use quorate_control::retry;
use quorate_wire::service::AuthenticatedApiCall;

use crate::api::model::{Input, Op};
use crate::api::request::FisRequest;
use crate::api::{experiments, permissions, supported_actions, tagging, templates};
use crate::region::FisRegionDependencies;
use crate::run::sweep;

/// AWS FIS for some regions.
pub struct FisService {
    regions: Vec<Arc<FisRegionDependencies>>,
}

impl FisService {
    /// Creates the service, and starts a task for each region that ends the experiments whose gateway has died.
    #[must_use]
    pub fn start(regions: Vec<Arc<FisRegionDependencies>>) -> FisService {
        for region in &regions {
            tokio::spawn(sweep(region.clone()));
        }
        FisService { regions }
    }

    fn read<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'a, Self>,
    ) -> Result<FisRequest<'a>, ApiHandlerError> {
        let call = parsed.call;
        Ok(FisRequest {
            region: FisRegionDependencies::among(&self.regions, &call.region)?,
            account: &call.account,
            operation: parsed.operation,
            input: &parsed.input,
            body: &call.body,
        })
    }
}

async fn dispatch(request: &FisRequest<'_>) -> Result<Value, ApiHandlerError> {
    match request.operation {
        Op::CreateExperimentTemplate => templates::create(request).await,
        Op::GetExperimentTemplate => templates::get(request).await,
        Op::ListExperimentTemplates => templates::list(request).await,
        Op::UpdateExperimentTemplate => templates::update(request).await,
        Op::DeleteExperimentTemplate => templates::delete(request).await,
        Op::StartExperiment => experiments::start(request).await,
        Op::GetExperiment => experiments::get(request).await,
        Op::ListExperiments => experiments::list(request).await,
        Op::StopExperiment => experiments::stop(request).await,
        Op::ListExperimentResolvedTargets => experiments::resolved_targets(request).await,
        Op::GetAction => supported_actions::action(request),
        Op::ListActions => supported_actions::actions(request),
        Op::GetTargetResourceType => supported_actions::resource_type(request),
        Op::ListTargetResourceTypes => supported_actions::resource_types(request),
        Op::ListTagsForResource => tagging::list(request).await,
        Op::TagResource | Op::UntagResource => tagging::change(request).await,
    }
}

quorate_wire::into_service!(FisService);

impl FrameworkServiceSpec for FisService {
    const SIGNING_NAME: &'static str = "fis";
    const FORMAT: ServiceProtocol = ServiceProtocol::Rest;
    const CODES: ErrorCodeTable = ErrorCodeTable {
        not_found: (StatusCode::NOT_FOUND, "ResourceNotFoundException"),
        quota: (
            StatusCode::PAYMENT_REQUIRED,
            "ServiceQuotaExceededException",
        ),
        ..ErrorCodeTable::with_invalid("ValidationException")
    };
    type Op = Op;
    type Input = Input;

    fn decode(
        call: &AuthenticatedApiCall,
    ) -> Result<(String, Map<String, Value>), ApiHandlerError> {
        super::routes::decode(call)
    }

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        permissions::needs(&self.read(parsed)?).await
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        let request = self.read(parsed)?;
        retry(|| dispatch(&request))
            .await
            .map(OperationOutput::Json)
    }
}
