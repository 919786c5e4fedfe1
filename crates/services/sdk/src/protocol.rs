//! Requests in each API's protocol.

use http::Request;
use http::header::CONTENT_TYPE;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

enum ApiProtocol {
    /// The Query protocol, with the API's version.
    Query(&'static str),
    /// The JSON protocol, with its version and the prefix of `x-amz-target`.
    Json(&'static str, &'static str),
}

/// The supported APIs: botocore's name, the signing name and the protocol.
#[rustfmt::skip]
const APIS: &[(&str, &str, ApiProtocol)] = &[
    ("application-autoscaling", "application-autoscaling", ApiProtocol::Json("1.1", "AnyScaleFrontendService")),
    ("cloudformation", "cloudformation", ApiProtocol::Query("2010-05-15")),
    ("cloudwatch", "monitoring", ApiProtocol::Query("2010-08-01")),
    ("dynamodb", "dynamodb", ApiProtocol::Json("1.0", "DynamoDB_20120810")),
    ("dynamodbstreams", "dynamodb", ApiProtocol::Json("1.0", "DynamoDBStreams_20120810")),
    ("elasticache", "elasticache", ApiProtocol::Query("2015-02-02")),
    ("firehose", "firehose", ApiProtocol::Json("1.1", "Firehose_20150804")),
    ("iam", "iam", ApiProtocol::Query("2010-05-08")),
    ("kinesis", "kinesis", ApiProtocol::Json("1.1", "Kinesis_20131202")),
    ("kms", "kms", ApiProtocol::Json("1.1", "TrentService")),
    ("logs", "logs", ApiProtocol::Json("1.1", "Logs_20140328")),
    ("rds", "rds", ApiProtocol::Query("2014-10-31")),
    ("resourcegroupstaggingapi", "tagging", ApiProtocol::Json("1.1", "ResourceGroupsTaggingAPI_20170126")),
    ("secretsmanager", "secretsmanager", ApiProtocol::Json("1.1", "secretsmanager")),
    ("sns", "sns", ApiProtocol::Query("2010-03-31")),
    ("sqs", "sqs", ApiProtocol::Json("1.0", "AmazonSQS")),
    ("ssm", "ssm", ApiProtocol::Json("1.1", "AmazonSSM")),
];

/// Lambda's REST routes: operation, HTTP method, path, and the parameter that ends the path.
#[rustfmt::skip]
pub const LAMBDA_ROUTES: &[(&str, &str, &str, Option<&str>)] = &[
    ("CreateEventSourceMapping", "POST", "/2015-03-31/event-source-mappings", None),
    ("ListEventSourceMappings", "GET", "/2015-03-31/event-source-mappings", None),
    ("GetEventSourceMapping", "GET", "/2015-03-31/event-source-mappings", Some("UUID")),
    ("UpdateEventSourceMapping", "PUT", "/2015-03-31/event-source-mappings", Some("UUID")),
    ("DeleteEventSourceMapping", "DELETE", "/2015-03-31/event-source-mappings", Some("UUID")),
    ("GetFunction", "GET", "/2015-03-31/functions", Some("FunctionName")),
    ("ListTags", "GET", "/2017-03-31/tags", Some("Resource")),
    ("TagResource", "POST", "/2017-03-31/tags", Some("Resource")),
    ("UntagResource", "DELETE", "/2017-03-31/tags", Some("Resource")),
];

/// A user's text as one segment of a path.
#[must_use]
pub fn encode_segment(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Encodes an API call. Returns the signing name and the HTTP request.
pub(crate) fn encode(
    api: &str,
    operation: &str,
    input: &Value,
) -> (&'static str, http::Result<Request<String>>) {
    if api == "lambda" {
        let (_, method, path, last) = LAMBDA_ROUTES
            .iter()
            .find(|route| route.0 == operation)
            .expect("callers name only listed operations");
        let last = last
            .and_then(|name| input[name].as_str())
            .map(|text| format!("/{}", encode_segment(text)));
        let body = if ["POST", "PUT"].contains(method) {
            input.to_string()
        } else {
            String::new()
        };
        return (
            "lambda",
            Request::builder()
                .method(*method)
                .uri(format!("{path}{}", last.unwrap_or_default()))
                .header(CONTENT_TYPE, "application/json")
                .body(body),
        );
    }
    let (_, service, protocol) = APIS
        .iter()
        .find(|row| row.0 == api)
        .expect("callers name only listed APIs");
    let request = match protocol {
        ApiProtocol::Json(version, target) => Request::post("/")
            .header(CONTENT_TYPE, format!("application/x-amz-json-{version}"))
            .header("x-amz-target", format!("{target}.{operation}"))
            .body(input.to_string()),
        ApiProtocol::Query(version) => {
            let mut form = form_urlencoded::Serializer::new(String::new());
            form.extend_pairs([("Action", operation), ("Version", version)]);
            flatten(&mut form, "", input);
            Request::post("/")
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                .body(form.finish())
        }
    };
    (service, request)
}

fn flatten(form: &mut form_urlencoded::Serializer<'_, String>, name: &str, value: &Value) {
    let name = name.trim_start_matches('.');
    match value {
        Value::Null => {}
        Value::Object(fields) => fields
            .iter()
            .for_each(|(field, value)| flatten(form, &format!("{name}.{field}"), value)),
        Value::Array(items) if items.is_empty() => flatten(form, name, &"".into()),
        Value::Array(items) => (1..)
            .zip(items)
            .for_each(|(number, item)| flatten(form, &format!("{name}.member.{number}"), item)),
        Value::String(text) => {
            form.append_pair(name, text);
        }
        scalar => flatten(form, name, &scalar.to_string().into()),
    }
}
