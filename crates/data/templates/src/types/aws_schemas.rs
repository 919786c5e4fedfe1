//! Names from AWS's resource schemas and API models, as `scripts/template_facts.py` writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::json_values::text;

pub(super) static FACTS: LazyLock<AwsSchemas> = LazyLock::new(|| {
    serde_json::from_str(include_str!("facts.json")).expect("a test reads the facts")
});

#[derive(Deserialize)]
pub(super) struct AwsSchemas {
    pub(super) types: BTreeMap<String, ResourceSchema>,
    /// The names of each AWS operation's request parameters, keyed by `api:Operation`.
    pub(super) operations: BTreeMap<String, BTreeSet<String>>,
    /// The names of the request parameters that are numbers or booleans, at any depth, by API.
    unquoted: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Deserialize)]
pub(super) struct ResourceSchema {
    pub(super) properties: BTreeSet<String>,
    pub(super) required: BTreeSet<String>,
    pub(super) create_only: BTreeSet<String>,
    pub(super) attributes: BTreeSet<String>,
}

/// Gives a request's values the types of its API. Templates quote scalars freely, and write policies as objects.
#[must_use]
pub fn coerce(api: &str, name: &str, value: &Value) -> Value {
    match value {
        Value::Object(_) if name.ends_with("PolicyDocument") || name.ends_with("Policy") => {
            json!(value.to_string())
        }
        Value::Object(all) => all
            .iter()
            .filter(|(_, field)| !field.is_null())
            .map(|(name, field)| (name, coerce(api, name, field)))
            .collect(),
        Value::Array(list) => list.iter().map(|item| coerce(api, name, item)).collect(),
        scalar if FACTS.unquoted[api].contains(name) => text(scalar)
            .to_lowercase()
            .parse()
            .unwrap_or_else(|_| scalar.clone()),
        scalar => json!(text(scalar)),
    }
}
