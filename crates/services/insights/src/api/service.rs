//! The `pi` API's protocol and permissions.

use quorate_wire::access::{RequiredPermission, condition_keys};
use quorate_wire::cbor;
use quorate_wire::error::bad;
use quorate_wire::frame::{
    ApiCallError, ApiFormat, ErrorCodeTable, FrameworkApi, OperationOutput, ParsedCall,
};
use quorate_wire::model::Operations;
use quorate_wire::protocol::Protocol;
use quorate_wire::service::VerifiedCall;
use serde_json::{Map, Value, json};

use super::model::{Input, Op};
use super::reads;
use crate::query::LoadDimension;
use crate::region::InsightsRegion;

/// Performance Insights, in all regions that this gateway serves.
#[derive(Clone)]
pub struct InsightsService(pub Vec<InsightsRegion>);

impl InsightsService {
    pub(super) fn region(&self, call: &VerifiedCall) -> Result<&InsightsRegion, ApiCallError> {
        self.0
            .iter()
            .find(|it| it.name == call.region)
            .ok_or_else(|| {
                ApiCallError::Invalid(format!("This gateway does not serve {}.", call.region))
            })
    }

    /// The IAM permissions that a Performance Insights call requires. Any action that returns SQL text also needs
    /// `pi:GetDimensionKeyDetails`.
    pub(super) async fn needs_for(
        &self,
        call: &VerifiedCall,
        action: &str,
        id: &str,
        dimensions: &[&LoadDimension],
    ) -> Result<Vec<RequiredPermission>, ApiCallError> {
        let instance = match self.region(call)?.instance(id).await {
            Err(ApiCallError::NotFound(_)) => None,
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

impl FrameworkApi for InsightsService {
    const SIGNING_NAME: &'static str = "pi";
    const FORMAT: ApiFormat = ApiFormat::Any("http://pi.amazonaws.com/doc/2018-02-27/");
    // As at AWS, an unknown DB instance gets the same error code as one that the caller may not access.
    const CODES: ErrorCodeTable = ErrorCodeTable {
        not_found: bad("NotAuthorizedException"),
        ..ErrorCodeTable::with_invalid("InvalidArgumentException")
    };
    type Op = Op;
    type Input = Input;

    fn decode(call: &VerifiedCall) -> Result<(String, Map<String, Value>), ApiCallError> {
        if Protocol::of(Self::SIGNING_NAME, &call.target, &call.headers) != Protocol::Cbor {
            return ApiFormat::Json.decode(call);
        }
        Ok((
            call.target
                .rsplit('/')
                .next()
                .unwrap_or_default()
                .to_owned(),
            cbor::decode(&call.body).map_err(ApiCallError::Unreadable)?,
        ))
    }

    async fn permissions(
        &self,
        parsed: &ParsedCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiCallError> {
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
        parsed: &ParsedCall<'_, Self>,
    ) -> Result<OperationOutput, ApiCallError> {
        let input = &parsed.input;
        input.service_type.only("RDS")?;
        let region = self.region(parsed.call)?;
        let instance = region.instance(input.identifier.required_text()?).await?;
        let resource = &instance.resource_id;
        Ok(OperationOutput::Json(match parsed.operation {
            Op::GetResourceMetrics => reads::metrics(region, &instance, input).await?,
            Op::DescribeDimensionKeys => reads::keys(region, resource, input).await?,
            Op::GetDimensionKeyDetails => reads::details(region, resource, input).await?,
            Op::ListAvailableResourceDimensions => reads::available_dimensions(input),
            Op::ListAvailableResourceMetrics => reads::available_metrics(input),
            Op::GetResourceMetadata => {
                json!({ "Identifier": resource, "Features": { "SQL_DIGEST_STATISTICS": { "Status": "UNSUPPORTED" } } })
            }
        }))
    }
}
