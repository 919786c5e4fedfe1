//! Event filters, in EventBridge's pattern language. Pure.

use serde_json::Value;

/// Whether Lambda takes this text as a filter of a DynamoDB stream.
pub(crate) fn is_valid(text: &str) -> bool {
    let Ok(Value::Object(pattern)) = text.parse() else {
        return false;
    };
    // The field `dynamodb` is an object, and rules match only plain values.
    pattern.get("dynamodb").is_none_or(Value::is_object) && pattern.iter().all(is_valid_field)
}

fn is_valid_field((name, part): (&String, &Value)) -> bool {
    match part {
        Value::Array(choices) if name == "$or" => is_list_of(choices, is_valid_object),
        Value::Array(rules) => is_list_of(rules, is_valid_rule),
        nested => is_valid_object(nested),
    }
}

fn is_valid_object(pattern: &Value) -> bool {
    pattern
        .as_object()
        .is_some_and(|fields| !fields.is_empty() && fields.iter().all(is_valid_field))
}

fn is_list_of(items: &[Value], is_valid: fn(&Value) -> bool) -> bool {
    !items.is_empty() && items.iter().all(is_valid)
}

fn is_plain(value: &Value) -> bool {
    !value.is_array() && !value.is_object()
}

fn is_valid_rule(rule: &Value) -> bool {
    match operation(rule) {
        None => is_plain(rule),
        Some(("exists", operand)) => operand.is_boolean(),
        Some(("prefix" | "suffix" | "equals-ignore-case", operand)) => operand.is_string(),
        Some(("anything-but", Value::Array(others))) => is_list_of(others, is_plain),
        Some(("anything-but", other)) => {
            let is_of_text =
                |(operator, _)| !matches!(operator, "exists" | "numeric" | "anything-but");
            operation(other).is_none_or(is_of_text) && is_valid_rule(other)
        }
        Some(("numeric", Value::Array(bounds))) => match comparisons(bounds).as_deref() {
            Some([("=" | "<" | "<=" | ">" | ">=", _)]) => true,
            Some([(">" | ">=", bottom), ("<" | "<=", top)]) => bottom < top,
            _ => false,
        },
        Some(_) => false,
    }
}

/// The operator and the operand of a rule such as `{"prefix": "a"}`.
fn operation(rule: &Value) -> Option<(&str, &Value)> {
    let rule = rule.as_object().filter(|rule| rule.len() == 1)?;
    let (operator, operand) = rule.iter().next()?;
    Some((operator, operand))
}

fn comparisons(bounds: &[Value]) -> Option<Vec<(&str, f64)>> {
    bounds
        .chunks(2)
        .map(|pair| Some((pair[0].as_str()?, pair.get(1)?.as_f64()?)))
        .collect()
}

/// Whether an event matches. It takes any pattern, since stored mappings may have ones that [`is_valid`] refuses.
pub(crate) fn matches(pattern: &Value, event: Option<&Value>) -> bool {
    let holds = |(name, part): (&String, &Value)| {
        let test = |value: Option<&Value>| match part {
            Value::Array(rules) => rules.iter().any(|rule| satisfies(rule, value)),
            nested => matches(nested, value),
        };
        match (part, event.and_then(|event| field(event, name))) {
            (Value::Array(choices), _) if name == "$or" => {
                choices.iter().any(|choice| matches(choice, event))
            }
            (_, Some(Value::Array(items))) if !items.is_empty() => items.iter().map(Some).any(test),
            (_, value) => test(value),
        }
    };
    pattern
        .as_object()
        .is_some_and(|fields| fields.iter().all(holds))
}

/// EventBridge joins names with dots, so `{"a.b": …}` means `{"a": {"b": …}}`.
fn field<'a>(event: &'a Value, name: &str) -> Option<&'a Value> {
    event.get(name).or_else(|| {
        name.match_indices('.')
            .find_map(|(at, _)| field(event.get(&name[..at])?, &name[at + 1..]))
    })
}

fn satisfies(rule: &Value, value: Option<&Value>) -> bool {
    let text = value.and_then(Value::as_str);
    match operation(rule) {
        None => Some(rule) == value,
        Some(("exists", Value::Bool(wanted))) => {
            value.is_some_and(|value| !value.is_object()) == *wanted
        }
        Some(("prefix", Value::String(start))) => text.is_some_and(|text| text.starts_with(start)),
        Some(("suffix", Value::String(end))) => text.is_some_and(|text| text.ends_with(end)),
        Some(("equals-ignore-case", Value::String(other))) => {
            text.is_some_and(|text| text.to_lowercase() == other.to_lowercase())
        }
        Some(("anything-but", Value::Array(others))) => {
            value.is_some() && !others.iter().any(|other| satisfies(other, value))
        }
        Some(("anything-but", other)) => value.is_some() && !satisfies(other, value),
        Some(("numeric", Value::Array(bounds))) => {
            // As at AWS, numeric filters never match a DynamoDB item's numbers, which are strings in the event.
            let number = value.and_then(Value::as_f64).unwrap_or(f64::NAN);
            let fits = |(operator, bound): (&str, f64)| match operator {
                "=" => number == bound,
                "<" => number < bound,
                "<=" => number <= bound,
                ">" => number > bound,
                ">=" => number >= bound,
                _ => false,
            };
            comparisons(bounds).is_some_and(|all| all.into_iter().all(fits))
        }
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn patterns_match_or_are_malformed() {
        let event =
            json!({ "name": "INSERT", "size": 7, "image": { "n": "7", "set": ["a", "b"] } });
        for (pattern, expected) in [
            (
                json!({ "name": ["MODIFY", "INSERT"], "image": { "set": ["b"] } }),
                Some(true),
            ),
            (
                json!({ "name": [{ "prefix": "IN" }], "size": [8] }),
                Some(false),
            ),
            (
                json!({ "name": [{ "anything-but": { "suffix": "RT" } }] }),
                Some(false),
            ),
            (json!({ "gone": [{ "anything-but": ["a"] }] }), Some(false)),
            (
                json!({ "gone": { "s": [{ "exists": false }] } }),
                Some(true),
            ),
            (json!({ "image": [{ "exists": true }] }), Some(false)),
            (
                json!({ "size": [{ "numeric": [">", 1, "<=", 7] }] }),
                Some(true),
            ),
            (
                json!({ "image": { "n": [{ "numeric": [">", 1] }] } }),
                Some(false),
            ),
            (
                json!({ "$or": [{ "size": [1] }, { "name": [{ "equals-ignore-case": "insert" }] }] }),
                Some(true),
            ),
            (json!({ "image.n": ["7"] }), Some(true)),
            (json!({}), Some(true)),
            (json!({ "name": "INSERT" }), None),
            (json!({ "name": [] }), None),
            (json!({ "name": [["INSERT"]] }), None),
            (json!({ "image": {} }), None),
            (json!({ "dynamodb": ["INSERT"] }), None),
            (json!({ "size": [{ "numeric": [] }] }), None),
            (json!({ "size": [{ "numeric": [">", 7, "<", 1] }] }), None),
            (
                json!({ "name": [{ "anything-but": { "exists": true } }] }),
                None,
            ),
            (json!({ "name": ["INSERT", { "like": "x" }] }), None),
        ] {
            assert_eq!(
                super::is_valid(&pattern.to_string())
                    .then(|| super::matches(&pattern, Some(&event))),
                expected,
                "{pattern}"
            );
        }
    }
}
