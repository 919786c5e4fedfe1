//! `LegacyComparisonOperator` and what each takes.
//!
//! Owns the numbers and types of arguments. Must not know which parameter a comparison stands in.

use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::expression::order;
use crate::{AttributeValue, ValidationError};

/// The legacy request parameter `ConditionalOperator`, which joins the comparisons of `Expected`, `QueryFilter` or `ScanFilter`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LegacyConditionalOperator {
    /// All comparisons must hold. This is AWS's default.
    #[default]
    And,
    /// At least one comparison must hold.
    Or,
}

impl FromStr for LegacyConditionalOperator {
    type Err = ();

    fn from_str(text: &str) -> Result<LegacyConditionalOperator, ()> {
        match text {
            "AND" => Ok(LegacyConditionalOperator::And),
            "OR" => Ok(LegacyConditionalOperator::Or),
            _ => Err(()),
        }
    }
}

/// The legacy `LegacyComparisonOperator`, which compares an item's attribute with the request's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LegacyComparisonOperator {
    /// Equal.
    Eq,
    /// The attribute differs from the value, or is missing.
    Ne,
    /// The attribute is less than or equal to the value.
    Le,
    /// The attribute is less than the value.
    Lt,
    /// The attribute is greater than or equal to the value.
    Ge,
    /// The attribute is greater than the value.
    Gt,
    /// The attribute exists.
    NotNull,
    /// The attribute is missing.
    Null,
    /// Contains a substring or element.
    Contains,
    /// Does not contain a substring or element.
    NotContains,
    /// The attribute starts with the value.
    BeginsWith,
    /// The attribute equals one of the values.
    In,
    /// The attribute lies between the two values.
    Between,
}

const NAMES: [(&str, LegacyComparisonOperator); 13] = [
    ("IN", LegacyComparisonOperator::In),
    ("NULL", LegacyComparisonOperator::Null),
    ("BETWEEN", LegacyComparisonOperator::Between),
    ("LT", LegacyComparisonOperator::Lt),
    ("NOT_CONTAINS", LegacyComparisonOperator::NotContains),
    ("EQ", LegacyComparisonOperator::Eq),
    ("GT", LegacyComparisonOperator::Gt),
    ("NOT_NULL", LegacyComparisonOperator::NotNull),
    ("NE", LegacyComparisonOperator::Ne),
    ("LE", LegacyComparisonOperator::Le),
    ("BEGINS_WITH", LegacyComparisonOperator::BeginsWith),
    ("GE", LegacyComparisonOperator::Ge),
    ("CONTAINS", LegacyComparisonOperator::Contains),
];

impl FromStr for LegacyComparisonOperator {
    type Err = ();

    fn from_str(text: &str) -> Result<LegacyComparisonOperator, ()> {
        let found = NAMES.iter().find(|(name, _)| *name == text);
        found.map(|(_, operator)| *operator).ok_or(())
    }
}

impl LegacyComparisonOperator {
    /// The operator's name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        let found = NAMES.iter().find(|(_, operator)| *operator == self);
        found.map_or("", |(name, _)| name)
    }

    fn argument_count(self) -> RangeInclusive<usize> {
        match self {
            LegacyComparisonOperator::Null | LegacyComparisonOperator::NotNull => 0..=0,
            LegacyComparisonOperator::In => 1..=usize::MAX,
            LegacyComparisonOperator::Between => 2..=2,
            _ => 1..=1,
        }
    }

    fn takes(self, value: &AttributeValue) -> bool {
        let type_name = value.type_name();
        match self {
            LegacyComparisonOperator::Eq | LegacyComparisonOperator::Ne => true,
            LegacyComparisonOperator::BeginsWith => matches!(type_name, "S" | "B"),
            LegacyComparisonOperator::Contains | LegacyComparisonOperator::NotContains => {
                matches!(type_name, "S" | "N" | "B" | "BOOL" | "NULL")
            }
            _ => matches!(type_name, "S" | "N" | "B"),
        }
    }

    /// Validates the number and types of the operator's arguments, as AWS does.
    pub(super) fn check(self, values: &[AttributeValue]) -> Result<(), ValidationError> {
        let name = self.name();
        if !self.argument_count().contains(&values.len()) {
            return Err(invalid(&format!(
                "Invalid number of argument(s) for the {name} ComparisonOperator"
            )));
        }
        if values
            .windows(2)
            .any(|pair| pair[0].type_name() != pair[1].type_name())
        {
            return Err(invalid(
                "AttributeValues inside AttributeValueList must be of same type",
            ));
        }
        if let Some(value) = values.iter().find(|value| !self.takes(value)) {
            return Err(invalid(&format!(
                "ComparisonOperator {name} is not valid for {} AttributeValue type",
                value.type_name()
            )));
        }
        match values {
            [low, high]
                if self == LegacyComparisonOperator::Between
                    && order(low, high).is_some_and(std::cmp::Ordering::is_gt) =>
            {
                Err(ValidationError::new(
                    "The BETWEEN condition was provided a range where the lower bound is greater than the upper bound",
                ))
            }
            _ => Ok(()),
        }
    }
}

/// Builds the validation error "One or more parameter values were invalid: " followed by `what`.
pub(super) fn invalid(what: &str) -> ValidationError {
    ValidationError::new(format!("One or more parameter values were invalid: {what}"))
}
