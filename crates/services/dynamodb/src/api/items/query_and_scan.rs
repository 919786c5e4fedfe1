//! `Query` and `Scan`.

use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;

use quorate_dynamo_lang::json::WireItem;
use quorate_dynamo_lang::legacy::attributes_to_get;
use quorate_dynamo_lang::{
    Condition, ConditionParameterKind, KeyCondition, Placeholders, Projection,
};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::api::items::consumed_capacity::{CapacityDetailLevel, CapacityUnits, ConsumedCapacity};
use crate::api::items::read_source::QueryOrScanSource;
use crate::api::items::request_bodies::{QueryOrScanInput, read};
use crate::api::items::response::{body, body_with, write_items};
use crate::api::items::result_page::{QueryOrScanPage, ResultPageReader};
use crate::api::items::selection::{AttributeSelection, selection};
use crate::api::items::{
    admission, legacy_parameters, start_key, table_independent_validation, table_lookup,
};
use crate::messages::ReadConsistency;
use crate::model::HashRange;

/// The response without its `Items`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct QueryOrScanOutput {
    count: u64,
    scanned_count: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_evaluated_key: Option<WireItem>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consumed_capacity: Option<Value>,
}

/// A parsed query or scan, not yet validated against the table.
struct ParsedQueryOrScan {
    filter: Option<Condition>,
    projection: Option<Projection>,
    placeholders: Placeholders,
}

pub(crate) async fn query(
    context: &RequestContext<'_>,
    bytes: &Bytes,
) -> Result<Vec<u8>, ApiError> {
    let mut input: QueryOrScanInput = read(bytes)?;
    table_independent_validation::search(&input)?;
    let text = input.table_name.take();
    let name = table_independent_validation::table_name(context, text.as_deref())?;
    let mut parsed = parse(&mut input, QueryOrScan::Query)?;
    if input.key_conditions.is_none() && input.key_condition_expression.is_none() {
        return Err(ApiError::validation(
            "Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.",
        ));
    }
    let table = table_lookup::table(context, name)?;
    let source = QueryOrScanSource::find(&table.table.record, input.index_name.as_deref())?;
    let condition = key_condition(&mut input, &source, &mut parsed.placeholders)?;
    parsed.placeholders.all_used()?;
    source.check_condition(&condition)?;
    let filters_by = if input.filter_expression.is_some() {
        "Filter Expression"
    } else {
        "QueryFilter"
    };
    source.check_paths(
        parsed.filter.as_ref(),
        parsed.projection.as_ref(),
        Some(filters_by),
    )?;
    let freshness = source.freshness(input.consistent_read)?;
    let selection = selection(&input, &source, parsed.projection)?;
    let start = input.exclusive_start_key.take().map(|item| item.0);
    start_key::check(&source, start.as_ref())?;
    start_key::check_within(&source, &condition, start.as_ref())?;
    let pages = ResultPageReader {
        context,
        name,
        source: &source,
        filter: parsed.filter,
        selection: selection.clone(),
        freshness,
        limit: input.limit.and_then(|limit| u32::try_from(limit).ok()),
    };
    let forward = input.scan_index_forward != Some(false);
    let strong = freshness == ReadConsistency::Strong;
    let admitted = admission::read(context, &table, source.partitions_of(), strong, |name| {
        admission::partition_key(&condition, name)
    })
    .await?;
    let mut searched = pages.query(condition, forward, start).await?;
    admission::count_returned(context, &table, "Query", searched.count);
    // Return no `LastEvaluatedKey` if the query can match at most one row: such a query accepts no `ExclusiveStartKey`.
    searched.last.take_if(|_| source.has_one_row_per_key());
    admitted.settle_read(context, searched.units(strong));
    answer(&source, name, &input, &selection, freshness, searched)
}

pub(crate) async fn scan(context: &RequestContext<'_>, bytes: &Bytes) -> Result<Vec<u8>, ApiError> {
    let mut input: QueryOrScanInput = read(bytes)?;
    table_independent_validation::search(&input)?;
    let text = input.table_name.take();
    let name = table_independent_validation::table_name(context, text.as_deref())?;
    let segment = segment(&input)?;
    let parsed = parse(&mut input, QueryOrScan::Scan)?;
    parsed.placeholders.all_used()?;
    let table = table_lookup::table(context, name)?;
    let source = QueryOrScanSource::find(&table.table.record, input.index_name.as_deref())?;
    source.check_paths(parsed.filter.as_ref(), parsed.projection.as_ref(), None)?;
    let freshness = source.freshness(input.consistent_read)?;
    let selection = selection(&input, &source, parsed.projection)?;
    let start = input.exclusive_start_key.take().map(|item| item.0);
    start_key::check(&source, start.as_ref())?;
    start_key::check_segment(&source, segment, start.as_ref())?;
    let pages = ResultPageReader {
        context,
        name,
        source: &source,
        filter: parsed.filter,
        selection: selection.clone(),
        freshness,
        limit: input.limit.and_then(|limit| u32::try_from(limit).ok()),
    };
    let strong = freshness == ReadConsistency::Strong;
    let admitted =
        admission::read(context, &table, source.partitions_of(), strong, |_| None).await?;
    let searched = pages.scan(segment, start).await?;
    admission::count_returned(context, &table, "Scan", searched.count);
    admitted.settle_read(context, searched.units(strong));
    answer(&source, name, &input, &selection, freshness, searched)
}

fn answer(
    source: &QueryOrScanSource<'_>,
    name: &str,
    input: &QueryOrScanInput,
    selection: &AttributeSelection,
    freshness: ReadConsistency,
    searched: QueryOrScanPage,
) -> Result<Vec<u8>, ApiError> {
    let report = CapacityDetailLevel::of(input.return_consumed_capacity.as_deref());
    let consumed = cost(source, freshness, &searched);
    let others = QueryOrScanOutput {
        count: searched.count,
        scanned_count: searched.scanned,
        last_evaluated_key: searched.last.map(WireItem),
        consumed_capacity: consumed.json(name, report, None),
    };
    if selection.counts_only {
        return Ok(body(&others));
    }
    body_with("Items", |out| write_items(&searched.items, out), &others)
}

/// The capacity that a page consumed.
pub(crate) fn cost(
    source: &QueryOrScanSource<'_>,
    freshness: ReadConsistency,
    searched: &QueryOrScanPage,
) -> ConsumedCapacity {
    let strong = freshness == ReadConsistency::Strong;
    let mut consumed = ConsumedCapacity::default();
    source.charge(&mut consumed, CapacityUnits::read(searched.bytes, strong));
    let fetched = CapacityUnits::whole(searched.fetched_units);
    consumed.table = consumed
        .table
        .plus(if strong { fetched } else { fetched.halved() });
    consumed
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum QueryOrScan {
    Query,
    Scan,
}

/// Parses the request's expressions, or the equivalent legacy parameters. The key condition is parsed later, as it needs the key
/// schema.
fn parse(input: &mut QueryOrScanInput, kind: QueryOrScan) -> Result<ParsedQueryOrScan, ApiError> {
    legacy_parameters::check_search(input, kind == QueryOrScan::Query)?;
    let names = input.expression_attribute_names.take();
    let values = input.expression_attribute_values.take().map(|v| v.0);
    let mut placeholders = Placeholders::new(names, values)?;
    let projection = match (&input.projection_expression, &input.attributes_to_get) {
        (Some(text), _) => Some(Projection::parse(text, &mut placeholders)?),
        (None, Some(attributes)) => Some(attributes_to_get(attributes)?),
        (None, None) => None,
    };
    let filter = match &input.filter_expression {
        Some(text) => Some(Condition::parse(
            ConditionParameterKind::Filter,
            text,
            &mut placeholders,
        )?),
        None => legacy_parameters::filter(input)?,
    };
    Ok(ParsedQueryOrScan {
        filter,
        projection,
        placeholders,
    })
}

pub(crate) fn key_condition(
    input: &mut QueryOrScanInput,
    source: &QueryOrScanSource<'_>,
    placeholders: &mut Placeholders,
) -> Result<KeyCondition, ApiError> {
    let names = |of: &[(String, _)]| of.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>();
    let hash = names(&source.keys.hash);
    let range = names(&source.keys.range);
    match (&input.key_condition_expression, input.key_conditions.take()) {
        (Some(text), _) => Ok(KeyCondition::parse(text, placeholders, &hash, &range)?),
        (None, conditions) => {
            legacy_parameters::key_condition(conditions.unwrap_or_default(), &hash, &range)
        }
    }
}

/// The hash range of a parallel scan's `Segment`, out of `TotalSegments`.
fn segment(input: &QueryOrScanInput) -> Result<HashRange, ApiError> {
    let (segment, total) = match (input.segment, input.total_segments) {
        (None, None) => return Ok(HashRange::ALL),
        (Some(_), None) => {
            return Err(ApiError::validation(
                "The TotalSegments parameter is required but was not present in the request when Segment parameter is \
                 present",
            ));
        }
        (None, Some(_)) => {
            return Err(ApiError::validation(
                "The Segment parameter is required but was not present in the request when parameter TotalSegments is \
                 present",
            ));
        }
        (Some(segment), Some(total)) => (segment, total),
    };
    let of = u32::try_from(segment).ok().zip(u32::try_from(total).ok());
    of.and_then(|(segment, total)| HashRange::piece(segment, total))
        .ok_or_else(|| {
            ApiError::validation(format!(
                "The Segment parameter is zero-based and must be less than parameter TotalSegments: Segment: {segment} \
                 is not less than TotalSegments: {total}"
            ))
        })
}
