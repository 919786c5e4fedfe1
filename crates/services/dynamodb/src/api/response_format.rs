//! Shared response formatting: timestamps, pagination and omitted fields.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use quorate_base::UnixMillis;

/// Removes null fields from a response.
pub(crate) fn present(value: Value) -> Value {
    match value {
        Value::Object(members) => {
            let kept = members.into_iter().filter(|(_, value)| !value.is_null());
            kept.map(|(name, value)| (name, present(value))).collect()
        }
        Value::Array(list) => list.into_iter().map(present).collect(),
        plain => plain,
    }
}

/// The entries whose names follow `after`, in the order of the names; and the last one's name if there are more.
pub(crate) fn page(
    all: impl Iterator<Item = (String, Value)>,
    after: Option<&str>,
    limit: usize,
) -> (Vec<Value>, Option<String>) {
    let rest: BTreeMap<_, _> = all
        .filter(|(name, _)| Some(name.as_str()) > after)
        .collect();
    let last = rest
        .keys()
        .take(limit)
        .next_back()
        .filter(|_| rest.len() > limit)
        .cloned();
    (rest.into_values().take(limit).collect(), last)
}

/// A time as AWS's JSON has it: seconds, milliseconds after the point.
#[expect(
    clippy::cast_precision_loss,
    reason = "milliseconds since 1970 are exact in a float for 285,000 years"
)]
pub(crate) fn seconds(at: UnixMillis) -> Value {
    json!(at.0 as f64 / 1000.0)
}
