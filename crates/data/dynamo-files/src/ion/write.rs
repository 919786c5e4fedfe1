//! Items as Ion: numbers are decimals, sets are annotated lists.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use quorate_dynamo_lang::{AttributeValue, Item, Number};

pub(crate) fn write_line(members: &[(&str, Item)], out: &mut Vec<u8>) {
    let members = members
        .iter()
        .map(|(name, item)| format!("{name}:{}", structure(item)));
    out.extend(format!("$ion_1_0 {{{}}}\n", joined(members)).bytes());
}

fn joined(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(",")
}

fn structure(item: &Item) -> String {
    format!(
        "{{{}}}",
        joined(
            item.iter()
                .map(|(name, inner)| format!("{}:{}", string(name), value(inner)))
        )
    )
}

fn value(of: &AttributeValue) -> String {
    match of {
        AttributeValue::S(text) => string(text),
        AttributeValue::N(number) => decimal(number),
        AttributeValue::B(bytes) => blob(bytes),
        AttributeValue::SS(set) => format!(
            "$dynamodb_SS::[{}]",
            joined(set.iter().map(|text| string(text)))
        ),
        AttributeValue::NS(set) => format!("$dynamodb_NS::[{}]", joined(set.iter().map(decimal))),
        AttributeValue::BS(set) => format!(
            "$dynamodb_BS::[{}]",
            joined(set.iter().map(|bytes| blob(bytes)))
        ),
        AttributeValue::Bool(truth) => truth.to_string(),
        AttributeValue::Null => String::from("null"),
        AttributeValue::L(list) => format!("[{}]", joined(list.iter().map(value))),
        AttributeValue::M(item) => structure(item),
    }
}

/// Quotes a string with JSON's escapes, which are valid in Ion too.
fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn decimal(number: &Number) -> String {
    let text = number.to_string();
    if text.contains('.') { text } else { text + "." }
}

fn blob(bytes: &[u8]) -> String {
    format!("{{{{{}}}}}", STANDARD.encode(bytes))
}
