//! The operations of the Resource Groups Tagging API. As at AWS, reading needs only `tag:Get…`, and a change also needs each
//! resource's own permission.

use std::collections::{BTreeMap, BTreeSet};

use quorate_sdk::{ApiError, CallRouting, DelegatedIdentity, RegionApiClient};
use quorate_wire::call_permissions::{RequiredPermission, condition_keys};
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, OperationResult,
    ParsedOperationCall, ServiceProtocol, TagChange, TagMap, TokenPageRequest, require,
};
use quorate_wire::in_process_client::{text, texts};
use quorate_wire::model::OperationEnum;
use serde_json::{Value, json};

use crate::model::{Input, Op};
use crate::taggable_services::{API, SOURCES, forwarded};

const CHANGED_MAX: usize = 20;

/// The service, with a client for each region that this gateway serves.
pub struct TaggingService(pub Vec<RegionApiClient>);

quorate_wire::into_service!(TaggingService);

impl FrameworkServiceSpec for TaggingService {
    const SIGNING_NAME: &'static str = "tagging";
    const FORMAT: ServiceProtocol = ServiceProtocol::Json11;
    const CODES: ErrorCodeTable = ErrorCodeTable::with_invalid("InvalidParameterException");
    type Op = Op;
    type Input = Input;

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let Input { tags, tag_keys, .. } = &parsed.input;
        let need = RequiredPermission::new(format!("tag:{}", parsed.operation.name()), "*");
        Ok(vec![
            need.request_tags(TagChange::read(tags, tag_keys)?.added)
                .key(condition_keys::aws::TagKeys, tag_keys.items()),
        ])
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        let ParsedOperationCall {
            call,
            input,
            operation,
            ..
        } = parsed;
        let client = self
            .0
            .iter()
            .find(|client| client.region == call.region)
            .ok_or_else(|| {
                ApiHandlerError::Invalid(format!("This gateway does not serve {}.", call.region))
            })?;
        if matches!(operation, Op::TagResources | Op::UntagResources) {
            return change(
                client,
                DelegatedIdentity::of(call, "tag"),
                *operation,
                input,
            )
            .await
            .map(OperationOutput::Json);
        }
        let pager = TokenPageRequest::new(
            input.resources_per_page.within(1..=100)?.unwrap_or(100),
            &input.pagination_token,
        )?;
        let client = client
            .acting_as(DelegatedIdentity::authorized(&call.access_key))
            .routed(CallRouting::Own);
        let all = find(&client, input)
            .await
            .map_err(|error| ApiHandlerError::Unavailable(error.to_string()))?;
        let words = |all: BTreeSet<&String>| {
            pager.cut(all.into_iter().map(|word| (word.clone(), json!(word))))
        };
        let (name, (items, token)) = match operation {
            Op::GetTagKeys => (
                "TagKeys",
                words(all.values().flat_map(TagMap::keys).collect()),
            ),
            Op::GetTagValues => {
                let key = input.key.required()?;
                (
                    "TagValues",
                    words(all.values().filter_map(|tags| tags.get(key)).collect()),
                )
            }
            _ => (
                "ResourceTagMappingList",
                pager.cut(
                    all.iter()
                        .map(|(arn, tags)| (arn.clone(), resource_view(arn, tags))),
                ),
            ),
        };
        Ok(OperationOutput::Json(
            json!({ name: items, "PaginationToken": token.unwrap_or_default() }),
        ))
    }
}

fn resource_view(arn: &str, tags: &TagMap) -> Value {
    let tags = tags
        .iter()
        .map(|(key, value)| json!({ "Key": key, "Value": value }));
    json!({ "ResourceARN": arn, "Tags": Vec::from_iter(tags) })
}

async fn find(
    client: &RegionApiClient,
    input: &Input,
) -> Result<BTreeMap<String, TagMap>, ApiError> {
    let types = input.resource_type_filters.items();
    let mut all = if client.endpoints.forwards("tagging") {
        forwarded(client, types).await?
    } else {
        BTreeMap::new()
    };
    for source in SOURCES.iter().filter(|source| {
        types.is_empty() || types.iter().any(|kind| kind.starts_with(source.service))
    }) {
        for arn in source.arns(client).await? {
            let own = format!(
                "{}:{}",
                source.service,
                arn.split([':', '/']).nth(5).unwrap_or_default()
            );
            if types.is_empty()
                || types
                    .iter()
                    .any(|kind| kind == source.service || *kind == own)
            {
                let tags = source.tags(client, &arn).await?;
                all.extend((!tags.is_empty()).then_some((arn, tags)));
            }
        }
    }
    let arns = input.resource_arn_list.items();
    all.retain(|arn, _| arns.is_empty() || arns.contains(arn));
    for filter in input.tag_filters.items() {
        let values = texts(filter, "Values");
        all.retain(|_, tags| {
            tags.get(&text(filter, "Key"))
                .is_some_and(|value| values.is_empty() || values.contains(value))
        });
    }
    Ok(all)
}

async fn change(
    client: &RegionApiClient,
    actor: DelegatedIdentity,
    operation: Op,
    input: &Input,
) -> OperationResult {
    let arns = input.resource_arn_list.required()?;
    require(arns.len() <= CHANGED_MAX, || {
        format!("ResourceARNList has at most {CHANGED_MAX} ARNs.")
    })?;
    let added = TagChange::read(&input.tags, &input.tag_keys)?.added;
    let caller = client.acting_as(actor);
    let mut failures = json!({});
    for arn in arns {
        let answer = match SOURCES
            .iter()
            .find(|source| arn.split(':').nth(2) == Some(source.service))
        {
            Some(source) => {
                source
                    .change(&caller, arn, &added, input.tag_keys.items())
                    .await
            }
            None => {
                let members = json!({ "ResourceARNList": [arn], "Tags": added, "TagKeys": input.tag_keys.items() });
                client
                    .routed(CallRouting::Forwarded)
                    .call(API, operation.name(), &members)
                    .await
            }
        };
        failures[arn] = match answer {
            Ok(answer) => answer["FailedResourcesMap"][arn].clone(),
            Err(error) => {
                json!({ "StatusCode": error.status.as_u16(), "ErrorCode": error.code, "ErrorMessage": error.message })
            }
        };
    }
    Ok(json!({ "FailedResourcesMap": failures }))
}
