//! The Query protocol in terms of JSON. Pure. boto3 speaks JSON to CloudWatch, and Terraform's provider 5 speaks Query.

use quorate_wire::framework::{ApiHandlerError, nest};
use serde_json::{Map, Value, json};

use quorate_base::UnixMillis;
use quorate_wire::xml::XmlElement;

/// Fields that are numbers or booleans: a form has only texts.
#[rustfmt::skip]
const SCALARS: &[&str] = &[
    "ActionsEnabled", "Counts", "DatapointsToAlarm", "EvaluationInterval", "EvaluationPeriods", "MaxDatapoints", "MaxRecords",
    "MaxContributorCount", "Maximum", "Minimum", "Period", "ReturnData", "SampleCount", "StorageResolution", "Sum", "Threshold",
    "Values", "Enabled", "OnlyStartEvaluatingAfterWarmUpPeriodEnds", "WarmUpPeriodDurationInMinutes",
];
const TIMES: &[&str] = &["EndDate", "EndTime", "StartDate", "StartTime", "Timestamp"];
/// Fields that are lists: a form gives an empty one as an empty text.
#[rustfmt::skip]
const LISTS: &[&str] = &[
    "AlarmActions", "AlarmNames", "AlarmTypes", "Counts", "Dimensions", "EntityMetricData", "ExtendedStatistics",
    "InsufficientDataActions", "MetricData", "MetricDataQueries", "Metrics", "OKActions", "Statistics", "TagKeys", "Tags",
    "Values",
];

/// A form as the object that a client of the JSON protocol would have sent.
pub(super) fn from_form(form: &[u8]) -> Result<Map<String, Value>, ApiHandlerError> {
    let mut parameters = Vec::new();
    for (name, text) in form_urlencoded::parse(form) {
        let value = typed(&name, &text).ok_or_else(|| {
            ApiHandlerError::Invalid(format!("The value of {name} cannot be read."))
        })?;
        parameters.push((name, value));
    }
    nest(parameters)
}

fn typed(name: &str, text: &str) -> Option<Value> {
    let mut fields = name
        .rsplit('.')
        .filter(|part| part.starts_with(|c: char| c.is_ascii_uppercase()));
    let field = fields.next();
    let parent = fields.next();
    let is_among = |names: &[&str]| field.is_some_and(|field| names.contains(&field));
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

/// The fields of an answer as elements.
pub(super) fn to_elements(answer: &Value) -> Vec<XmlElement> {
    let fields = answer.as_object().into_iter().flatten();
    fields
        .filter(|(_, value)| !value.is_null())
        .map(|(name, value)| element(name, name, value))
        .collect()
}

/// Converts a JSON value to an XML element. `field` is the list's name for a list item, and otherwise the element's name.
fn element(name: &str, field: &str, value: &Value) -> XmlElement {
    let own = name.to_owned();
    match value {
        Value::Object(map) if field == "ExtendedStatistics" => {
            XmlElement::new(own).with_all(map.iter().map(|(key, value)| {
                XmlElement::new("entry")
                    .field("key", key)
                    .field("value", value)
            }))
        }
        Value::Object(_) => XmlElement::new(own).with_all(to_elements(value)),
        Value::Array(all) => {
            XmlElement::new(own).with_all(all.iter().map(|v| element("member", field, v)))
        }
        Value::String(text) => XmlElement::text(own, text),
        Value::Number(seconds) if field.trim_end_matches('s').ends_with("Timestamp") => {
            let ms = (seconds.as_f64().unwrap_or_default() * 1_000.0).round();
            // Older SDKs parse no fraction in the time of a datapoint.
            XmlElement::text(own, UnixMillis(ms as u64).to_string().replace(".000Z", "Z"))
        }
        other => XmlElement::text(own, other),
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
        assert_eq!(json!(from_form(form).unwrap()), expected);
        assert_eq!(
            json!(from_form(b"A=1&A.B=2").unwrap()),
            json!({"A": {"B": "2"}})
        );
        assert_eq!(
            json!(from_form(b"EndTime=1970-01-01T00:00:01.5&").unwrap()),
            json!({"EndTime": 1.5})
        );
        assert!(from_form(b"Period=soon").is_err());
        assert!(from_form("a.".repeat(10_000).as_bytes()).is_err());
    }
}
