//! Checks which expression and legacy parameters a DynamoDB request may combine, and translates `AttributesToGet`.
//!
//! Owns the messages about requests that mix expressions with legacy parameters. Must not know any operation.

use super::LegacyConditionalOperator;
use super::conditions::check_joined;
use super::operator::invalid;
use crate::path::check_name;
use crate::{DocumentPath, Projection, ValidationError};

/// The expression parameters and legacy parameters that a DynamoDB request uses. Each list is in the order in which AWS's error
/// messages for the operation name them.
#[derive(Debug, Clone, Copy, Default)]
pub struct ExpressionAndLegacyParameters<'a> {
    /// The parameters of this request that are no expressions, as in `["Expected", "ConditionalOperator"]`.
    pub legacy: &'a [&'a str],
    /// The expressions of this request, as in `["UpdateExpression"]`.
    pub expressions: &'a [&'a str],
    /// The names of the operation's expression parameters that can use `:value` placeholders, whether or not this request has them.
    pub value_expressions: &'a [&'a str],
    /// Whether the request has `ExpressionAttributeNames`.
    pub names: bool,
    /// Whether the request has `ExpressionAttributeValues`.
    pub values: bool,
    /// The request's `ConditionalOperator`, if it has one.
    pub joined: Option<LegacyConditionalOperator>,
    /// How many elements `Expected`, `QueryFilter` or `ScanFilter` has; 0 if there is none of them.
    pub joined_count: usize,
}

/// Rejects incompatible combinations of request parameters. It is the first of all checks that concern expressions.
///
/// # Errors
/// When the combination is invalid, with AWS's message.
pub fn check_parameters(found: &ExpressionAndLegacyParameters<'_>) -> Result<(), ValidationError> {
    // The legacy `KeyConditions` may be combined with any expression except `KeyConditionExpression`.
    let has_key_expression = found.expressions.contains(&"KeyConditionExpression");
    let legacy: Vec<&str> = found
        .legacy
        .iter()
        .copied()
        .filter(|name| *name != "KeyConditions" || has_key_expression)
        .collect();
    if !found.expressions.is_empty() && !legacy.is_empty() {
        return Err(ValidationError::new(format!(
            "Can not use both expression and non-expression parameters in the same request: Non-expression parameters: {{{}}} Expression parameters: {{{}}}",
            legacy.join(", "),
            found.expressions.join(", ")
        )));
    }
    check_joined(found.joined_count, found.joined)?;
    if found.names && found.expressions.is_empty() {
        return Err(ValidationError::new(
            "ExpressionAttributeNames can only be specified when using expressions",
        ));
    }
    let takes_values = |name: &&str| found.expressions.contains(name);
    if found.values
        && !found.value_expressions.is_empty()
        && !found.value_expressions.iter().any(takes_values)
    {
        let nulls: Vec<String> = found
            .value_expressions
            .iter()
            .map(|name| format!("{name} is null"))
            .collect();
        // For Query, AWS's message says "A and B are null" instead of "A is null and B is null".
        let text = if has_query_names(found.value_expressions) {
            format!("{} are null", found.value_expressions.join(" and "))
        } else {
            nulls.join(" and ")
        };
        return Err(ValidationError::new(format!(
            "ExpressionAttributeValues can only be specified when using expressions: {text}"
        )));
    }
    Ok(())
}

fn has_query_names(value_expressions: &[&str]) -> bool {
    value_expressions.len() > 1 && value_expressions.contains(&"KeyConditionExpression")
}

/// Translates the legacy `AttributesToGet` into a projection of top-level attributes.
///
/// # Errors
/// When a name is empty, or stands there twice.
pub fn attributes_to_get(names: &[String]) -> Result<Projection, ValidationError> {
    if names.iter().any(String::is_empty) {
        return Err(invalid("Empty attribute name"));
    }
    names.iter().try_for_each(|name| check_name(name))?;
    let mut seen = std::collections::BTreeSet::new();
    match names.iter().find(|name| !seen.insert(name.as_str())) {
        Some(name) => Err(invalid(&format!(
            "Duplicate value in attribute name: {name}"
        ))),
        None => Ok(Projection::of(
            names.iter().map(DocumentPath::top).collect(),
        )),
    }
}
