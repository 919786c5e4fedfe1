//! The parameters of a call as a record shows them. Only members of kinds that are known to be harmless keep their values.

use serde_json::{Map, Value, json};

use quorate_wire::cbor;
use quorate_wire::query::Form;
use quorate_wire::service::Call;

const HIDDEN: &str = "HIDDEN_DUE_TO_SECURITY_REASONS";
const BODY_BYTES_MAX: usize = 256 << 10;
const SHOWN_BYTES_MAX: usize = 4_096;
/// The ends of the names of members whose values are shown.
const SHOWN: &str = "arn arns az capacity class count days dimension enabled encrypted engine failover family id identifier ids \
    immediately mode name names namespace path period policy policydocument port protection seconds snapshot status storage type \
    units version window zone";
/// Members in which users choose the names too.
const OPAQUE: [&str; 2] = ["tags", "encryptioncontext"];

pub(crate) fn shown(call: &Call) -> Value {
    let all = (call.body.len() <= BODY_BYTES_MAX)
        .then(|| read(call))
        .flatten();
    let shown = all.map(|all| hide("", all.into()));
    shown
        .filter(|shown| shown.to_string().len() <= SHOWN_BYTES_MAX)
        .unwrap_or_else(|| json!({ "omitted": true }))
}

fn read(call: &Call) -> Option<Map<String, Value>> {
    if call.headers.contains_key("smithy-protocol") {
        return cbor::decode(&call.body).ok();
    }
    if call.body.trim_ascii_start().starts_with(b"{") {
        return serde_json::from_slice(&call.body).ok();
    }
    let form = Form::of_request(&call.target, &call.body).ok()?;
    // This also drops a signature in the query.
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

fn hide(name: &str, value: Value) -> Value {
    let mut parts = name
        .rsplit('.')
        .filter(|part| *part != "member" && part.parse::<u32>().is_err());
    let field = parts.next().unwrap_or_default().to_ascii_lowercase();
    match value {
        _ if OPAQUE.iter().any(|word| field.contains(word)) => HIDDEN.into(),
        Value::Object(members) => members
            .into_iter()
            .map(|(name, value)| (small_first(&name), hide(&name, value)))
            .collect(),
        Value::Array(items) => items.into_iter().map(|item| hide(name, item)).collect(),
        _ if value.is_boolean() || SHOWN.split_whitespace().any(|end| field.ends_with(end)) => {
            value
        }
        _ => HIDDEN.into(),
    }
}

/// As in CloudTrail's `dBInstanceIdentifier`.
fn small_first(name: &str) -> String {
    let mut letters = name.chars();
    letters
        .next()
        .map(|first| first.to_ascii_lowercase())
        .into_iter()
        .chain(letters)
        .collect()
}
