//! The `pi` API's protocol and permissions.

use quorate_wire::access::{Need, keys};
use quorate_wire::cbor;
use quorate_wire::error::bad;
use quorate_wire::frame::{Api, Codes, Format, Output, Parsed, Refusal};
use quorate_wire::model::Operations;
use quorate_wire::protocol::Protocol;
use quorate_wire::service::Call;
use serde_json::{Map, Value, json};

use super::model::{Input, Op};
use super::reads;
use crate::query::Dimension;
use crate::region::InsightsRegion;

/// Performance Insights, in all regions that this gateway serves.
#[derive(Clone)]
pub struct InsightsService(pub Vec<InsightsRegion>);

impl InsightsService {
    pub(super) fn region(&self, call: &Call) -> Result<&InsightsRegion, Refusal> {
        self.0
            .iter()
            .find(|it| it.name == call.region)
            .ok_or_else(|| {
                Refusal::Invalid(format!("This gateway does not serve {}.", call.region))
            })
    }

    /// The IAM permissions that a Performance Insights call requires. Any action that returns SQL text also needs
    /// `pi:GetDimensionKeyDetails`.
    pub(super) async fn needs_for(
        &self,
        call: &Call,
        action: &str,
        id: &str,
        dimensions: &[&Dimension],
    ) -> Result<Vec<Need>, Refusal> {
        let instance = match self.region(call)?.instance(id).await {
            Err(Refusal::NotFound(_)) => None,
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
            Need::new(format!("pi:{action}"), arn.clone())
                .key(keys::pi::Dimensions, dimensions.iter().map(|it| it.name))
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

impl Api for InsightsService {
    const SIGNING_NAME: &'static str = "pi";
    const FORMAT: Format = Format::Any("http://pi.amazonaws.com/doc/2018-02-27/");
    // As at AWS, an unknown DB instance gets the same error code as one that the caller may not access.
    const CODES: Codes = Codes {
        not_found: bad("NotAuthorizedException"),
        ..Codes::with_invalid("InvalidArgumentException")
    };
    type Op = Op;
    type Input = Input;

    fn decode(call: &Call) -> Result<(String, Map<String, Value>), Refusal> {
        if Protocol::of(Self::SIGNING_NAME, &call.target, &call.headers) != Protocol::Cbor {
            return Format::Json.decode(call);
        }
        Ok((
            call.target
                .rsplit('/')
                .next()
                .unwrap_or_default()
                .to_owned(),
            cbor::decode(&call.body).map_err(Refusal::Unreadable)?,
        ))
    }

    async fn permissions(&self, parsed: &Parsed<'_, Self>) -> Result<Vec<Need>, Refusal> {
        self.needs_for(
            parsed.call,
            parsed.operation.name(),
            parsed.input.identifier.required_text()?,
            &parsed.input.dimensions()?,
        )
        .await
    }

    async fn perform(&self, parsed: &Parsed<'_, Self>) -> Result<Output, Refusal> {
        let input = &parsed.input;
        input.service_type.only("RDS")?;
        let region = self.region(parsed.call)?;
        let instance = region.instance(input.identifier.required_text()?).await?;
        let resource = &instance.resource_id;
        Ok(Output::Json(match parsed.operation {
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
