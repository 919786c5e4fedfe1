//! The `pi` API's protocol and permissions.

use quorate_wire::call_permissions::{RequiredPermission, condition_keys};
use quorate_wire::cbor;
use quorate_wire::error::bad;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol,
};
use quorate_wire::model::OperationEnum;
use quorate_wire::protocol::AwsWireProtocol;
use quorate_wire::service::AuthenticatedApiCall;
use serde_json::{Map, Value, json};

use super::model::{Input, Op};
use super::operations;
use crate::history_quorum_client::InsightsRegionDependencies;
use crate::load_grouping::LoadDimension;

/// Performance Insights, in all regions that this gateway serves.
#[derive(Clone)]
pub struct InsightsService(pub Vec<InsightsRegionDependencies>);

impl InsightsService {
    pub(super) fn region(
        &self,
        call: &AuthenticatedApiCall,
    ) -> Result<&InsightsRegionDependencies, ApiHandlerError> {
        self.0
            .iter()
            .find(|it| it.name == call.region)
            .ok_or_else(|| {
                ApiHandlerError::Invalid(format!("This gateway does not serve {}.", call.region))
            })
    }

    /// The IAM permissions that a Performance Insights call requires. Any action that returns SQL text also needs
    /// `pi:GetDimensionKeyDetails`.
    pub(super) async fn needs_for(
        &self,
        call: &AuthenticatedApiCall,
        action: &str,
        id: &str,
        dimensions: &[&LoadDimension],
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let instance = match self.region(call)?.instance(id).await {
            Err(ApiHandlerError::NotFound(_)) => None,
            found => Some(found?),
        };
        let arn = format!(
            "arn:aws:pi:{}:{}:metrics/rds/{}",
            call.region,
            call.account,
            instance.as_ref().map_or(id, |it| &it.resource_id)
        );
        let for_texts = Some(Op::GetDimensionKeyDetails.name())
            .filter(|name| *name != action && dimensions.iter().any(|it| it.is_statement()));
        let need = |action| {
            RequiredPermission::new(format!("pi:{action}"), arn.clone())
                .key(
                    condition_keys::pi::Dimensions,
                    dimensions.iter().map(|it| it.name),
                )
                .resource_tags(
                    instance
                        .iter()
                        .flat_map(|it| &it.tags)
                        .map(|tag| (&tag.key, &tag.value)),
                )
        };
        Ok([action].into_iter().chain(for_texts).map(need).collect())
    }
}

quorate_wire::into_service!(InsightsService);

impl FrameworkServiceSpec for InsightsService {
    const SIGNING_NAME: &'static str = "pi";
    const FORMAT: ServiceProtocol = ServiceProtocol::Any("http://pi.amazonaws.com/doc/2018-02-27/");
    // As at AWS, an unknown DB instance gets the same error code as one that the caller may not access.
    const CODES: ErrorCodeTable = ErrorCodeTable {
        not_found: bad("NotAuthorizedException"),
        ..ErrorCodeTable::with_invalid("InvalidArgumentException")
    };
    type Op = Op;
    type Input = Input;

    fn decode(
        call: &AuthenticatedApiCall,
    ) -> Result<(String, Map<String, Value>), ApiHandlerError> {
        if AwsWireProtocol::of(Self::SIGNING_NAME, &call.target, &call.headers)
            != AwsWireProtocol::Cbor
        {
            return ServiceProtocol::Json.decode(call);
        }
        Ok((
            call.target
                .rsplit('/')
                .next()
                .unwrap_or_default()
                .to_owned(),
            cbor::decode(&call.body).map_err(ApiHandlerError::Unreadable)?,
        ))
    }

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        self.needs_for(
            parsed.call,
            parsed.operation.name(),
            parsed.input.identifier.required_text()?,
            &parsed.input.dimensions()?,
        )
        .await
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        let input = &parsed.input;
        input.service_type.only("RDS")?;
        let region = self.region(parsed.call)?;
        let instance = region.instance(input.identifier.required_text()?).await?;
        let resource = &instance.resource_id;
        Ok(OperationOutput::Json(match parsed.operation {
            Op::GetResourceMetrics => operations::metrics(region, &instance, input).await?,
            Op::DescribeDimensionKeys => operations::keys(region, resource, input).await?,
            Op::GetDimensionKeyDetails => operations::details(region, resource, input).await?,
            Op::ListAvailableResourceDimensions => operations::available_dimensions(input),
            Op::ListAvailableResourceMetrics => operations::available_metrics(input),
            Op::GetResourceMetadata => {
                json!({ "Identifier": resource, "Features": { "SQL_DIGEST_STATISTICS": { "Status": "UNSUPPORTED" } } })
            }
        }))
    }
}
