//! Names that users give: their rules, and AWS's sentences for names that break them.

use quorate_wire::query::QueryParams;

use crate::{Result, invalid};

const INSTANCE_ID_CHARS_MAX: usize = 63;
const GROUP_NAME_CHARS_MAX: usize = 255;

/// Checks the identifier of a DB instance or DB cluster and gives its lower-case form, under which it is kept.
pub(crate) fn instance_id(parameter: &str, text: &str) -> Result<String> {
    identifier(parameter, text, INSTANCE_ID_CHARS_MAX)
}

/// Checks a DB snapshot identifier and gives its lower-case form, under which it is kept.
pub(crate) fn snapshot_id(parameter: &str, text: &str) -> Result<String> {
    identifier(parameter, text, GROUP_NAME_CHARS_MAX)
}

/// The identifier that a request gives to a new DB instance, DB cluster or endpoint, in lower case.
pub(crate) fn new_id(params: &QueryParams<'_>, name: &str) -> Result<String> {
    instance_id(name, params.required(name)?)
}

/// The identifier that a request renames a resource to, in lower case.
pub(crate) fn other_id(params: &QueryParams<'_>, name: &str) -> Result<Option<String>> {
    params.text(name).map(|_| new_id(params, name)).transpose()
}

/// The name that a request gives to a new group or subscription, in lower case.
pub(crate) fn group_name(params: &QueryParams<'_>, name: &str) -> Result<String> {
    identifier(name, params.required(name)?, GROUP_NAME_CHARS_MAX)
}

/// Validates a DB subnet group's name. Unlike other names, it may also contain periods, underscores and spaces.
pub(crate) fn subnet_group_name(text: &str) -> Result<String> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ' ');
    if text.is_empty() || text.len() > GROUP_NAME_CHARS_MAX || !text.chars().all(allowed) {
        return invalid(
            "The parameter DBSubnetGroupName must be provided and must not be blank. It must contain no more than 255 \
             letters, numbers, periods, underscores, spaces, or hyphens.",
        );
    }
    Ok(text.to_ascii_lowercase())
}

fn identifier(parameter: &str, text: &str, chars_max: usize) -> Result<String> {
    if text.len() > chars_max {
        return invalid(format!(
            "The parameter {parameter} is not a valid identifier because it is longer than {chars_max} characters."
        ));
    }
    let valid = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        && !text.ends_with('-')
        && !text.contains("--");
    if !valid {
        return invalid(format!(
            "The parameter {parameter} is not a valid identifier. Identifiers must begin with a letter; must contain \
             only ASCII letters, digits, and hyphens; and must not end with a hyphen or contain two consecutive hyphens."
        ));
    }
    Ok(text.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_are_kept_in_lower_case() {
        assert_eq!(instance_id("P", "Orders-1").unwrap(), "orders-1");
        assert_eq!(subnet_group_name("My group.1").unwrap(), "my group.1");
    }

    #[test]
    fn identifiers_that_break_the_rules_are_refused() {
        let long = "a".repeat(64);
        for text in [
            "",
            "1a",
            "-a",
            "a-",
            "a--b",
            "a_b",
            "a.b",
            "é",
            long.as_str(),
        ] {
            assert!(instance_id("P", text).is_err(), "{text}");
        }
        assert!(identifier("P", "default.postgres15", GROUP_NAME_CHARS_MAX).is_err());
        assert!(subnet_group_name("a/b").is_err());
    }
}
