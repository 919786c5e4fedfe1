//! Reports all request parameters that violate AWS's model in one `ValidationException`.

use std::fmt::Display;

use crate::api::constraints::parameter_path::ParameterPath;
use crate::api::error::ApiError;

/// AWS reports at most ten violations.
const REPORTED_MAX: usize = 10;

/// Collects the ways in which a DynamoDB request violates the constraints of AWS's API model.
///
/// AWS has two request validators, each with its own messages. For single-item operations, `Query` and `Scan`, the newer one checks
/// lengths and ranges first. It names the parameter as the model spells it, omits the value, and reports no other violations. A
/// request that lacks a required parameter is reported only by the older one. Source: captures of October and November 2026 from
/// all regions in github.com/paritysuite/dynamodb-conformance.
#[derive(Debug, Default)]
pub(crate) struct ConstraintViolations {
    found: Vec<ConstraintViolation>,
    newer: bool,
}

#[derive(Debug)]
struct ConstraintViolation {
    /// The violations as AWS's older request validator words them. AWS has two validators, with different messages.
    text: String,
    /// The violation as AWS's newer request validator words it. That validator runs before the older one.
    newer: Option<String>,
    /// Whether a required parameter is missing.
    missing: bool,
}

impl ConstraintViolations {
    /// An empty collector of constraint violations, for an operation that AWS checks with its older request validator only.
    pub(crate) fn new() -> ConstraintViolations {
        ConstraintViolations::default()
    }

    /// An empty collector of constraint violations, for an operation that AWS checks with its newer request validator first.
    pub(crate) fn newer() -> ConstraintViolations {
        ConstraintViolations {
            newer: true,
            ..ConstraintViolations::default()
        }
    }

    /// Records a violation if the required parameter is missing.
    pub(crate) fn required<T: ?Sized>(&mut self, at: &ParameterPath<'_>, value: Option<&T>) {
        if value.is_none() {
            let text = violation("null", at, "Member must not be null");
            self.push(text, None, true);
        }
    }

    /// Records a violation unless the string parameter has `min` to `max` characters.
    pub(crate) fn length(&mut self, at: &ParameterPath<'_>, text: &str, min: usize, max: usize) {
        let length = text.chars().count();
        self.size(at, length, min, max, || text.to_owned());
    }

    /// Records a violation unless the collection's size is from `min` to `max`. `display` formats the collection for the message.
    pub(crate) fn size(
        &mut self,
        at: &ParameterPath<'_>,
        size: usize,
        min: usize,
        max: usize,
        display: impl FnOnce() -> String,
    ) {
        if let Some(constraint) = size_constraint(size, min, max) {
            self.outside(format_args!("'{}'", display()), at, &constraint);
        }
    }

    /// Records a violation unless the collection's size is from `min` to `max`. The message has the collection's full path, as in
    /// AWS's newer request validator.
    pub(crate) fn inner_size(
        &mut self,
        at: &ParameterPath<'_>,
        size: usize,
        min: usize,
        max: usize,
    ) {
        if let Some(constraint) = size_constraint(size, min, max) {
            let name = at.as_modelled();
            let text = format!("Value at '{name}' failed to satisfy constraint: {constraint}");
            self.push(text.clone(), Some(text), false);
        }
    }

    /// Records a violation unless the string parameter is a valid name: one or more letters, digits, `_`, `.` and `-`.
    pub(crate) fn name(&mut self, at: &ParameterPath<'_>, text: &str) {
        let fits = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-');
        if text.is_empty() || !text.bytes().all(fits) {
            self.add(
                format_args!("'{text}'"),
                at,
                "Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+",
            );
        }
    }

    /// Records a violation unless the string parameter is one of `set`. The message lists `set`, so it must be in AWS's order.
    pub(crate) fn one_of(&mut self, at: &ParameterPath<'_>, text: &str, set: &[&str]) {
        if !set.contains(&text) {
            let set = set.join(", ");
            self.add(
                format_args!("'{text}'"),
                at,
                format_args!("Member must satisfy enum value set: [{set}]"),
            );
        }
    }

    /// Records a violation if the numeric parameter is below `min`.
    pub(crate) fn at_least(&mut self, at: &ParameterPath<'_>, value: i64, min: i64) {
        if value < min {
            let constraint = format!("Member must have value greater than or equal to {min}");
            self.outside(format_args!("'{value}'"), at, &constraint);
        }
    }

    /// Records a violation if the numeric parameter is above `max`.
    pub(crate) fn at_most(&mut self, at: &ParameterPath<'_>, value: i64, max: i64) {
        if value > max {
            let constraint = format!("Member must have value less than or equal to {max}");
            self.outside(format_args!("'{value}'"), at, &constraint);
        }
    }

    /// Adds a violation with the message of AWS's older validation layer; `value` is `null` or in quotes.
    pub(crate) fn add(
        &mut self,
        value: impl Display,
        at: &ParameterPath<'_>,
        constraint: impl Display,
    ) {
        self.push(violation(value, at, constraint), None, false);
    }

    /// Records the violation of a length or range constraint, in the wording of both AWS's older and newer request validators.
    fn outside(&mut self, value: impl Display, at: &ParameterPath<'_>, constraint: &str) {
        let name = at.top_name().filter(|_| self.newer);
        let newer = name
            .map(|name| format!("Value at '{name}' failed to satisfy constraint: {constraint}"));
        self.push(violation(value, at, constraint), newer, false);
    }

    fn push(&mut self, text: String, newer: Option<String>, missing: bool) {
        if self.found.len() < REPORTED_MAX {
            self.found.push(ConstraintViolation {
                text,
                newer,
                missing,
            });
        }
    }

    /// Succeeds if there are no violations.
    ///
    /// # Errors
    /// `ValidationException` with all violations of the validation layer that applies.
    pub(crate) fn finish(self) -> Result<(), ApiError> {
        let mut reported: Vec<&str> = Vec::new();
        if !self.found.iter().any(|v| v.missing) {
            reported.extend(self.found.iter().filter_map(|v| v.newer.as_deref()));
            reported.sort_unstable();
        }
        if reported.is_empty() {
            reported.extend(self.found.iter().map(|v| v.text.as_str()));
        }
        match reported.len() {
            0 => Ok(()),
            count => {
                let errors = if count == 1 { "error" } else { "errors" };
                let found = reported.join("; ");
                Err(ApiError::validation(format!(
                    "{count} validation {errors} detected: {found}"
                )))
            }
        }
    }
}

/// The constraint that a size violates.
fn size_constraint(size: usize, min: usize, max: usize) -> Option<String> {
    if size < min {
        Some(format!(
            "Member must have length greater than or equal to {min}"
        ))
    } else if size > max {
        Some(format!(
            "Member must have length less than or equal to {max}"
        ))
    } else {
        None
    }
}

fn violation(value: impl Display, at: &ParameterPath<'_>, constraint: impl Display) -> String {
    format!("Value {value} at '{at}' failed to satisfy constraint: {constraint}")
}
