//! A Lambda event source mapping's settings, in requests and in answers.

use std::ops::RangeInclusive;

use quorate_wire::framework::{ApiHandlerError, TrackedParameter, date, require};
use serde_json::{Value, json};

use super::model::Input;
use crate::filter::is_valid;
use crate::model::EventSourceMapping;

const FILTERS_MAX: usize = 10;
const PATTERN_BYTES_MAX: usize = 4_096;
const ITEM_FAILURES: &str = "ReportBatchItemFailures";

/// The IAM action for sending to an on-failure destination.
pub(super) fn sending_action(arn: &str) -> Option<&'static str> {
    ["sqs:SendMessage", "sns:Publish", "s3:PutObject"]
        .into_iter()
        .find(|action| action.split(':').next() == arn.split(':').nth(2))
}

/// The patterns of `FilterCriteria`. None if any is missing or invalid: without it, the function would get other records.
fn patterns(criteria: &Value) -> Option<Vec<String>> {
    let pattern = |filter: &Value| {
        let text = filter["Pattern"].as_str()?;
        (text.len() <= PATTERN_BYTES_MAX && is_valid(text)).then(|| text.to_owned())
    };
    match &criteria["Filters"] {
        Value::Null => Some(Vec::new()),
        Value::Array(filters) if filters.len() <= FILTERS_MAX => {
            filters.iter().map(pattern).collect()
        }
        _ => None,
    }
}

pub(super) fn apply(
    input: &Input,
    mapping: &mut EventSourceMapping,
) -> Result<(), ApiHandlerError> {
    let limit =
        |member: &TrackedParameter<i64>, range: RangeInclusive<u64>, before| match member.get() {
            None => Ok(before),
            Some(-1) => Ok(None),
            Some(_) => member.within(range),
        };
    mapping.is_disabled = input
        .enabled
        .get()
        .map_or(mapping.is_disabled, |enabled| !enabled);
    mapping.batch_size = input
        .batch_size
        .within(1..=10_000)?
        .unwrap_or(mapping.batch_size);
    mapping.window_s = input
        .maximum_batching_window_in_seconds
        .within(0..=300)?
        .unwrap_or(mapping.window_s);
    mapping.parallelism = input
        .parallelization_factor
        .within(1..=10)?
        .unwrap_or(mapping.parallelism);
    mapping.retries_max = limit(
        &input.maximum_retry_attempts,
        0..=10_000,
        mapping.retries_max,
    )?;
    mapping.age_max_s = limit(
        &input.maximum_record_age_in_seconds,
        60..=604_800,
        mapping.age_max_s,
    )?;
    mapping.bisects = input
        .bisect_batch_on_function_error
        .cloned()
        .unwrap_or(mapping.bisects);
    if let Some(types) = input.function_response_types.get() {
        require(types.iter().all(|name| name == ITEM_FAILURES), || {
            format!("FunctionResponseTypes takes only {ITEM_FAILURES}.")
        })?;
        mapping.reports_item_failures = !types.is_empty();
    }
    if let Some(criteria) = input.filter_criteria.get() {
        mapping.filters = patterns(criteria)
            .ok_or_else(|| ApiHandlerError::Invalid("Invalid filter pattern definition.".into()))?;
    }
    if let Some(config) = input.destination_config.get() {
        mapping.on_failure = config["OnFailure"]["Destination"]
            .as_str()
            .filter(|arn| !arn.is_empty())
            .map(str::to_owned);
        require(
            mapping
                .on_failure
                .as_ref()
                .is_none_or(|arn| arn.len() <= 350 && sending_action(arn).is_some()),
            || "The destination must be a queue, a topic or a bucket.".into(),
        )?;
    }
    Ok(())
}

pub(super) fn mapping_view(mapping: &EventSourceMapping) -> Value {
    let limit = |max: Option<u64>| max.map_or(-1, u64::cast_signed);
    let filters = Vec::from_iter(
        mapping
            .filters
            .iter()
            .map(|pattern| json!({ "Pattern": pattern })),
    );
    json!({
        "EventSourceArn": mapping.stream_arn,
        "FunctionArn": mapping.function_arn,
        "StartingPosition": mapping.since.map_or("TRIM_HORIZON", |_| "LATEST"),
        "State": if mapping.is_disabled { "Disabled" } else { "Enabled" },
        "StateTransitionReason": "User action",
        "LastModified": date(mapping.modified_at),
        "BatchSize": mapping.batch_size,
        "MaximumBatchingWindowInSeconds": mapping.window_s,
        "ParallelizationFactor": mapping.parallelism,
        "MaximumRetryAttempts": limit(mapping.retries_max),
        "MaximumRecordAgeInSeconds": limit(mapping.age_max_s),
        "BisectBatchOnFunctionError": mapping.bisects,
        "TumblingWindowInSeconds": 0,
        "FunctionResponseTypes": Vec::from_iter(mapping.reports_item_failures.then_some(ITEM_FAILURES)),
        "FilterCriteria": (!filters.is_empty()).then(|| json!({ "Filters": filters })),
        "DestinationConfig": { "OnFailure": { "Destination": mapping.on_failure } },
    })
}
