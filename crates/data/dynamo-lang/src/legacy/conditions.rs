//! `Expected`, `QueryFilter` and `ScanFilter`.
//!
//! Owns the translation of these legacy parameters to conditions. Must not know how conditions are evaluated.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::operator::{LegacyComparisonOperator, LegacyConditionalOperator, invalid};
use crate::expression::{ConditionInstruction, ConditionPredicate, ExpressionComparator, Operand};
use crate::{AttributeValue, Condition, DocumentPath, ValidationError};

/// One comparison of a filter or of key conditions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LegacyCondition {
    /// The comparison operator.
    pub operator: LegacyComparisonOperator,
    /// The operands, from `AttributeValueList`.
    pub values: Vec<AttributeValue>,
}

/// One entry of DynamoDB's legacy `Expected` parameter, before validation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct LegacyExpectedEntry {
    /// The `LegacyComparisonOperator` field of the `Expected` entry.
    pub operator: Option<LegacyComparisonOperator>,
    /// The `AttributeValueList` field of the `Expected` entry: the operands of its comparison.
    pub values: Option<Vec<AttributeValue>>,
    /// The `Value` field of the `Expected` entry: the value that the attribute must have.
    pub value: Option<AttributeValue>,
    /// `Exists`.
    pub exists: Option<bool>,
}

impl LegacyExpectedEntry {
    /// Translates this `Expected` entry into a comparison.
    fn comparison(&self, attribute: &str) -> Result<LegacyCondition, ValidationError> {
        let refuse = |what: String| Err(invalid(&format!("{what} for Attribute: {attribute}")));
        if self.values.is_some() && self.value.is_some() {
            return refuse("Value and AttributeValueList cannot be used together".to_owned());
        }
        let Some(operator) = self.operator else {
            return self.existence(attribute);
        };
        if self.exists.is_some() {
            return refuse("Exists and ComparisonOperator cannot be used together".to_owned());
        }
        let values = self
            .values
            .clone()
            .or(self.value.clone().map(|value| vec![value]));
        let needs_none = matches!(
            operator,
            LegacyComparisonOperator::Null | LegacyComparisonOperator::NotNull
        );
        let Some(values) = values.or(needs_none.then(Vec::new)) else {
            return refuse(format!(
                "Value or AttributeValueList must be used with ComparisonOperator: {}",
                operator.name()
            ));
        };
        operator.check(&values)?;
        Ok(LegacyCondition { operator, values })
    }

    /// Translates an `Expected` entry that has no `LegacyComparisonOperator`. Such an entry requires either a given value or an absent
    /// attribute.
    fn existence(&self, attribute: &str) -> Result<LegacyCondition, ValidationError> {
        let refuse = |what: String| Err(invalid(&format!("{what} for Attribute: {attribute}")));
        if self.values.is_some() {
            return refuse(
                "AttributeValueList can only be used with a ComparisonOperator".to_owned(),
            );
        }
        match (self.exists, &self.value) {
            (Some(false), Some(_)) => {
                refuse("Value cannot be used when Exists is false".to_owned())
            }
            (Some(false), None) => Ok(LegacyCondition {
                operator: LegacyComparisonOperator::Null,
                values: Vec::new(),
            }),
            (exists, None) => {
                let exists = exists.map_or("null", |_| "true");
                refuse(format!("Value must be provided when Exists is {exists}"))
            }
            (_, Some(value)) => Ok(LegacyCondition {
                operator: LegacyComparisonOperator::Eq,
                values: vec![value.clone()],
            }),
        }
    }
}

/// Translates the legacy `Expected` and its `ConditionalOperator` into a condition.
///
/// # Errors
/// When AWS refuses an entry, or an operator joins fewer than two.
pub fn expected(
    expectations: &BTreeMap<String, LegacyExpectedEntry>,
    joined: Option<LegacyConditionalOperator>,
) -> Result<Condition, ValidationError> {
    check_joined(expectations.len(), joined)?;
    let mut comparisons = BTreeMap::new();
    for (attribute, expectation) in expectations {
        comparisons.insert(attribute.clone(), expectation.comparison(attribute)?);
    }
    Ok(join(&comparisons, joined))
}

/// Translates a legacy `QueryFilter` or `ScanFilter` and its `ConditionalOperator` into a condition.
///
/// # Errors
/// As `expected`.
pub fn filter(
    comparisons: &BTreeMap<String, LegacyCondition>,
    joined: Option<LegacyConditionalOperator>,
) -> Result<Condition, ValidationError> {
    check_joined(comparisons.len(), joined)?;
    for comparison in comparisons.values() {
        comparison.operator.check(&comparison.values)?;
    }
    Ok(join(comparisons, joined))
}

/// Rejects a `ConditionalOperator` that joins fewer than two conditions. `count` is 0 if the request has no filter and no
/// `Expected`.
pub(super) fn check_joined(
    count: usize,
    joined: Option<LegacyConditionalOperator>,
) -> Result<(), ValidationError> {
    let message = match (joined, count) {
        (Some(_), 0) => "ConditionalOperator cannot be used without Filter or Expected",
        (Some(_), 1) => {
            "ConditionalOperator can only be used when Filter or Expected has two or more elements"
        }
        _ => return Ok(()),
    };
    Err(ValidationError::new(message))
}

fn join(
    comparisons: &BTreeMap<String, LegacyCondition>,
    joined: Option<LegacyConditionalOperator>,
) -> Condition {
    let mut condition = Condition::default();
    for (number, (attribute, comparison)) in comparisons.iter().enumerate() {
        add(&mut condition, attribute, comparison);
        if number > 0 {
            condition.steps.push(match joined.unwrap_or_default() {
                LegacyConditionalOperator::And => ConditionInstruction::And,
                LegacyConditionalOperator::Or => ConditionInstruction::Or,
            });
        }
    }
    condition
}

/// Appends the postfix steps of one legacy comparison, whose values are already validated.
fn add(condition: &mut Condition, attribute: &str, comparison: &LegacyCondition) {
    let path = DocumentPath::top(attribute);
    let first = condition.values.len();
    condition.values.extend(comparison.values.iter().cloned());
    let operand = || Operand::Path(path.clone());
    let value = Operand::Value(first);
    let compare = |comparator, value| ConditionPredicate::Compare(comparator, operand(), value);
    let test = match comparison.operator {
        LegacyComparisonOperator::Eq => compare(ExpressionComparator::Eq, value),
        LegacyComparisonOperator::Ne => compare(ExpressionComparator::Ne, value),
        LegacyComparisonOperator::Le => compare(ExpressionComparator::Le, value),
        LegacyComparisonOperator::Lt => compare(ExpressionComparator::Lt, value),
        LegacyComparisonOperator::Ge => compare(ExpressionComparator::Ge, value),
        LegacyComparisonOperator::Gt => compare(ExpressionComparator::Gt, value),
        LegacyComparisonOperator::NotNull => ConditionPredicate::Exists(path),
        LegacyComparisonOperator::Null => ConditionPredicate::Missing(path),
        LegacyComparisonOperator::Contains => ConditionPredicate::Contains(operand(), value),
        LegacyComparisonOperator::BeginsWith => ConditionPredicate::BeginsWith(operand(), value),
        LegacyComparisonOperator::Between => {
            ConditionPredicate::Between(operand(), value, Operand::Value(first + 1))
        }
        LegacyComparisonOperator::In => {
            let end = condition.values.len();
            ConditionPredicate::In(operand(), (first..end).map(Operand::Value).collect())
        }
        LegacyComparisonOperator::NotContains => {
            // NOT_CONTAINS is false for a missing attribute.
            let contains = ConditionPredicate::Contains(operand(), value);
            condition.steps.extend([
                ConditionInstruction::Test(contains),
                ConditionInstruction::Not,
                ConditionInstruction::Test(ConditionPredicate::Exists(path)),
                ConditionInstruction::And,
            ]);
            return;
        }
    };
    condition.steps.push(ConditionInstruction::Test(test));
}
