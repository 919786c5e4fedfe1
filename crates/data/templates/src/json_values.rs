//! JSON as templates use it: a scalar counts by its text, and null is absent.

use serde_json::Value;

/// A value as text: empty for null, and JSON for a list or an object.
#[must_use]
pub fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

/// Whether a template value is `true`, with or without quotes.
#[must_use]
pub fn is_true(value: &Value) -> bool {
    text(value).eq_ignore_ascii_case("true")
}

/// Whether a value is empty, false or disabled.
#[must_use]
pub fn is_off(value: &Value) -> bool {
    let is_any =
        |value, words: &[&str]| words.iter().any(|it| text(value).eq_ignore_ascii_case(it));
    is_any(value, &["", "false", "[]", "{}"]) || is_any(&value["Enabled"], &["false"])
}

/// A JSON list's items. Any other value counts as a list of that one value.
#[must_use]
pub fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        one => std::slice::from_ref(one),
    }
}

/// An object's fields.
pub fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// The values directly within a list or an object.
pub fn children_mut(value: &mut Value) -> Vec<&mut Value> {
    match value {
        Value::Array(items) => items.iter_mut().collect(),
        Value::Object(fields) => fields.values_mut().collect(),
        _ => Vec::new(),
    }
}

/// Removes a field.
pub fn take(value: &mut Value, name: &str) -> Value {
    value
        .as_object_mut()
        .and_then(|fields| fields.remove(name))
        .unwrap_or_default()
}

/// Sets a field, or removes it for null. Unlike an index, it does not panic on a user's scalar.
pub fn set(value: &mut Value, name: &str, field: Value) {
    if field.is_null() {
        take(value, name);
    } else if let Value::Object(fields) = value {
        fields.insert(name.to_owned(), field);
    }
}

/// Adds the fields of `more`.
pub fn merge(value: &mut Value, more: &Value) {
    for (name, field) in fields(more) {
        set(value, name, field.clone());
    }
}

/// Compares values by their text, so that merely quoting a number in a template does not replace a database.
#[must_use]
pub fn is_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b))
        }
        (Value::Object(_), Value::Object(_)) => differing(a, b).next().is_none(),
        _ => text(a) == text(b),
    }
}

/// The names of the fields in which two objects differ.
pub fn differing<'a>(a: &'a Value, b: &'a Value) -> impl Iterator<Item = &'a str> {
    let added = fields(b).filter(|(name, _)| a.get(name).is_none());
    fields(a)
        .chain(added)
        .map(|(name, _)| name.as_str())
        .filter(|name| !is_same(&a[name], &b[name]))
}

/// Estimates a JSON value's size in memory, in bytes.
pub(crate) fn weight(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::Array(items) => items.iter().map(weight).sum(),
            other => fields(other)
                .map(|(name, field)| name.len() + weight(field))
                .sum(),
        }
}

pub(crate) fn depth(value: &Value) -> usize {
    let children = value
        .as_array()
        .into_iter()
        .flatten()
        .chain(fields(value).map(|(_, field)| field));
    1 + children.map(depth).max().unwrap_or(0)
}
