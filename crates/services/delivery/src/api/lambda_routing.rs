//! Routes Lambda's API paths. Everything except Quorate's own event source mappings is forwarded to the external Lambda endpoint.

use std::sync::Arc;

use percent_encoding::percent_decode_str;
use quorate_control::retry;
use quorate_sdk::{DelegatedIdentity, LAMBDA_ROUTES, run_jobs};
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::error::{absent, bad};
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol,
};
use quorate_wire::service::{AuthenticatedApiCall, LocalOrUpstreamHandling};
use serde_json::{Map, Value, json};

use super::mappings::MappingApiRequest;
use super::model::{Input, Op};
use crate::stream_delivery_jobs::DeliveryRegionContext;

/// Event source mappings, in all regions that this gateway serves.
pub struct EventSourceMappingService(Vec<Arc<DeliveryRegionContext>>);

impl EventSourceMappingService {
    /// Creates the service, and starts each region's delivery jobs.
    pub fn start(
        regions: impl IntoIterator<Item = DeliveryRegionContext>,
    ) -> EventSourceMappingService {
        let regions = Vec::from_iter(regions.into_iter().map(Arc::new));
        for region in &regions {
            tokio::spawn(run_jobs(region.catalog.clone(), region.clone()));
        }
        EventSourceMappingService(regions)
    }

    fn read<'a>(
        &'a self,
        parsed: &'a ParsedOperationCall<'_, Self>,
    ) -> Result<MappingApiRequest<'a>, ApiHandlerError> {
        let call = parsed.call;
        let region = self
            .0
            .iter()
            .find(|region| region.client.region == call.region)
            .ok_or_else(|| {
                ApiHandlerError::Invalid(format!("This gateway does not serve {}.", call.region))
            })?;
        Ok(MappingApiRequest {
            catalog: &region.catalog,
            client: region
                .client
                .acting_as(DelegatedIdentity::authorized(&call.access_key)),
            input: &parsed.input,
        })
    }
}

quorate_wire::into_service!(EventSourceMappingService);

impl FrameworkServiceSpec for EventSourceMappingService {
    const SIGNING_NAME: &'static str = "lambda";
    const FORMAT: ServiceProtocol = ServiceProtocol::Rest;
    const CODES: ErrorCodeTable = ErrorCodeTable {
        not_found: absent("ResourceNotFoundException"),
        conflict: (http::StatusCode::CONFLICT, "ResourceConflictException"),
        not_offered: bad("ServiceNotOffered"),
        ..ErrorCodeTable::with_invalid("InvalidParameterValueException")
    };
    type Op = Op;
    type Input = Input;

    fn decode(
        call: &AuthenticatedApiCall,
    ) -> Result<(String, Map<String, Value>), ApiHandlerError> {
        let (path, query) = call.target.split_once('?').unwrap_or((&call.target, ""));
        let found = LAMBDA_ROUTES
            .iter()
            .find_map(|(operation, method, start, name)| {
                let rest = path.strip_prefix(start)?.trim_matches('/');
                (call.method == *method
                    && rest.is_empty() == name.is_none()
                    && *operation != "GetFunction")
                    .then_some((operation, name, rest))
            });
        let (operation, name, rest) = found.ok_or_else(|| {
            ApiHandlerError::NotOffered(
                "the service lambda, except for event source mappings".into(),
            )
        })?;
        let mut members = if call.body.is_empty() {
            Map::new()
        } else {
            ServiceProtocol::Json.decode(call)?.1
        };
        let (keys, others): (Vec<_>, _) =
            form_urlencoded::parse(query.as_bytes()).partition(|(name, _)| name == "tagKeys");
        members.extend(
            others
                .into_iter()
                .map(|(name, value)| (name.into_owned(), json!(value))),
        );
        members.extend((!keys.is_empty()).then(|| {
            (
                "TagKeys".into(),
                keys.into_iter().map(|(_, key)| key).collect(),
            )
        }));
        members.extend(name.map(|name| {
            (
                name.to_owned(),
                json!(percent_decode_str(rest).decode_utf8_lossy()),
            )
        }));
        Ok(((*operation).to_owned(), members))
    }

    fn route(&self, parsed: &ParsedOperationCall<'_, Self>) -> LocalOrUpstreamHandling {
        let Ok(request) = self.read(parsed) else {
            return LocalOrUpstreamHandling::There;
        };
        match parsed.input.event_source_arn.non_empty() {
            Some(arn) if arn.starts_with("arn:aws:dynamodb:") => LocalOrUpstreamHandling::Here,
            None if parsed.operation == Op::ListEventSourceMappings
                && parsed.input.marker.get().is_none() =>
            {
                LocalOrUpstreamHandling::Both("EventSourceMappings")
            }
            None if request.is_own() => LocalOrUpstreamHandling::Here,
            _ => LocalOrUpstreamHandling::There,
        }
    }

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        self.read(parsed)?.needs(parsed.operation).await
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        let request = self.read(parsed)?;
        retry(|| request.dispatch(parsed.operation))
            .await
            .map(OperationOutput::Json)
    }
}
