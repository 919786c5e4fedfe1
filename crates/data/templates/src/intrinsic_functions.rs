//! The intrinsic functions that depend only on their arguments.

use base64::prelude::{BASE64_STANDARD, Engine};
use ipnet::IpNet;
use serde_json::{Value, json};

use crate::json_values::{is_same, is_true, items, text};
use crate::parse::WEIGHT_MAX;

/// Evaluates an intrinsic function. None for an unknown function or invalid arguments.
pub(crate) fn apply(name: &str, argument: &Value) -> Option<Value> {
    let has = |list: &[Value], wanted: &Value| list.iter().any(|item| is_same(item, wanted));
    Some(match (name, items(argument)) {
        ("Fn::Join", [Value::String(glue), Value::Array(parts)])
            if glue.len() * parts.len() <= WEIGHT_MAX
                && !parts.iter().any(|part| part.is_array() || part.is_object()) =>
        {
            json!(Vec::from_iter(parts.iter().map(text)).join(glue))
        }
        ("Fn::Split", [Value::String(glue), whole]) if !glue.is_empty() => {
            text(whole).split(glue).collect()
        }
        ("Fn::Select", [index, Value::Array(list)]) => {
            list.get(text(index).parse::<usize>().ok()?)?.clone()
        }
        ("Fn::Base64", [plain]) => json!(BASE64_STANDARD.encode(text(plain))),
        ("Fn::Cidr", [block, count, bits]) => {
            let block: IpNet = text(block).parse().ok()?;
            let count = text(count).parse().ok().filter(|count| *count <= 256)?;
            let subnets = block
                .subnets(
                    block
                        .max_prefix_len()
                        .checked_sub(text(bits).parse().ok()?)?,
                )
                .ok()?;
            subnets
                .take(count)
                .map(|subnet| subnet.to_string())
                .collect()
        }
        ("Fn::Length", list) => json!(list.len()),
        ("Fn::ToJsonString", _) => json!(argument.to_string()),
        ("Fn::Equals", [a, b]) => json!(is_same(a, b)),
        ("Fn::Not", [Value::Bool(holds)]) => json!(!holds),
        ("Fn::And", all) if all.iter().all(Value::is_boolean) => json!(all.iter().all(is_true)),
        ("Fn::Or", all) if all.iter().all(Value::is_boolean) => json!(all.iter().any(is_true)),
        ("Fn::Contains", [Value::Array(list), wanted]) => json!(has(list, wanted)),
        ("Fn::EachMemberEquals" | "Fn::EachMemberIn", [Value::Array(list), allowed])
            if list.len() <= 1_000 =>
        {
            json!(list.iter().all(|item| has(items(allowed), item)))
        }
        _ => return None,
    })
}
