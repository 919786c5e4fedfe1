//! Dispatches FIS's API calls to their operations.

use std::sync::Arc;

use http::StatusCode;
use quorate_wire::access::Need;
use quorate_wire::frame::{Api, Codes, Format, Output, Parsed, Refusal};
use serde_json::Map;
use serde_json::Value;

use quorate_control::retry;
use quorate_wire::service::Call;

use crate::api::model::{Input, Op};
use crate::api::request::Request;
use crate::api::{experiments, offers, permissions, tagging, templates};
use crate::region::FisRegion;
use crate::run::sweep;

/// AWS FIS for some regions.
pub struct FisService {
    regions: Vec<Arc<FisRegion>>,
}

impl FisService {
    /// Creates the service, and starts a task for each region that ends the experiments whose gateway has died.
    #[must_use]
    pub fn start(regions: Vec<Arc<FisRegion>>) -> FisService {
        for region in &regions {
            tokio::spawn(sweep(region.clone()));
        }
        FisService { regions }
    }

    fn read<'a>(&'a self, parsed: &'a Parsed<'a, Self>) -> Result<Request<'a>, Refusal> {
        let call = parsed.call;
        Ok(Request {
            region: FisRegion::among(&self.regions, &call.region)?,
            account: &call.account,
            operation: parsed.operation,
            input: &parsed.input,
            body: &call.body,
        })
    }
}

async fn dispatch(request: &Request<'_>) -> Result<Value, Refusal> {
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
        Op::GetAction => offers::action(request),
        Op::ListActions => offers::actions(request),
        Op::GetTargetResourceType => offers::resource_type(request),
        Op::ListTargetResourceTypes => offers::resource_types(request),
        Op::ListTagsForResource => tagging::list(request).await,
        Op::TagResource | Op::UntagResource => tagging::change(request).await,
    }
}

quorate_wire::into_service!(FisService);

impl Api for FisService {
    const SIGNING_NAME: &'static str = "fis";
    const FORMAT: Format = Format::Rest;
    const CODES: Codes = Codes {
        not_found: (StatusCode::NOT_FOUND, "ResourceNotFoundException"),
        quota: (
            StatusCode::PAYMENT_REQUIRED,
            "ServiceQuotaExceededException",
        ),
        ..Codes::with_invalid("ValidationException")
    };
    type Op = Op;
    type Input = Input;

    fn decode(call: &Call) -> Result<(String, Map<String, Value>), Refusal> {
        super::routes::decode(call)
    }

    async fn permissions(&self, parsed: &Parsed<'_, Self>) -> Result<Vec<Need>, Refusal> {
        permissions::needs(&self.read(parsed)?).await
    }

    async fn perform(&self, parsed: &Parsed<'_, Self>) -> Result<Output, Refusal> {
        let request = self.read(parsed)?;
        retry(|| dispatch(&request)).await.map(Output::Json)
    }
}
