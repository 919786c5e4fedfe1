//! Event filters, in EventBridge's pattern language. Pure.

use serde_json::Value;

/// Whether an event matches. None for a malformed pattern, whatever the event.
pub(crate) fn matches(pattern: &Value, event: Option<&Value>) -> Option<bool> {
    let mut holds = true;
    for (name, part) in pattern.as_object()? {
        let field = event.and_then(|event| event.get(name));
        holds &= match part {
            Value::Array(choices) if name == "$or" => {
                any(choices, |choice| matches(choice, event))?
            }
            Value::Array(rules) => match field {
                Some(Value::Array(items)) if !items.is_empty() => {
                    any(items, |item| any(rules, |rule| satisfies(rule, Some(item))))?
                }
                _ => any(rules, |rule| satisfies(rule, field))?,
            },
            nested => match field {
                Some(Value::Array(items)) if !items.is_empty() => {
                    any(items, |item| matches(nested, Some(item)))?
                }
                _ => matches(nested, field)?,
            },
        };
    }
    Some(holds)
}

/// Whether any pattern matches. Does not short-circuit, so that each malformed pattern is found.
fn any(all: &[Value], test: impl Fn(&Value) -> Option<bool>) -> Option<bool> {
    all.iter()
        .try_fold(false, |found, one| Some(test(one)? || found))
        .filter(|_| !all.is_empty())
}

fn satisfies(rule: &Value, value: Option<&Value>) -> Option<bool> {
    let Value::Object(rule) = rule else {
        return Some(Some(rule) == value);
    };
    let (operator, operand) = rule.iter().next().filter(|_| rule.len() == 1)?;
    let text = value.and_then(Value::as_str);
    Some(match (operator.as_str(), operand) {
        ("exists", Value::Bool(wanted)) => value.is_some_and(|value| !value.is_object()) == *wanted,
        ("prefix", Value::String(start)) => text.is_some_and(|text| text.starts_with(start)),
        ("suffix", Value::String(end)) => text.is_some_and(|text| text.ends_with(end)),
        ("equals-ignore-case", Value::String(other)) => {
            text.is_some_and(|text| text.to_lowercase() == other.to_lowercase())
        }
        ("anything-but", Value::Array(others)) => {
            !any(others, |other| satisfies(other, value))? && value.is_some()
        }
        ("anything-but", other) => !satisfies(other, value)? && value.is_some(),
        ("numeric", Value::Array(bounds)) => {
            // As at AWS, numeric filters never match a DynamoDB item's numbers, which are strings in the event.
            let number = value.and_then(Value::as_f64).unwrap_or(f64::NAN);
            bounds.chunks(2).try_fold(true, |holds, pair| {
                let bound = pair.get(1)?.as_f64()?;
                let fits = match pair[0].as_str()? {
                    "=" => number == bound,
                    "<" => number < bound,
                    "<=" => number <= bound,
                    ">" => number > bound,
                    ">=" => number >= bound,
                    _ => return None,
                };
                Some(holds && fits)
            })?
        }
        _ => return None,
    })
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
            (json!({ "name": "INSERT" }), None),
            (json!({ "name": ["INSERT", { "like": "x" }] }), None),
        ] {
            assert_eq!(
                super::matches(&pattern, Some(&event)),
                expected,
                "{pattern}"
            );
        }
    }
}
