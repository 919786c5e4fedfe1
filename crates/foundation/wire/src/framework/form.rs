//! The dotted parameters of the Query protocol as a tree.

use serde_json::{Map, Value, json};

use super::{ApiHandlerError, require};

/// Maximum nesting of a Query parameter's name. The deepest field is CloudWatch's
/// `EntityMetricData.member.1.MetricData.member.1.Dimensions.member.1.Name`.
const DEPTH_MAX: usize = 10;

/// Nests Query parameters into the object that a JSON client would have sent.
pub fn nest(
    parameters: impl IntoIterator<Item = (impl AsRef<str>, Value)>,
) -> Result<Map<String, Value>, ApiHandlerError> {
    let mut root = Map::new();
    for (name, value) in parameters {
        let name = name.as_ref();
        require(name.split('.').count() <= DEPTH_MAX, || {
            format!("The parameter {name:.128} is not known.")
        })?;
        let mut parts = name.split('.');
        let mut place = root
            .entry(parts.next().unwrap_or_default())
            .or_insert(Value::Null);
        for part in parts.filter(|part| !["member", "Tag"].contains(part)) {
            if !place.is_object() {
                *place = json!({});
            }
            place = &mut place[part];
        }
        *place = value;
    }
    root.values_mut().for_each(make_lists);
    Ok(root)
}

/// Turns each object whose fields are numbered into an array.
fn make_lists(value: &mut Value) {
    let Value::Object(fields) = value else { return };
    fields.values_mut().for_each(make_lists);
    if fields.keys().all(|name| name.parse::<u32>().is_ok()) {
        let mut items = Vec::from_iter(std::mem::take(fields));
        items.sort_by_key(|(number, _)| number.parse::<u32>().ok());
        *value = items.into_iter().map(|(_, item)| item).collect();
    }
}
