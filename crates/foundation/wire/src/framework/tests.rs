//! Tests of the service framework, with a sample service of two operations.

use std::task::{Context, Poll, Waker};

use serde_json::{Value, json};

use super::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol, TokenPageRequest, by_position,
};
use crate::call_permissions::RequiredPermission;
use crate::service::{AuthenticatedApiCall, AwsService};

#[allow(unreachable_pub, reason = "a real service exports these")]
mod model {
    use crate::framework::TrackedParameter;

    crate::operations! {
        List: Read [Limit Marker Replicas Colour] [];
        Put: Change [] [Secret];
    }
    pub struct Input {
        pub limit: TrackedParameter<i64>,
        pub marker: TrackedParameter<String>,
        pub secret: TrackedParameter<String>,
    }
    crate::input! {
        limit = "Limit";
        marker = "Marker";
        secret = "Secret";
        !"Replicas": "there is one copy";
    }
}

struct SampleApi;

impl FrameworkServiceSpec for SampleApi {
    const SIGNING_NAME: &'static str = "numbers";
    const FORMAT: ServiceProtocol = ServiceProtocol::Json;
    const CODES: ErrorCodeTable = ErrorCodeTable::with_invalid("Invalid");
    type Op = model::Op;
    type Input = model::Input;

    async fn permissions(
        &self,
        _: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        Ok(Vec::new())
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        let input = &parsed.input;
        let (items, next) =
            TokenPageRequest::new(input.limit.within(1..=9)?.unwrap_or(9), &input.marker)?
                .cut(by_position(1..=3));
        Ok(OperationOutput::Json(
            json!({ "Items": items, "Marker": next, "Secret": input.secret.text() }),
        ))
    }
}

/// Calls the sample service, and returns its JSON response. The header that lists ignored parameters is added as the field
/// `Ignored`.
fn ask(operation: &str, members: &Value) -> Value {
    let mut answering = SampleApi.call(AuthenticatedApiCall {
        region: "us-east-1".parse().unwrap(),
        account: Default::default(),
        access_key: String::new(),
        request_id: String::new(),
        method: http::Method::POST,
        target: "/".into(),
        headers: [("x-amz-target".parse().unwrap(), operation.parse().unwrap())]
            .into_iter()
            .collect(),
        body: members.to_string().into(),
        decoded: Default::default(),
    });
    let Poll::Ready(response) = answering
        .as_mut()
        .poll(&mut Context::from_waker(Waker::noop()))
    else {
        panic!("the call waits")
    };
    let mut answer: Value = serde_json::from_slice(response.body()).unwrap();
    if let Some(names) = response.headers().get("x-quorate-ignored") {
        answer["Ignored"] = json!(names.to_str().unwrap());
    }
    answer
}

#[test]
fn pages_follow_each_other() {
    let first = ask("List", &json!({"Limit": "2"}));
    assert_eq!(first["Items"], json!([1, 2]));
    assert_eq!(
        ask("List", &json!({"Marker": first["Marker"]})),
        json!({"Items": [3]})
    );
    assert_eq!(ask("List", &json!({"Marker": "?"}))["__type"], "Invalid");
}

#[test]
fn a_member_of_another_operation_reaches_no_handler_and_is_named() {
    let answer = ask("List", &json!({"Colour": "red", "Secret": "s"}));
    assert_eq!(
        answer,
        json!({"Items": [1, 2, 3], "Ignored": "Colour, Secret"})
    );
}

#[test]
fn a_refused_member_passes_only_if_it_asks_for_nothing() {
    assert_eq!(ask("List", &json!({"Replicas": []}))["Ignored"], "Replicas");
    assert_eq!(
        ask("List", &json!({"Replicas": ["a"]}))["message"],
        "Replicas is not offered here: there is one copy."
    );
}

#[test]
fn a_wrong_type_is_not_quoted() {
    assert_eq!(
        ask("Put", &json!({"Secret": 1234}))["message"],
        "Secret is not of its type."
    );
}
