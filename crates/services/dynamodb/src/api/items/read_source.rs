//! The source of a query or scan: the table, an LSI or a GSI.

use quorate_dynamo_lang::{
    AttributeValue, Condition, DocumentPath, KeyCondition, KeySchema, Projection as Paths,
    SortKeyCondition, check_scalar_keys,
};

use crate::api::error::ApiError;
use crate::api::items::consumed_capacity::{CapacityUnits, ConsumedCapacity};
use crate::api::items::get;
use crate::messages::ReadConsistency;
use crate::model::{IndexNumber, IndexStatus, Projection, TableRecord};

/// Whether the rows come from the table, an LSI or a GSI.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadSourceKind<'a> {
    Table,
    Local {
        name: &'a str,
        number: IndexNumber,
        projection: &'a Projection,
    },
    Global {
        name: &'a str,
        number: IndexNumber,
        projection: &'a Projection,
    },
}

/// The table or index that a query or scan reads, with its key schemas.
#[derive(Debug, Clone)]
pub(crate) struct QueryOrScanSource<'a> {
    pub(crate) rows: ReadSourceKind<'a>,
    /// The key schema of the table or index that is read, by which its rows are sorted.
    pub(crate) keys: KeySchema,
    /// The base table's key schema.
    pub(crate) base: KeySchema,
    table: &'a TableRecord,
}

impl<'a> QueryOrScanSource<'a> {
    /// Looks up the source of a query or scan: the table's index named `index`, or else the table itself.
    pub(crate) fn find(
        record: &'a TableRecord,
        index: Option<&str>,
    ) -> Result<QueryOrScanSource<'a>, ApiError> {
        let base = record.schema();
        let Some(index) = index else {
            return Ok(QueryOrScanSource {
                rows: ReadSourceKind::Table,
                keys: base.clone(),
                base,
                table: record,
            });
        };
        if let Some(local) = record.local_indexes.iter().find(|i| i.name == index) {
            return Ok(QueryOrScanSource {
                rows: ReadSourceKind::Local {
                    name: &local.name,
                    number: local.number,
                    projection: &local.projection,
                },
                keys: record.schema_of(&local.keys),
                base,
                table: record,
            });
        }
        let global = record.global_indexes.iter().find(|i| i.name == index);
        let missing = || {
            ApiError::validation(format!(
                "The table does not have the specified index: {index}"
            ))
        };
        let global = global.ok_or_else(missing)?;
        if global.status == IndexStatus::Creating {
            return Err(ApiError::validation(format!(
                "Cannot read from backfilling global secondary index: {index}"
            )));
        }
        Ok(QueryOrScanSource {
            rows: ReadSourceKind::Global {
                name: &global.name,
                number: global.number,
                projection: &global.projection,
            },
            keys: record.schema_of(&global.keys),
            base,
            table: record,
        })
    }

    /// The number of the GSI whose partitions hold the rows, or `IndexNumber::TABLE` for the table and its LSIs.
    pub(crate) fn partitions_of(&self) -> IndexNumber {
        match self.rows {
            ReadSourceKind::Table | ReadSourceKind::Local { .. } => IndexNumber::TABLE,
            ReadSourceKind::Global { number, .. } => number,
        }
    }

    /// Whether a query finds one row at most. Rows of an index can share a key.
    pub(crate) fn has_one_row_per_key(&self) -> bool {
        self.rows == ReadSourceKind::Table && self.keys.range.is_empty()
    }

    /// Converts `ConsistentRead` to a consistency level. A strongly consistent read of a GSI is refused.
    pub(crate) fn freshness(&self, consistent: Option<bool>) -> Result<ReadConsistency, ApiError> {
        let freshness = get::freshness(consistent);
        if freshness == ReadConsistency::Strong
            && matches!(self.rows, ReadSourceKind::Global { .. })
        {
            return Err(ApiError::validation(
                "Consistent reads are not supported on global secondary indexes",
            ));
        }
        Ok(freshness)
    }

    /// Adds the units to the table's or the index's entry in `ConsumedCapacity`.
    pub(crate) fn charge(&self, consumed: &mut ConsumedCapacity, units: CapacityUnits) {
        let one = |name: &str| [(name.to_owned(), units)].into();
        match self.rows {
            ReadSourceKind::Table => consumed.table = units,
            ReadSourceKind::Local { name, .. } => consumed.local = one(name),
            ReadSourceKind::Global { name, .. } => consumed.global = one(name),
        }
    }

    /// Refuses a query filter on the rows' key attributes, and any nested path into a key attribute. `filters_by` is the
    /// parameter that a query's filter came with.
    pub(crate) fn check_paths(
        &self,
        filter: Option<&Condition>,
        projection: Option<&Paths>,
        filters_by: Option<&str>,
    ) -> Result<(), ApiError> {
        let names: Vec<&str> = self.keys.attributes().map(|(name, _)| name).collect();
        check_paths(self.table, projection.into_iter().flat_map(Paths::paths))?;
        if let Some(filter) = filter {
            check_paths(self.table, filter.attributes())?;
            if let Some(parameter) = filters_by {
                filter.check_filter_keys(parameter, &names)?;
            }
        }
        Ok(())
    }

    /// Validates the types and contents of a key condition's values.
    pub(crate) fn check_condition(&self, condition: &KeyCondition) -> Result<(), ApiError> {
        let single = condition.hash.iter().chain(&condition.range_equals);
        for (name, value) in single {
            self.check_value(name, value)?;
        }
        if let Some((name, sort)) = &condition.range {
            for value in sort.values() {
                self.check_value(name, value)?;
            }
            if let SortKeyCondition::Between(low, high) = sort
                && let (Some(low_key), Some(high_key)) = (comparable(low), comparable(high))
                && low_key > high_key
            {
                return Err(ApiError::validation(
                    "Invalid KeyConditionExpression: The BETWEEN operator requires upper bound to be greater than or \
                     equal to lower bound",
                ));
            }
        }
        Ok(())
    }

    fn check_value(&self, name: &str, value: &AttributeValue) -> Result<(), ApiError> {
        let kind = self.keys.attributes().find(|(n, _)| *n == name);
        if kind.is_some_and(|(_, kind)| !kind.matches(value)) {
            return Err(ApiError::validation(
                "One or more parameter values were invalid: Condition parameter type does not match schema type",
            ));
        }
        let empty = match value {
            AttributeValue::S(text) => text.is_empty(),
            AttributeValue::B(bytes) => bytes.is_empty(),
            _ => false,
        };
        if empty {
            return Err(ApiError::validation(format!(
                "One or more parameter values are not valid. The AttributeValue for a key attribute cannot contain an \
                 empty {} value. Key: {name}",
                if matches!(value, AttributeValue::S(_)) {
                    "string"
                } else {
                    "binary"
                }
            )));
        }
        Ok(())
    }
}

/// Refuses document paths that descend into a key attribute of the table or of any of its indexes, since keys are scalars.
pub(crate) fn check_paths<'p>(
    table: &TableRecord,
    paths: impl IntoIterator<Item = &'p DocumentPath>,
) -> Result<(), ApiError> {
    let kind = |name: &str| {
        let is_own = table.keys.iter().any(|key| key.name == name);
        // Only the key attributes of the table and of its indexes have a definition, so a defined attribute is a key.
        table
            .scalar_of(name)
            .map(|_| if is_own { "Key" } else { "IndexKey" })
    };
    Ok(check_scalar_keys(paths, kind)?)
}

/// A key value's bytes, which sort as the values do.
fn comparable(value: &AttributeValue) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    quorate_dynamo_lang::key_codec::encode_into(value, &mut bytes);
    (!bytes.is_empty()).then_some(bytes)
}
