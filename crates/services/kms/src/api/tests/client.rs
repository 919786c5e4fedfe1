//! A test client that calls the service as the gateway does.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use serde_json::{Value, json};

use quorate_control::Catalog;
use quorate_wire::call_permissions::{RequiredContextLevel, RequiredPermission};
use quorate_wire::service::{AuthenticatedApiCall, AwsService};

use crate::KmsService;

/// The test plaintext `x`, in base64.
pub(super) const X: &str = "eA==";

pub(super) struct TestClient {
    pub(super) catalog: Catalog,
    service: KmsService,
}

/// Resolves a future without a runtime, which works because an in-memory catalog never waits.
pub(super) fn at_once<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(done) => done,
        Poll::Pending => panic!("the call waits"),
    }
}

fn call(operation: &str, body: &impl ToString) -> AuthenticatedApiCall {
    let mut headers = http::HeaderMap::new();
    headers.insert(
        "x-amz-target",
        format!("TrentService.{operation}").parse().unwrap(),
    );
    AuthenticatedApiCall {
        region: "us-east-1".parse().unwrap(),
        account: Default::default(),
        access_key: String::new(),
        request_id: String::new(),
        method: http::Method::POST,
        target: "/".into(),
        headers,
        body: body.to_string().into(),
        decoded: Default::default(),
    }
}

impl TestClient {
    pub(super) fn new() -> TestClient {
        let catalog = Catalog::in_memory();
        let service = KmsService::new([("us-east-1".parse().unwrap(), catalog.clone())], false);
        TestClient { catalog, service }
    }

    /// Calls a KMS operation, and returns the JSON response. It may be an error, which must have the HTTP status 400.
    pub(super) fn ask(&self, operation: &str, body: &impl ToString) -> Value {
        let response = at_once(self.service.call(call(operation, body)));
        let answer: Value = serde_json::from_slice(response.body()).unwrap();
        let status = if answer["__type"].is_null() { 200 } else { 400 };
        assert_eq!(response.status().as_u16(), status, "{answer}");
        answer
    }

    #[track_caller]
    pub(super) fn ok(&self, operation: &str, body: &Value) -> Value {
        let answer = self.ask(operation, body);
        assert!(answer["__type"].is_null(), "{operation}: {answer}");
        answer
    }

    /// `ok`, or the error's code without its `Exception`.
    pub(super) fn code(&self, operation: &str, body: &Value) -> String {
        let answer = self.ask(operation, body);
        let code = answer["__type"].as_str();
        code.map_or("ok", |code| code.strip_suffix("Exception").unwrap())
            .to_owned()
    }

    pub(super) fn needs(&self, operation: &str, body: &Value) -> Vec<RequiredPermission> {
        at_once(
            self.service
                .needs(&call(operation, body), RequiredContextLevel::Keys),
        )
        .unwrap()
    }

    /// Creates a key, and returns its ARN.
    pub(super) fn key(&self) -> String {
        let made = self.ok("CreateKey", &json!({}));
        made["KeyMetadata"]["Arn"].as_str().unwrap().to_owned()
    }

    pub(super) fn alias(&self, name: &str, key: &str) {
        self.ok(
            "CreateAlias",
            &json!({"AliasName": name, "TargetKeyId": key}),
        );
    }

    /// Encrypts the test plaintext `X` with `key`, and returns the body of the `Decrypt` request for the result.
    pub(super) fn encrypted(&self, key: &str) -> Value {
        let answer = self.ok("Encrypt", &json!({"KeyId": key, "Plaintext": X}));
        json!({"CiphertextBlob": answer["CiphertextBlob"]})
    }
}
