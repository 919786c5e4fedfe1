//! The Query protocol in terms of JSON. Pure. boto3 speaks JSON to CloudWatch, and Terraform's provider 5 speaks Query.

use serde_json::{Map, Value, json};

use quorate_base::UnixMillis;
use quorate_wire::xml::Element;

use crate::refusal::{Refusal, require};

/// The deepest field is `Metrics.member.1.MetricStat.Metric.Dimensions.member.1.Name`.
const DEPTH_MAX: usize = 9;
/// Fields that are numbers or booleans: a form has only texts.
const SCALARS: [&str; 8] = [
    "ActionsEnabled",
    "DatapointsToAlarm",
    "EvaluationInterval",
    "EvaluationPeriods",
    "MaxRecords",
    "Period",
    "ReturnData",
    "Threshold",
];
/// Fields that are lists: a form gives an empty one as an empty text.
const LISTS: [&str; 9] = [
    "AlarmActions",
    "AlarmNames",
    "AlarmTypes",
    "Dimensions",
    "InsufficientDataActions",
    "Metrics",
    "OKActions",
    "TagKeys",
    "Tags",
];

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
        let field = name.rsplit('.').next().unwrap_or_default();
        *place = if SCALARS.contains(&field) {
            let invalid = |_| Refusal::Invalid(format!("The value of {name} cannot be read."));
            serde_json::from_str(&text).map_err(invalid)?
        } else if LISTS.contains(&field) && text.is_empty() {
            json!([])
        } else {
            json!(text)
        };
    }
    Ok(with_lists(root))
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
    fields.map(|(name, value)| element(name, value)).collect()
}

fn element(name: &str, value: &Value) -> Element {
    let own = name.to_owned();
    match value {
        Value::Object(_) => Element::new(own).with_all(to_elements(value)),
        Value::Array(all) => Element::new(own).with_all(all.iter().map(|v| element("member", v))),
        Value::String(text) => Element::text(own, text),
        Value::Number(seconds) if name.ends_with("Timestamp") => {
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
        assert!(from_form(b"Period=soon").is_err());
        assert!(from_form("a.".repeat(10_000).as_bytes()).is_err());
    }
}
