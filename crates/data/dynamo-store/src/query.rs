//! Queries: the rows of one hash key, in the order of their range keys.

use std::ops::Range;

use quorate_dynamo_lang::key_codec::{encode_into, encode_prefix, hash_position};
use quorate_dynamo_lang::{
    AttributeValue, Item, KeyCondition, ScalarType, SortKeyCondition, ValidationError,
};
use serde::{Deserialize, Serialize};

use crate::error::ReadError;
use crate::key_layout;
use crate::partition::Partition;
use crate::partition_spec::{PartitionSpec, position_of};
use crate::result_page::{self, PageReadOptions, ReadIndexSelector, ResultPage, ResultPageReader};

/// The parameters for reading one page of a DynamoDB `Query` from a partition.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct QueryPageRequest {
    /// The table or LSI to read.
    pub index: ReadIndexSelector,
    /// The key condition: one hash key, and a range of sort keys.
    pub condition: KeyCondition,
    /// Whether the query returns rows in ascending sort key order.
    pub forward: bool,
    /// The exclusive start key: the previous page's `last`.
    pub start: Option<Item>,
    /// The query's page limits, filter and projection.
    pub wanted: PageReadOptions,
}

impl Partition {
    /// One page of a query.
    ///
    /// # Errors
    /// When the plan does not fit the schema, the hash key belongs to another partition, or the store failed.
    pub fn query(&self, plan: &QueryPageRequest) -> Result<ResultPage, ReadError> {
        let inner = &self.inner;
        let state = inner.serving()?;
        let spec = state.spec();
        let mut rows = rows_of(spec, plan)?;
        if let Some(start) = &plan.start {
            let start = result_page::start_row(spec, plan.index, start)?;
            if !rows.contains(&start) {
                return Err(ValidationError::new(
                    "The provided starting key is outside query boundaries based on provided conditions",
                )
                .into());
            }
            if plan.forward {
                rows.start = start;
                rows.start.push(0);
            } else {
                rows.end = start;
            }
        }
        if rows.start >= rows.end {
            return Ok(ResultPage::default());
        }
        let db_snapshot = inner.shared.db.snapshot();
        let reader = ResultPageReader {
            inner,
            state: &state,
            db_snapshot: &db_snapshot,
            index: plan.index,
            wanted: &plan.wanted,
        };
        reader.page(rows, plan.forward)
    }
}

impl Partition {
    /// The hash position of a query's partition key; none if the plan does not match the schema.
    #[must_use]
    pub fn position_of_query(&self, plan: &QueryPageRequest) -> Option<u64> {
        let state = self.inner.state();
        let spec = state.spec();
        let rows = rows_of(spec, plan).ok()?;
        let space = result_page::space_of(spec, plan.index).ok()?;
        position_of(
            rows.start
                .get(key_layout::space(spec.table, space).len()..)?,
        )
    }
}

/// The range of row keys that satisfies the key condition.
fn rows_of(spec: &PartitionSpec, plan: &QueryPageRequest) -> Result<Range<Vec<u8>>, ReadError> {
    let space = result_page::space_of(spec, plan.index)?;
    let condition = &plan.condition;
    let mut hash = Vec::new();
    if condition.hash.len() != spec.schema.hash.len() {
        return Err(mismatch().into());
    }
    for ((_, kind), (_, value)) in spec.schema.hash.iter().zip(&condition.hash) {
        encode_checked(*kind, value, &mut hash)?;
    }
    let position = hash_position(&hash);
    if !spec.range.contains(position) {
        return Err(ReadError::WrongPartition);
    }
    let mut prefix = key_layout::row(spec.table, space, &position.to_be_bytes());
    prefix.extend_from_slice(&hash);
    let ranges = match plan.index {
        ReadIndexSelector::Table => spec.schema.range.as_slice(),
        ReadIndexSelector::Local(id) => spec
            .local_index(id)
            .map_or(&[][..], |index| std::slice::from_ref(&index.range)),
    };
    let mut kinds = ranges.iter().map(|(_, kind)| *kind);
    for (_, value) in &condition.range_equals {
        let kind = kinds.next().ok_or_else(mismatch)?;
        encode_checked(kind, value, &mut prefix)?;
    }
    match &condition.range {
        None => Ok(prefix.clone()..key_layout::after(&prefix)),
        Some((_, sort)) => {
            let kind = kinds.next().ok_or_else(mismatch)?;
            Ok(sorted(prefix, kind, sort)?)
        }
    }
}

fn sorted(
    prefix: Vec<u8>,
    kind: ScalarType,
    sort: &SortKeyCondition,
) -> Result<Range<Vec<u8>>, ValidationError> {
    let at = |value: &AttributeValue| {
        let mut row = prefix.clone();
        encode_checked(kind, value, &mut row).map(|()| row)
    };
    let behind = |value: &AttributeValue| at(value).map(|row| key_layout::after(&row));
    let end = key_layout::after(&prefix);
    Ok(match sort {
        SortKeyCondition::Eq(value) => at(value)?..behind(value)?,
        SortKeyCondition::Lt(value) => prefix.clone()..at(value)?,
        SortKeyCondition::Le(value) => prefix.clone()..behind(value)?,
        SortKeyCondition::Gt(value) => behind(value)?..end,
        SortKeyCondition::Ge(value) => at(value)?..end,
        SortKeyCondition::Between(low, high) => at(low)?..behind(high)?,
        SortKeyCondition::BeginsWith(value) => {
            let start = match value {
                AttributeValue::S(text) if kind == ScalarType::S => text.as_bytes(),
                AttributeValue::B(bytes) if kind == ScalarType::B => bytes,
                _ => return Err(mismatch()),
            };
            let row = [prefix.as_slice(), &encode_prefix(start)].concat();
            let behind = key_layout::after(&row);
            row..behind
        }
    })
}

fn encode_checked(
    kind: ScalarType,
    value: &AttributeValue,
    out: &mut Vec<u8>,
) -> Result<(), ValidationError> {
    if !kind.matches(value) {
        return Err(mismatch());
    }
    encode_into(value, out);
    Ok(())
}

fn mismatch() -> ValidationError {
    ValidationError::new(
        "One or more parameter values were invalid: Condition parameter type does not match schema type",
    )
}
