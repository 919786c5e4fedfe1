//! The Query protocol in terms of JSON. Pure. boto3 speaks JSON to CloudWatch, and Terraform's provider 5 speaks Query.

use serde_json::{Map, Value, json};

use quorate_base::UnixMillis;
use quorate_wire::xml::Element;

use crate::refusal::{Refusal, require};

/// The deepest field is `EntityMetricData.member.1.MetricData.member.1.Dimensions.member.1.Name`.
const DEPTH_MAX: usize = 10;
/// Fields that are numbers or booleans: a form has only texts.
const SCALARS: &str = "ActionsEnabled Counts DatapointsToAlarm EvaluationInterval EvaluationPeriods MaxDatapoints MaxRecords \
    Maximum Minimum Period ReturnData SampleCount StorageResolution Sum Threshold Values";
const TIMES: &str = "EndDate EndTime StartDate StartTime Timestamp";
/// Fields that are lists: a form gives an empty one as an empty text.
const LISTS: &str = "AlarmActions AlarmNames AlarmTypes Counts Dimensions EntityMetricData ExtendedStatistics \
    InsufficientDataActions MetricData MetricDataQueries Metrics OKActions Statistics TagKeys Tags Values";

/// A form as the object that a client of the JSON protocol would have sent.
pub(super) fn from_form(form: &[u8]) -> Result<Value, Refusal> {
    let mut root = json!({});
    for (name, text) in form_urlencoded::parse(form) {
        require(name.split('.').count() <= DEPTH_MAX, || {
            format!("The parameter {name} is not known.")
        })?;
        let mut place = &mut root;
        for part in name.split('.') {
            if !place.is_object() {
                *place = json!({});
            }
            place = &mut place[part];
        }
        *place = typed(&name, &text)
            .ok_or_else(|| Refusal::Invalid(format!("The value of {name} cannot be read.")))?;
    }
    Ok(with_lists(root))
}

fn typed(name: &str, text: &str) -> Option<Value> {
    let mut fields = name
        .rsplit('.')
        .filter(|part| part.starts_with(|c: char| c.is_ascii_uppercase()));
    let (field, parent) = (fields.next(), fields.next());
    let is_among = |names: &str| names.split(' ').any(|name| Some(name) == field);
    if is_among(LISTS) && text.is_empty() {
        Some(json!([]))
    } else if is_among(SCALARS) || (parent, field) == (Some("MetricData"), Some("Value")) {
        serde_json::from_str(text).ok()
    } else if is_among(TIMES) {
        // Older SDKs send UTC without a zone.
        UnixMillis::from_iso8601(text)
            .or_else(|| UnixMillis::from_iso8601(&format!("{text}Z")))
            .map(|at| json!(at.0 as f64 / 1_000.0))
    } else {
        Some(json!(text))
    }
}

/// Turns each `member.N` into the item of an array.
fn with_lists(value: Value) -> Value {
    let Value::Object(mut fields) = value else {
        return value;
    };
    if let Some(Value::Object(members)) = fields.remove("member") {
        let mut members: Vec<(String, Value)> = members.into_iter().collect();
        members.sort_by_key(|(number, _)| (number.len(), number.clone()));
        return members.into_iter().map(|(_, m)| with_lists(m)).collect();
    }
    let fields = fields.into_iter().map(|(name, v)| (name, with_lists(v)));
    Value::Object(fields.collect::<Map<_, _>>())
}

/// The fields of an answer as elements.
pub(super) fn to_elements(answer: &Value) -> Vec<Element> {
    let fields = answer.as_object().into_iter().flatten();
    fields
        .map(|(name, value)| element(name, name, value))
        .collect()
}

/// `field` is the name of the list for its members, and otherwise the element's own.
fn element(name: &str, field: &str, value: &Value) -> Element {
    let own = name.to_owned();
    match value {
        Value::Object(map) if field == "ExtendedStatistics" => {
            Element::new(own).with_all(map.iter().map(|(key, value)| {
                Element::new("entry")
                    .field("key", key)
                    .field("value", value)
            }))
        }
        Value::Object(_) => Element::new(own).with_all(to_elements(value)),
        Value::Array(all) => {
            Element::new(own).with_all(all.iter().map(|v| element("member", field, v)))
        }
        Value::String(text) => Element::text(own, text),
        Value::Number(seconds) if field.trim_end_matches('s').ends_with("Timestamp") => {
            let ms = (seconds.as_f64().unwrap_or_default() * 1_000.0).round();
            Element::text(own, UnixMillis(ms as u64))
        }
        other => Element::text(own, other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_reads_as_its_json() {
        let form = b"AlarmName=1&Threshold=0.5&OKActions=&ActionsEnabled=true\
            &Dimensions.member.10.Name=b&Dimensions.member.2.Name=a";
        let expected = json!({
            "AlarmName": "1", "Threshold": 0.5, "OKActions": [], "ActionsEnabled": true,
            "Dimensions": [{"Name": "a"}, {"Name": "b"}],
        });
        assert_eq!(from_form(form).unwrap(), expected);
        assert_eq!(from_form(b"A=1&A.B=2").unwrap(), json!({"A": {"B": "2"}}));
        assert_eq!(
            from_form(b"EndTime=1970-01-01T00:00:01.5&").unwrap(),
            json!({"EndTime": 1.5})
        );
        assert!(from_form(b"Period=soon").is_err());
        assert!(from_form("a.".repeat(10_000).as_bytes()).is_err());
    }
}
