//! Dispatch, and the choice between our stacks and those of the forwarded endpoint.

use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use quorate_base::RegionName;
use quorate_control::retry;
use quorate_sdk::{CallRouting, DelegatedIdentity, run_jobs};
use quorate_templates::json_values::{fields, text};
use quorate_wire::call_permissions::{
    AuditedOperation, RequiredContextLevel, RequiredPermission, RequiredPermissionsFuture,
};
use quorate_wire::error::{ApiRequestRejection, bad};
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, OperationResult,
    ParsedOperationCall, ServiceProtocol,
};
use quorate_wire::model::OperationEnum;
use quorate_wire::service::{
    ApiResponseFuture, AuthenticatedApiCall, AwsService, LocalOrUpstreamHandling,
};
use quorate_wire::sigv4::CredentialScope;
use quorate_wire::xml::XmlElement;
use serde_json::{Value, json};

use super::model::{Input, Op};
use super::request_resolution::CloudFormationRequest;
use crate::region_stacks::CloudFormationRegion;

const NAME: &str = "cloudformation";

struct ServedRegions(Vec<Arc<CloudFormationRegion>>);

impl ServedRegions {
    fn region(
        &self,
        call: &AuthenticatedApiCall,
    ) -> Result<&Arc<CloudFormationRegion>, ApiHandlerError> {
        self.0
            .iter()
            .find(|region| region.client.region == call.region)
            .ok_or_else(|| {
                ApiHandlerError::Invalid(format!("This gateway does not serve {}.", call.region))
            })
    }

    async fn read<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'_, Self>,
    ) -> Result<CloudFormationRequest<'a>, ApiHandlerError> {
        let region = self.region(parsed.call)?;
        region.catalog.current_view().await?;
        let scope = CredentialScope::peek(&parsed.call.target, &parsed.call.headers);
        let claimed = scope.and_then(|scope| scope.region.parse::<RegionName>().ok());
        Ok(CloudFormationRequest {
            claimed_region: claimed
                .filter(|it| *it != region.client.region)
                .map(|it| it.to_string()),
            region,
            input: &parsed.input,
            client: region
                .client
                .acting_as(DelegatedIdentity::of(parsed.call, NAME)),
        })
    }
}

async fn dispatch(operation: Op, request: CloudFormationRequest<'_>) -> OperationResult {
    match operation {
        Op::CreateStack => request.create_stack().await,
        Op::UpdateStack => request.update_stack().await,
        Op::DeleteStack => request.delete_stack().await,
        Op::CancelUpdateStack | Op::ContinueUpdateRollback | Op::RollbackStack => {
            request.roll_back(operation).await
        }
        Op::UpdateTerminationProtection => request.protect().await,
        Op::SetStackPolicy => request.set_policy().await,
        Op::GetStackPolicy => request.get_policy(),
        Op::DetectStackDrift => request.detect_stack_drift().await,
        Op::DetectStackResourceDrift => request.detect_resource_drift().await,
        Op::DescribeStackDriftDetectionStatus => request.describe_drift_detection(),
        Op::DescribeStackResourceDrifts => request.describe_resource_drifts(),
        Op::CreateChangeSet => request.create_change_set().await,
        Op::ExecuteChangeSet => request.execute_change_set().await,
        Op::DeleteChangeSet => request.delete_change_set().await,
        Op::DescribeChangeSet => request.describe_change_set(),
        Op::ListChangeSets => request.list_change_sets(),
        Op::DescribeStacks => request.describe_stacks(),
        Op::ListStacks => request.list_stacks(),
        Op::DescribeStackEvents => request.describe_events(),
        Op::DescribeStackResource | Op::DescribeStackResources | Op::ListStackResources => {
            request.describe_resources(operation)
        }
        Op::GetTemplate => request.get_template(),
        Op::GetTemplateSummary | Op::ValidateTemplate => request.summarize().await,
        Op::ListExports => request.list_exports(),
        Op::ListImports => request.list_imports(),
    }
}

fn elements(value: &Value) -> Vec<XmlElement> {
    fields(value)
        .filter(|(_, field)| !field.is_null())
        .map(|(name, field)| element(name, field))
        .collect()
}

fn element(name: &str, value: &Value) -> XmlElement {
    match value {
        Value::Object(_) => XmlElement::new(name.to_owned()).with_all(elements(value)),
        Value::Array(items) => XmlElement::new(name.to_owned())
            .with_all(items.iter().map(|item| element("member", item))),
        // Replace CRLF: the XML writer cannot encode a carriage return, and would put U+FFFD into a template.
        scalar => XmlElement::text(name.to_owned(), text(scalar).replace("\r\n", "\n")),
    }
}

impl FrameworkServiceSpec for ServedRegions {
    const SIGNING_NAME: &'static str = NAME;
    const FORMAT: ServiceProtocol =
        ServiceProtocol::Query("http://cloudformation.amazonaws.com/doc/2010-05-15/");
    const CODES: ErrorCodeTable = ErrorCodeTable {
        not_found: bad("ValidationError"),
        conflict: bad("AlreadyExistsException"),
        not_offered: bad("ServiceNotOffered"),
        ..ErrorCodeTable::with_invalid("ValidationError")
    };
    type Op = Op;
    type Input = Input;

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        self.read(parsed).await?.needs(parsed.operation)
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        let result =
            retry(|| async { dispatch(parsed.operation, self.read(parsed).await?).await }).await?;
        Ok(OperationOutput::Xml(elements(&result)))
    }
}

/// CloudFormation, in all regions that this gateway serves. A stack that the forwarded endpoint already has stays there.
pub struct CloudFormationService(ServedRegions);

impl CloudFormationService {
    /// Creates the service, and starts each region's stack jobs.
    pub fn start(regions: impl IntoIterator<Item = CloudFormationRegion>) -> CloudFormationService {
        let regions = Vec::from_iter(regions.into_iter().map(Arc::new));
        for region in &regions {
            tokio::spawn(run_jobs(region.catalog.clone(), region.clone()));
        }
        CloudFormationService(ServedRegions(regions))
    }

    /// The external CloudFormation endpoint's response, if only that endpoint has the call's stack or change set. After any error,
    /// the call is served here.
    async fn forward_if_external(&self, call: &AuthenticatedApiCall) -> Option<Response<Bytes>> {
        let region = self
            .0
            .region(call)
            .ok()
            .filter(|region| region.client.endpoints.forwards(NAME))?;
        let (operation, members) = ServedRegions::decode(call).ok()?;
        let parsed = ParsedOperationCall::new(call, Op::parse(&operation)?, members).ok()?;
        if self
            .0
            .read(&parsed)
            .await
            .ok()?
            .find_stack()
            .ok()?
            .is_some()
        {
            return None;
        }
        let (probe, input) = match parsed.input.stack_name.text() {
            Some(name) => ("DescribeStacks", json!({ "StackName": name })),
            None => (
                "DescribeChangeSet",
                json!({ "ChangeSetName": parsed.input.change_set_name.text()? }),
            ),
        };
        region
            .client
            .routed(CallRouting::Forwarded)
            .call(NAME, probe, &input)
            .await
            .ok()?;
        let answer = region
            .client
            .endpoints
            .send(
                &DelegatedIdentity::of(call, NAME),
                CallRouting::Forwarded,
                NAME,
                call.clone(),
            )
            .await;
        Some(answer.unwrap_or_else(|error| self.refuse(&call.request_id, &error)))
    }
}

impl AwsService for CloudFormationService {
    fn signing_name(&self) -> &'static str {
        NAME
    }

    /// Decides whether a call is served here or forwarded. The forwarded endpoint does not know our stacks, so it gets no call
    /// that names one.
    fn side(&self, call: &AuthenticatedApiCall) -> LocalOrUpstreamHandling {
        let Ok(region) = self.0.region(call) else {
            return LocalOrUpstreamHandling::There;
        };
        let name = ServedRegions::decode(call)
            .ok()
            .and_then(|(_, members)| members.get("StackName").map(text));
        if name.is_some_and(|name| matches!(region.find(&name), Ok(Some(_)))) {
            LocalOrUpstreamHandling::Here
        } else {
            self.0.side(call)
        }
    }

    fn operation(&self, call: &AuthenticatedApiCall) -> Option<AuditedOperation> {
        self.0.operation(call)
    }

    fn needs<'a>(
        &'a self,
        call: &'a AuthenticatedApiCall,
        depth: RequiredContextLevel,
    ) -> RequiredPermissionsFuture<'a> {
        self.0.needs(call, depth)
    }

    fn call(&self, call: AuthenticatedApiCall) -> ApiResponseFuture<'_> {
        Box::pin(async move {
            match self.forward_if_external(&call).await {
                Some(answer) => answer,
                None => self.0.call(call).await,
            }
        })
    }

    fn refuse(&self, request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
        self.0.refuse(request_id, error)
    }
}
