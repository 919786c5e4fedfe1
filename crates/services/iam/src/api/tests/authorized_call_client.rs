//! A test client that calls the authorization gate as the gateway does after verifying a signature.

use std::sync::Arc;

use serde_json::{Value, json};

use quorate_base::UnixMillis;
use quorate_control::{Catalog, Txn};
use quorate_policy::{GlobalConditionContext, RequiredPermission};
use quorate_wire::error::ApiRequestRejection;
use quorate_wire::service::{AuthenticatedApiCall, AwsService};

use crate::{
    AdminAccessKeyRecord, AuthenticatedCaller, Authorizer, IamService, PolicyEnforcementMode,
    StsService,
};

pub(super) const EVERYTHING: &str = "arn:aws:iam::aws:policy/AdministratorAccess";
type TestParameters<'a> = &'a [(&'a str, &'a str)];

/// A test client with one access key.
pub(super) struct TestClient {
    pub(super) gate: Arc<Authorizer>,
    pub(super) key: String,
    pub(super) token: Option<String>,
}

pub(super) fn allow(action: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": "*"})
}

pub(super) fn deny(action: &str) -> Value {
    json!({"Effect": "Deny", "Action": action, "Resource": "*"})
}

pub(super) fn policy(statements: Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

/// The text of the first element with this name.
pub(super) fn text<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    xml.split_once(&format!("<{name}>"))?.1.split('<').next()
}

/// A test client with an administrator's access key, in a new AWS account without IAM entities.
pub(super) async fn administrator(enforcement: PolicyEnforcementMode) -> TestClient {
    let catalog = Catalog::in_memory();
    let record = AdminAccessKeyRecord {
        secret: "fake".into(),
        account: Default::default(),
        created_at: UnixMillis(0),
    };
    catalog
        .commit(Txn::new().put("AKIAFAKE", &record))
        .await
        .unwrap();
    let regions = vec![("us-east-1".parse().unwrap(), catalog)];
    TestClient {
        gate: Authorizer::start(regions, enforcement, false, None),
        key: "AKIAFAKE".into(),
        token: None,
    }
}

impl TestClient {
    /// Authenticates this client's key. An error is AWS's error code.
    pub(super) fn caller(&self) -> Result<AuthenticatedCaller, &'static str> {
        let found = self.gate.directory.find(&self.key, self.token.as_deref());
        let key = found.map_err(|error| ApiRequestRejection::from(error).code)?;
        Ok(AuthenticatedCaller {
            key,
            source: None,
            is_secure: false,
        })
    }

    pub(super) fn request(
        &self,
        action: &str,
        members: TestParameters<'_>,
    ) -> AuthenticatedApiCall {
        let mut headers = http::HeaderMap::new();
        headers.insert(
            "content-type",
            "application/x-www-form-urlencoded".parse().unwrap(),
        );
        if let Some(token) = &self.token {
            headers.insert("x-amz-security-token", token.parse().unwrap());
        }
        let body = form_urlencoded::Serializer::new(String::new())
            .append_pair("Action", action)
            .extend_pairs(members)
            .finish();
        AuthenticatedApiCall {
            region: "us-east-1".parse().unwrap(),
            account: Default::default(),
            access_key: self.key.clone(),
            request_id: String::new(),
            method: http::Method::POST,
            target: "/".into(),
            headers,
            body: body.into(),
            decoded: Default::default(),
        }
    }

    /// Calls an action of IAM or STS, and returns the XML response, which may be an error.
    pub(super) async fn ask(&self, action: &str, members: TestParameters<'_>) -> String {
        let directory = self.gate.directory.clone();
        let service: Box<dyn AwsService> = match action {
            "AssumeRole" | "GetSessionToken" | "GetCallerIdentity" => Box::new(StsService {
                directory,
                is_for_tests: false,
            }),
            _ => Box::new(IamService {
                directory,
                is_preferred: true,
                is_for_tests: false,
            }),
        };
        let caller = self.caller().unwrap();
        let call = self.request(action, members);
        let answer = self.gate.call(&caller, &*service, call).await;
        String::from_utf8(answer.body().to_vec()).unwrap()
    }

    pub(super) async fn ok(&self, action: &str, members: TestParameters<'_>) -> String {
        let xml = self.ask(action, members).await;
        assert_eq!(text(&xml, "Code"), None, "{action}: {xml}");
        xml
    }

    /// Expects `AccessDenied` with these words.
    pub(super) async fn denied(&self, action: &str, members: TestParameters<'_>, words: &str) {
        let xml = self.ask(action, members).await;
        assert_eq!(text(&xml, "Code"), Some("AccessDenied"), "{xml}");
        assert!(xml.contains(words), "{xml}");
    }

    /// Makes a call that issues an access key, and returns a client with that key.
    pub(super) async fn issue(&self, action: &str, members: TestParameters<'_>) -> TestClient {
        let xml = self.ok(action, members).await;
        TestClient {
            gate: self.gate.clone(),
            key: text(&xml, "AccessKeyId").unwrap().into(),
            token: text(&xml, "SessionToken").map(str::to_owned),
        }
    }

    /// Creates a user with one inline policy and one key.
    pub(super) async fn user(&self, name: &str, statements: Value) -> TestClient {
        let document = policy(statements);
        let members = [
            ("UserName", name),
            ("PolicyName", "own"),
            ("PolicyDocument", &document),
        ];
        self.ok("CreateUser", &members[..1]).await;
        self.ok("PutUserPolicy", &members).await;
        self.issue("CreateAccessKey", &members[..1]).await
    }

    /// Evaluates whether this client's IAM policies allow another service's action on a resource. The error is the denial's
    /// message.
    pub(super) fn may(&self, action: &str, resource: &str) -> Result<(), String> {
        let key = self.caller().unwrap().key;
        let evaluated = key.permissions.evaluate(
            &RequiredPermission::new(action, resource),
            &GlobalConditionContext::default(),
        );
        evaluated.map_err(|denial| denial.to_string())
    }
}
