//! Converts an API call's parameters to the form in its CloudTrail audit record. Only the parameters that the operation lists for
//! auditing keep their values.

use serde_json::{Map, Value, json};

use quorate_wire::cbor;
use quorate_wire::query::QueryForm;
use quorate_wire::service::AuthenticatedApiCall;

const HIDDEN: &str = "HIDDEN_DUE_TO_SECURITY_REASONS";
const BODY_BYTES_MAX: usize = 256 << 10;
const RECORDED_BYTES_MAX: usize = 4_096;

pub(crate) fn audited(call: &AuthenticatedApiCall, members: &[&str]) -> Value {
    let all = (call.body.len() <= BODY_BYTES_MAX)
        .then(|| read(call))
        .flatten();
    let show = |(name, value): (String, Value)| {
        let is_visible = name
            .split('.')
            .next()
            .is_some_and(|member| members.contains(&member));
        (
            small_first(&name),
            if is_visible {
                respelled(&name, value)
            } else {
                HIDDEN.into()
            },
        )
    };
    let view = all.map(|all| Value::from_iter(all.into_iter().map(show)));
    view.filter(|view| view.to_string().len() <= RECORDED_BYTES_MAX)
        .unwrap_or_else(|| json!({ "omitted": true }))
}

fn read(call: &AuthenticatedApiCall) -> Option<Map<String, Value>> {
    if call.headers.contains_key("smithy-protocol") {
        return cbor::decode(&call.body).ok();
    }
    if call.body.trim_ascii_start().starts_with(b"{") {
        return serde_json::from_slice(&call.body).ok();
    }
    let form = QueryForm::of_request(&call.target, &call.body).ok()?;
    // Keep only request parameters. The character filter also drops a signature in the query string.
    let is_member = |name: &&str| {
        !["Action", "Version"].contains(name)
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '.')
    };
    Some(
        form.unread()
            .filter(is_member)
            .map(|name| (name.to_owned(), json!(form.root().raw(name))))
            .collect(),
    )
}

/// Converts field names to CloudTrail's spelling. The keys of tags and of encryption contexts are the user's, and keep their
/// spelling.
fn respelled(name: &str, value: Value) -> Value {
    let has_own_keys = name.eq_ignore_ascii_case("tags") || name.ends_with("EncryptionContext");
    match value {
        Value::Object(members) if !has_own_keys => members
            .into_iter()
            .map(|(name, value)| (small_first(&name), respelled(&name, value)))
            .collect(),
        Value::Array(items) => items.into_iter().map(|item| respelled("", item)).collect(),
        other => other,
    }
}

/// Lowercases the first letter, as in CloudTrail's `dBInstanceIdentifier`.
fn small_first(name: &str) -> String {
    let mut letters = name.chars();
    letters
        .next()
        .map(|first| first.to_ascii_lowercase())
        .into_iter()
        .chain(letters)
        .collect()
}
