//! The service: from a call to its operation, and from a refusal to AWS's code.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use serde_json::{Value, json};

use quorate_control::retry;
use quorate_wire::access::{Depth, Needs, Operation};
use quorate_wire::error::FrontDoorError;
use quorate_wire::service::{Answer, Call, Service};

use crate::api::request::Request;
use crate::api::{experiments, offers, rights, tagging, templates};
use crate::refusal::Refusal;
use crate::region::FisRegion;
use crate::run::sweep;

/// AWS FIS for some regions.
pub struct FisService {
    regions: Vec<Arc<FisRegion>>,
}

impl FisService {
    /// Also starts a task for each region, which ends the experiments that a gateway left behind.
    #[must_use]
    pub fn start(regions: Vec<Arc<FisRegion>>) -> FisService {
        for region in &regions {
            tokio::spawn(sweep(region.clone()));
        }
        FisService { regions }
    }

    fn read<'a>(&'a self, call: &'a Call) -> Result<Request<'a>, Refusal> {
        Request::read(FisRegion::among(&self.regions, &call.region)?, call)
    }

    async fn answer(&self, call: &Call) -> Result<Value, Refusal> {
        let request = self.read(call)?;
        retry(|| dispatch(&request)).await
    }
}

async fn dispatch(request: &Request<'_>) -> Result<Value, Refusal> {
    match request.operation {
        "CreateExperimentTemplate" => templates::create(request).await,
        "GetExperimentTemplate" => templates::get(request).await,
        "ListExperimentTemplates" => templates::list(request).await,
        "UpdateExperimentTemplate" => templates::update(request).await,
        "DeleteExperimentTemplate" => templates::delete(request).await,
        "StartExperiment" => experiments::start(request).await,
        "GetExperiment" => experiments::get(request).await,
        "ListExperiments" => experiments::list(request).await,
        "StopExperiment" => experiments::stop(request).await,
        "ListExperimentResolvedTargets" => experiments::resolved_targets(request).await,
        "GetAction" => offers::action(request),
        "ListActions" => offers::actions(request),
        "GetTargetResourceType" => offers::resource_type(request),
        "ListTargetResourceTypes" => offers::resource_types(request),
        "ListTagsForResource" => tagging::list(request).await,
        "TagResource" => tagging::tag(request).await,
        "UntagResource" => tagging::untag(request).await,
        _ => Err(Refusal::Unknown(String::from(
            "Quorate's FIS does not offer this operation. It has no safety levers and no target accounts.",
        ))),
    }
}

impl Service for FisService {
    fn signing_name(&self) -> &'static str {
        "fis"
    }

    fn operation(&self, call: &Call) -> Option<Operation> {
        Some(Operation::named(self.read(call).ok()?.operation))
    }

    fn needs<'a>(&'a self, call: &'a Call, _: Depth) -> Needs<'a> {
        let needs = async { rights::needs(&self.read(call)?).await };
        Box::pin(async {
            needs.await.map_err(|refusal| {
                let (status, code) = code_of(&refusal);
                FrontDoorError {
                    status,
                    code,
                    message: refusal.to_string(),
                }
            })
        })
    }

    fn call(&self, call: Call) -> Answer<'_> {
        Box::pin(async move {
            match self.answer(&call).await {
                Ok(body) => respond(StatusCode::OK, &body),
                Err(refusal) => {
                    let (status, code) = code_of(&refusal);
                    failure(status, code, &refusal.to_string())
                }
            }
        })
    }

    fn refuse(&self, _request_id: &str, error: &FrontDoorError) -> Response<Bytes> {
        failure(error.status, error.code, &error.message)
    }
}

fn code_of(refusal: &Refusal) -> (StatusCode, &'static str) {
    match refusal {
        Refusal::Invalid(_) => (StatusCode::BAD_REQUEST, "ValidationException"),
        Refusal::NotFound(_) => (StatusCode::NOT_FOUND, "ResourceNotFoundException"),
        Refusal::Conflict(_) => (StatusCode::CONFLICT, "ConflictException"),
        Refusal::Quota(_) => (
            StatusCode::PAYMENT_REQUIRED,
            "ServiceQuotaExceededException",
        ),
        Refusal::Unknown(_) => (StatusCode::BAD_REQUEST, "UnknownOperationException"),
        Refusal::Catalog(_) => (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable"),
    }
}

fn failure(status: StatusCode, code: &'static str, message: &str) -> Response<Bytes> {
    let mut response = respond(status, &json!({ "message": message }));
    let code = HeaderValue::from_static(code);
    response.headers_mut().insert("x-amzn-errortype", code);
    response
}

fn respond(status: StatusCode, body: &Value) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body.to_string()));
    *response.status_mut() = status;
    let kind = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
