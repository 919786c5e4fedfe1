//! `TableName`, which is a table's name or its ARN.

use quorate_base::Arn;

use crate::api::constraints::parameter_path::ParameterPath;
use crate::api::constraints::violations::ConstraintViolations;
use crate::api::context::RequestContext;
use crate::api::error::ApiError;

/// The maximum length of a request's `TableName`, which may be a table's name or its ARN.
const TEXT_LENGTH_MAX: usize = 1024;
const NAME_LENGTH_MIN: usize = 3;
const NAME_LENGTH_MAX: usize = 255;

const AT: ParameterPath<'static> = ParameterPath::of("TableName");

/// The `TableName` of an operation on tables, which AWS requires before it validates anything else.
///
/// # Errors
/// `ValidationException` when it is not there.
pub(crate) fn required_table_name(value: Option<&str>) -> Result<&str, ApiError> {
    value.ok_or_else(|| {
        ApiError::validation(
            "The parameter 'TableName' is required but was not present in the request",
        )
    })
}

/// Checks a table name or ARN against AWS's model. Operations on items also call it for a missing name.
pub(crate) fn check_table_name(violations: &mut ConstraintViolations, value: Option<&str>) {
    check_table_name_at(violations, &AT, value);
}

/// As `check_table_name`, for a name that is somewhere else in the request.
pub(crate) fn check_table_name_at(
    violations: &mut ConstraintViolations,
    at: &ParameterPath<'_>,
    value: Option<&str>,
) {
    let Some(text) = value else {
        violations.required::<str>(at, None);
        return;
    };
    if text.is_empty() || is_arn(text) {
        violations.length(at, text, 1, TEXT_LENGTH_MAX);
        return;
    }
    violations.name(at, text);
    // AWS's model also allows an ARN here, so a name's length limits are checked apart from the model's constraints.
    let constraint = match text.chars().count() {
        ..NAME_LENGTH_MIN => "greater than or equal to 3",
        NAME_LENGTH_MIN..=NAME_LENGTH_MAX => return,
        _ => "less than or equal to 255",
    };
    violations.add(
        format_args!("'{text}'"),
        at,
        format_args!("Member must have length {constraint}"),
    );
}

/// The name of the table that a checked `TableName` stands for.
///
/// # Errors
/// `ValidationException` for an ARN that is none of a table of this region; `AccessDeniedException` when it is of
/// another account's table.
pub(crate) fn table_of<'t>(
    context: &RequestContext<'_>,
    text: &'t str,
) -> Result<&'t str, ApiError> {
    if !is_arn(text) {
        return Ok(text);
    }
    let invalid =
        |what: &str| ApiError::validation(format!("1 validation error detected: {what} '{text}'"));
    let arn: Arn = text
        .parse()
        .map_err(|_| invalid("Invalid ARN, or invalid AWS partition in"))?;
    if arn.service != "dynamodb" {
        return Err(invalid("Invalid AWS service in"));
    }
    if arn.region != context.region.name {
        return Err(invalid("Invalid AWS region in"));
    }
    if arn.account != *context.account {
        return Err(context.access_denied(text));
    }
    text.split_once(":table/")
        .map(|(_, name)| name)
        .filter(|name| is_table_name(name))
        .ok_or_else(|| invalid("Invalid resource type in"))
}

/// Whether the text is a table's name.
pub(crate) fn is_table_name(text: &str) -> bool {
    let fits = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-');
    (NAME_LENGTH_MIN..=NAME_LENGTH_MAX).contains(&text.len()) && text.bytes().all(fits)
}

fn is_arn(text: &str) -> bool {
    text.starts_with("arn:")
}
