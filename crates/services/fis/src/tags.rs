//! Tags of templates, experiments and alarms, within AWS's bounds.

use std::collections::BTreeMap;

use crate::refusal::{Refusal, require};

const TAGS_MAX: usize = 50;
const KEY_CHARS_MAX: usize = 128;
const VALUE_CHARS_MAX: usize = 256;

/// Values by key.
pub(crate) type Tags = BTreeMap<String, String>;

pub(crate) fn check_tags(tags: &Tags) -> Result<(), Refusal> {
    require(tags.len() <= TAGS_MAX, || {
        format!("A resource can have at most {TAGS_MAX} tags.")
    })?;
    let fits = tags.iter().all(|(key, value)| {
        (1..=KEY_CHARS_MAX).contains(&key.chars().count())
            && value.chars().count() <= VALUE_CHARS_MAX
    });
    require(fits, || {
        format!(
            "A tag's key has 1 to {KEY_CHARS_MAX} characters, and its value at most {VALUE_CHARS_MAX}."
        )
    })
}
