//! Validation of `ExclusiveStartKey`.

use quorate_dynamo_lang::key_codec::hash_position;
use quorate_dynamo_lang::{AttributeValue, Item, KeyCondition, SortKeyCondition};

use crate::api::error::ApiError;
use crate::api::items::read_source::{QueryOrScanSource, ReadSourceKind};
use crate::model::HashRange;

fn invalid() -> ApiError {
    ApiError::validation("The provided starting key is invalid")
}

/// Checks that the start key has the attributes of the rows' keys and of the table's, each of its type, and no other.
pub(crate) fn check(source: &QueryOrScanSource<'_>, start: Option<&Item>) -> Result<(), ApiError> {
    let Some(start) = start else {
        return Ok(());
    };
    let wanted: std::collections::BTreeSet<&str> = source
        .keys
        .attributes()
        .chain(source.base.attributes())
        .map(|(name, _)| name)
        .collect();
    if start.len() != wanted.len() {
        return Err(match source.rows {
            ReadSourceKind::Table => ApiError::validation(
                "The provided starting key is invalid: The provided key element does not match the schema",
            ),
            _ => invalid(),
        });
    }
    for (name, kind) in source.keys.attributes().chain(source.base.attributes()) {
        if !start.get(name).is_some_and(|value| kind.matches(value)) {
            return Err(ApiError::validation(
                "The provided starting key is invalid: The provided key element does not match the schema",
            ));
        }
    }
    Ok(())
}

/// Checks that the start key satisfies the query's key condition.
pub(crate) fn check_within(
    source: &QueryOrScanSource<'_>,
    condition: &KeyCondition,
    start: Option<&Item>,
) -> Result<(), ApiError> {
    let Some(start) = start else {
        return Ok(());
    };
    let single = condition.hash.iter().chain(&condition.range_equals);
    let outside = single
        .into_iter()
        .any(|(name, value)| start.get(name) != Some(value));
    let beyond = condition
        .range
        .as_ref()
        .is_some_and(|(name, sort)| start.get(name).is_none_or(|value| !holds(sort, value)));
    if outside || beyond {
        return Err(ApiError::validation(
            "The provided starting key is outside query boundaries based on provided conditions",
        ));
    }
    if source.has_one_row_per_key() {
        return Err(ApiError::validation(
            "The query can return at most one row and cannot be restarted",
        ));
    }
    Ok(())
}

/// Checks that the start key lies in the scan's segment.
pub(crate) fn check_segment(
    source: &QueryOrScanSource<'_>,
    segment: HashRange,
    start: Option<&Item>,
) -> Result<(), ApiError> {
    let Some(key) = start.and_then(|start| source.keys.encode(start)) else {
        return Ok(());
    };
    if segment.contains(hash_position(&key.hash)) {
        return Ok(());
    }
    Err(ApiError::validation(
        "The provided Exclusive start key does not map to the provided Segment and TotalSegments values.",
    ))
}

fn holds(sort: &SortKeyCondition, value: &AttributeValue) -> bool {
    let bytes = |value: &AttributeValue| {
        let mut bytes = Vec::new();
        quorate_dynamo_lang::key_codec::encode_into(value, &mut bytes);
        bytes
    };
    let own = bytes(value);
    match sort {
        SortKeyCondition::Eq(v) => own == bytes(v),
        SortKeyCondition::Lt(v) => own < bytes(v),
        SortKeyCondition::Le(v) => own <= bytes(v),
        SortKeyCondition::Gt(v) => own > bytes(v),
        SortKeyCondition::Ge(v) => own >= bytes(v),
        SortKeyCondition::Between(low, high) => bytes(low) <= own && own <= bytes(high),
        SortKeyCondition::BeginsWith(prefix) => match (prefix, value) {
            (AttributeValue::S(prefix), AttributeValue::S(text)) => text.starts_with(prefix),
            (AttributeValue::B(prefix), AttributeValue::B(data)) => data.starts_with(prefix),
            _ => false,
        },
    }
}
