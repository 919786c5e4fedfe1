//! `KeyConditions`.
//!
//! Owns which comparisons an index can answer. Must not know the keys' types.

use std::collections::BTreeMap;

use super::conditions::LegacyCondition;
use super::operator::LegacyComparisonOperator;
use crate::{AttributeValue, KeyCondition, SortKeyCondition, ValidationError};

/// Translates legacy `KeyConditions` into a key condition. The hash and range attributes are listed in schema order.
///
/// Whether the values are of the attributes' types is left to the caller.
///
/// # Errors
/// When AWS rejects the key conditions.
pub fn key_conditions(
    conditions: &BTreeMap<String, LegacyCondition>,
    hash_names: &[String],
    range_names: &[String],
) -> Result<KeyCondition, ValidationError> {
    for condition in conditions.values() {
        condition.operator.check(&condition.values)?;
    }
    if conditions.is_empty() || conditions.len() > 2.max(hash_names.len() + range_names.len()) {
        return Err(ValidationError::new(
            "Conditions can be of length 1 or 2 only",
        ));
    }
    let mut sorts = Vec::with_capacity(conditions.len());
    for (name, condition) in conditions {
        let is_key = hash_names.contains(name) || range_names.contains(name);
        match sort_condition(condition) {
            Some(sort) => sorts.push((name.clone(), sort)),
            None if is_key => {
                return Err(ValidationError::new(
                    "Attempted conditional constraint is not an indexable operation",
                ));
            }
            // Add a dummy condition for a non-key attribute, so that `bind` reports AWS's error about the key schema.
            None => sorts.push((name.clone(), SortKeyCondition::Eq(AttributeValue::Null))),
        }
    }
    KeyCondition::bind(sorts, hash_names, range_names)
}

/// Translates a legacy comparison into a key condition. `None` if its operator is not indexable.
fn sort_condition(condition: &LegacyCondition) -> Option<SortKeyCondition> {
    let mut values = condition.values.iter().cloned();
    let value = values.next()?;
    Some(match condition.operator {
        LegacyComparisonOperator::Eq => SortKeyCondition::Eq(value),
        LegacyComparisonOperator::Le => SortKeyCondition::Le(value),
        LegacyComparisonOperator::Lt => SortKeyCondition::Lt(value),
        LegacyComparisonOperator::Ge => SortKeyCondition::Ge(value),
        LegacyComparisonOperator::Gt => SortKeyCondition::Gt(value),
        LegacyComparisonOperator::BeginsWith => SortKeyCondition::BeginsWith(value),
        LegacyComparisonOperator::Between => SortKeyCondition::Between(value, values.next()?),
        LegacyComparisonOperator::Ne
        | LegacyComparisonOperator::NotNull
        | LegacyComparisonOperator::Null
        | LegacyComparisonOperator::Contains
        | LegacyComparisonOperator::NotContains
        | LegacyComparisonOperator::In => return None,
    })
}
