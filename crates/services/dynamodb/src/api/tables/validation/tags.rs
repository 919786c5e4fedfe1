//! Validation of tags.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::error::ApiError;
use crate::api::tables::request::TagParam;

/// The most tags on one table.
pub(in crate::api::tables) const TAGS_MAX: usize = 50;
const KEY_LENGTH_MAX: usize = 128;
const VALUE_LENGTH_MAX: usize = 256;

/// Validates a request's tags, and returns them by key.
pub(in crate::api::tables) fn tags(
    requests: &[TagParam<'_>],
) -> Result<BTreeMap<String, String>, ApiError> {
    let mut seen = BTreeSet::new();
    let mut tags = BTreeMap::new();
    for request in requests {
        let key = tag_key(request.key)?;
        let value = request
            .value
            .filter(|value| value.chars().count() <= VALUE_LENGTH_MAX && is_plain(value));
        let value = value.ok_or_else(|| {
            let text = request.value.unwrap_or("null");
            ApiError::validation(format!("The Tag Value provided is invalid, Value: {text}"))
        })?;
        // Check the characters here, not in `tag_key`: a key that an earlier version accepted must stay removable.
        if !is_plain(key) {
            return Err(invalid_key(key));
        }
        if key.starts_with("aws:") && quorate_wire::tags::is_reserved(key) {
            return Err(ApiError::validation(format!(
                "Tag Key cannot be prefixed with aws:, Key: {key}"
            )));
        }
        if !seen.insert(key) {
            return Err(ApiError::validation(format!(
                "Duplicate Tag Keys provided as input: Duplicate Tag Key found {key}"
            )));
        }
        tags.insert(key.to_owned(), value.to_owned());
    }
    if tags.len() > TAGS_MAX {
        return Err(too_many());
    }
    Ok(tags)
}

/// Validates a tag's key.
pub(in crate::api::tables) fn tag_key(key: Option<&str>) -> Result<&str, ApiError> {
    let fits = |key: &&str| (1..=KEY_LENGTH_MAX).contains(&key.chars().count());
    key.filter(fits)
        .ok_or_else(|| invalid_key(key.unwrap_or("null")))
}

fn invalid_key(key: &str) -> ApiError {
    ApiError::validation(format!("The Tag Key provided is invalid, Key: {key}"))
}

/// Whether the text has only characters that tags allow. Source: "Tagging restrictions in DynamoDB".
fn is_plain(text: &str) -> bool {
    let is_space = |c: char| c.is_whitespace() && !c.is_control();
    text.chars()
        .all(|c| c.is_alphanumeric() || is_space(c) || "+-=._:/@".contains(c))
}

/// The error for exceeding a table's limit on tags.
pub(in crate::api::tables) fn too_many() -> ApiError {
    ApiError::validation("Number of Tags exceed the current limit for the provided ResourceArn")
}
