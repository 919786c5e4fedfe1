//! The values of a template's parameters, and their constraints.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::error::{Result, bail};
use crate::json_values::{fields, is_true, items, text};

/// Validates a stack's parameter values, and fills in defaults. No error quotes a value, which may be a password.
pub fn bind_parameters(
    document: &Value,
    mut given: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>> {
    let mut bound = BTreeMap::new();
    for (name, declared) in fields(&document["Parameters"]) {
        let Some(value) = given
            .remove(name)
            .or_else(|| declared.get("Default").map(text))
        else {
            bail!("Parameters: [{name}] must have values")
        };
        if let Some(constraint) = violated(declared, &typed(declared, &value)) {
            bail!(
                "Parameter '{name}' failed to satisfy {constraint} {}. {}",
                declared[constraint],
                text(&declared["ConstraintDescription"])
            );
        }
        bound.insert(name.clone(), value);
    }
    if let Some(name) = given.keys().next() {
        bail!("Parameters: [{name}] do not exist in the template");
    }
    Ok(bound)
}

/// Whether a parameter has `NoEcho`.
#[must_use]
pub fn is_hidden(document: &Value, name: &str) -> bool {
    is_true(&document["Parameters"][name]["NoEcho"])
}

/// Converts a template parameter's text to the value that `Ref` returns for its declared type.
pub(crate) fn typed(declared: &Value, value: &str) -> Value {
    if text(&declared["Type"]).contains("List") {
        value.split(',').map(str::trim).collect()
    } else {
        json!(value)
    }
}

fn violated(declared: &Value, values: &Value) -> Option<&'static str> {
    let bound = |name: &str| text(&declared[name]).parse::<f64>().ok();
    // `AllowedPattern` is a Java regular expression. One with lookaround or backreferences does not compile here, and is not
    // checked.
    let pattern = declared["AllowedPattern"].as_str().and_then(|pattern| {
        regex::RegexBuilder::new(&format!("^(?:{pattern})$"))
            .size_limit(1 << 20)
            .build()
            .ok()
    });
    let allowed = items(&declared["AllowedValues"]);
    items(values).iter().map(text).find_map(|value| {
        let number = value.parse::<f64>().ok();
        let length = value.chars().count() as f64;
        let checks = [
            (
                "Type",
                text(&declared["Type"]).contains("Number") && number.is_none(),
            ),
            (
                "AllowedValues",
                !allowed.is_empty() && !allowed.iter().any(|one| text(one) == value),
            ),
            (
                "AllowedPattern",
                pattern
                    .as_ref()
                    .is_some_and(|pattern| !pattern.is_match(&value)),
            ),
            (
                "MinLength",
                bound("MinLength").is_some_and(|min| length < min),
            ),
            (
                "MaxLength",
                bound("MaxLength").is_some_and(|max| length > max),
            ),
            (
                "MinValue",
                bound("MinValue")
                    .zip(number)
                    .is_some_and(|(min, number)| number < min),
            ),
            (
                "MaxValue",
                bound("MaxValue")
                    .zip(number)
                    .is_some_and(|(max, number)| number > max),
            ),
        ];
        checks
            .into_iter()
            .find_map(|(name, is_violated)| is_violated.then_some(name))
    })
}
