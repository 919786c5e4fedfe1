//! Tests of the authorization gate: the configuration setting `policies`, forwarded calls, and the access keys of `quorate keys`.

use serde_json::json;

use super::authorized_call_client::{administrator, allow, deny, text};
use crate::LimitedKeyScope;
use crate::PolicyEnforcementMode::{Enforce, Log, Off};

#[tokio::test]
async fn only_enforcement_refuses_and_a_refused_call_changes_nothing() {
    for (enforcement, refusal, afterwards) in [
        (Enforce, Some("AccessDenied"), Some("NoSuchEntity")),
        (Log, None, None),
        (Off, None, None),
    ] {
        let root = administrator(enforcement).await;
        let user = root.user("app", deny("*")).await;
        let group = [("GroupName", "staff")];
        assert_eq!(
            text(&user.ask("CreateGroup", &group).await, "Code"),
            refusal
        );
        assert_eq!(
            text(&root.ask("GetGroup", &group).await, "Code"),
            afterwards
        );
        user.ok("GetCallerIdentity", &[]).await;
    }
}

#[tokio::test]
async fn a_call_that_cannot_be_evaluated_is_refused() {
    let user = administrator(Enforce).await.user("app", allow("*")).await;
    user.denied("CreateInstanceProfile", &[], "has no rule")
        .await;
    user.denied("GetUser", &[("UserName", &"a".repeat(4_097))], "too large")
        .await;
}

#[tokio::test]
async fn a_forwarded_call_needs_its_action_on_every_resource() {
    let on_one = |effect| json!({"Effect": effect, "Action": "sns:Publish", "Resource": "arn:aws:sns:*:*:one"});
    for (statements, service, target, expected) in [
        (allow("sns:Publish"), "sns", "/", true),
        (allow("sns:List*"), "sns", "/", false),
        (on_one("Allow"), "sns", "/", false),
        (json!([allow("*"), on_one("Deny")]), "sns", "/", false),
        (allow("sns:Publish"), "sns", "/?Action=DeleteTopic", false),
        (allow("s3:P*"), "s3", "/", false),
        (allow("s3:*"), "s3", "/bucket", true),
        (
            json!([allow("*"), deny("s3:DeleteObject")]),
            "s3",
            "/bucket",
            false,
        ),
    ] {
        let user = administrator(Enforce)
            .await
            .user("app", statements.clone())
            .await;
        let mut call = user.request("Publish", &[]);
        call.target = target.into();
        let admitted = user
            .gate
            .admit_forwarded(&user.caller().unwrap(), service, &call);
        assert_eq!(admitted.is_ok(), expected, "{statements} {target}");
    }
}

#[tokio::test]
async fn a_limited_key_reaches_only_what_its_options_name() {
    // Each column is a kind of limited key, and 1 means allowed: read-only; RDS; RDS read-only; one table; one table read-only.
    let cases = [
        ("rds:DescribeDBInstances", None, [1, 1, 1, 0, 0]),
        ("rds:DeleteDBInstance", None, [0, 1, 0, 0, 0]),
        ("rds:DownloadDBLogFilePortion", None, [0, 1, 0, 0, 0]),
        ("secretsmanager:GetSecretValue", None, [0; 5]),
        ("kms:Decrypt", None, [0; 5]),
        ("iam:CreateAccessKey", None, [0; 5]),
        ("dynamodb:Query", Some("orders/index/a"), [1, 0, 0, 1, 1]),
        ("dynamodb:GetItem", Some("orders2"), [1, 0, 0, 0, 0]),
        ("dynamodb:PutItem", Some("orders"), [0, 0, 0, 1, 0]),
        ("dynamodb:PartiQLDelete", Some("orders"), [0, 0, 0, 1, 0]),
        ("dynamodb:DeleteTable", Some("orders"), [0; 5]),
    ];
    let options = [
        (true, None, None),
        (false, Some("rds"), None),
        (true, Some("rds"), None),
        (false, None, Some("orders")),
        (true, None, Some("orders")),
    ];
    for (column, (is_read_only, service, table)) in options.into_iter().enumerate() {
        let limits = LimitedKeyScope {
            is_read_only,
            services: Vec::from_iter(service.map(String::from)),
            tables: Vec::from_iter(table.map(String::from)),
        };
        let mut client = administrator(Enforce).await;
        let made = client
            .gate
            .directory
            .change(|account| account.add_limited_key(&Default::default(), None, &limits));
        client.key = made.await.unwrap().id;
        for (action, table, expected) in cases {
            let arn = table.map(|it| format!("arn:aws:dynamodb:us-east-1:123456789012:table/{it}"));
            let decision = client.may(action, arn.as_deref().unwrap_or("*"));
            assert_eq!(
                decision.is_ok(),
                expected[column] == 1,
                "{action} {limits:?}"
            );
        }
    }
}
