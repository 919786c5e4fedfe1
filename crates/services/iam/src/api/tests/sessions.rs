//! Tests of assuming IAM roles, and of temporary credentials.

use serde_json::{Value, json};

use super::authorized_call_client::{EVERYTHING, TestClient, administrator, allow, policy, text};
use crate::PolicyEnforcementMode::Enforce;

const ROLE: (&str, &str) = ("RoleName", "deploy");

/// A role that may do everything for up to two hours, and trusts the account with these actions.
async fn create_role(root: &TestClient, actions: &str, condition: Value) {
    let trust = policy(json!({
        "Effect": "Allow", "Action": actions, "Principal": {"AWS": "123456789012"}, "Condition": condition,
    }));
    root.ok(
        "CreateRole",
        &[
            ROLE,
            ("AssumeRolePolicyDocument", &trust),
            ("MaxSessionDuration", "7200"),
        ],
    )
    .await;
    root.ok("AttachRolePolicy", &[ROLE, ("PolicyArn", EVERYTHING)])
        .await;
}

async fn account_with_role() -> TestClient {
    let root = administrator(Enforce).await;
    create_role(&root, "sts:*", json!({})).await;
    root
}

fn parameters<'a>(more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let arn = ("RoleArn", "arn:aws:iam::123456789012:role/deploy");
    [&[arn, ("RoleSessionName", "nightly")], more].concat()
}

#[tokio::test]
async fn a_role_needs_both_its_trust_and_the_callers_own_policy() {
    let root = administrator(Enforce).await;
    let user = root.user("app", allow("sts:*")).await;
    let word = ("ExternalId", "word");
    user.denied("AssumeRole", &parameters(&[word]), "sts:AssumeRole")
        .await;
    create_role(
        &root,
        "sts:AssumeRole",
        json!({"StringEquals": {"sts:ExternalId": "word"}}),
    )
    .await;
    let stranger = root.user("stranger", allow("rds:*")).await;
    let tagged = [
        word,
        ("Tags.member.1.Key", "team"),
        ("Tags.member.1.Value", "red"),
    ];
    for (client, more, words) in [
        (&stranger, &[word][..], "no identity-based policy"),
        (&user, &[], "trust policy"),
        (&user, &[("ExternalId", "other")], "trust policy"),
        (&user, &tagged, "sts:TagSession"),
        (
            &user,
            &[word, ("SourceIdentity", "ada")],
            "sts:SetSourceIdentity",
        ),
    ] {
        client.denied("AssumeRole", &parameters(more), words).await;
    }
    let session = user.issue("AssumeRole", &parameters(&[word])).await;
    let identity = session.ok("GetCallerIdentity", &[]).await;
    assert_eq!(
        text(&identity, "Arn"),
        Some("arn:aws:sts::123456789012:assumed-role/deploy/nightly")
    );
}

#[tokio::test]
async fn a_session_policy_narrows_the_roles_present_permissions() {
    let root = account_with_role().await;
    let tables = policy(allow("dynamodb:*"));
    let mut session = root
        .issue("AssumeRole", &parameters(&[("Policy", &tables)]))
        .await;
    assert_eq!(session.may("dynamodb:ListTables", "*"), Ok(()));
    session.denied("ListUsers", &[], "no session policy").await;
    session
        .denied("GetSessionToken", &[], "session credentials")
        .await;
    root.ok("DetachRolePolicy", &[ROLE, ("PolicyArn", EVERYTHING)])
        .await;
    assert!(session.may("dynamodb:ListTables", "*").is_err());
    session.token = root.issue("AssumeRole", &parameters(&[])).await.token;
    assert_eq!(session.caller().err(), Some("InvalidClientTokenId"));
}

#[tokio::test]
async fn a_deleted_session_policy_does_not_widen_its_session() {
    let root = account_with_role().await;
    let arn = "arn:aws:iam::123456789012:policy/narrow";
    root.ok(
        "CreatePolicy",
        &[
            ("PolicyName", "narrow"),
            ("PolicyDocument", &policy(allow("rds:*"))),
        ],
    )
    .await;
    let session = root
        .issue(
            "AssumeRole",
            &parameters(&[("PolicyArns.member.1.arn", arn)]),
        )
        .await;
    let decisions = || ["rds:StopDBInstance", "kms:Decrypt"].map(|it| session.may(it, "*").is_ok());
    assert_eq!(decisions(), [true, false]);
    root.ok("DeletePolicy", &[("PolicyArn", arn)]).await;
    assert_eq!(decisions(), [false, false]);
}

#[tokio::test]
async fn a_new_role_of_the_same_name_does_not_revive_a_session() {
    let root = account_with_role().await;
    let session = root.issue("AssumeRole", &parameters(&[])).await;
    assert!(session.caller().is_ok());
    root.ok("DetachRolePolicy", &[ROLE, ("PolicyArn", EVERYTHING)])
        .await;
    root.ok("DeleteRole", &[ROLE]).await;
    create_role(&root, "sts:*", json!({})).await;
    assert_eq!(session.caller().err(), Some("InvalidClientTokenId"));
}

#[tokio::test]
async fn sessions_last_as_long_as_at_aws() {
    let root = account_with_role().await;
    let user = root.user("app", allow("sts:*")).await;
    let chained = user.issue("AssumeRole", &parameters(&[])).await;
    for (client, action, seconds, expected_s) in [
        (&user, "GetSessionToken", None, Some(43_200)),
        (&user, "GetSessionToken", Some("129600"), Some(129_600)),
        (&user, "GetSessionToken", Some("129601"), None),
        (&root, "GetSessionToken", Some("7200"), Some(3_600)),
        (&user, "AssumeRole", None, Some(3_600)),
        (&user, "AssumeRole", Some("-1"), None),
        (&user, "AssumeRole", Some("899"), None),
        (&user, "AssumeRole", Some("900"), Some(900)),
        (&user, "AssumeRole", Some("7200"), Some(7_200)),
        (&user, "AssumeRole", Some("7201"), None),
        (&chained, "AssumeRole", Some("3600"), Some(3_600)),
        (&chained, "AssumeRole", Some("3601"), None),
    ] {
        let members = parameters(seconds.map(|it| ("DurationSeconds", it)).as_slice());
        let Some(expected_s) = expected_s else {
            let xml = client.ask(action, &members).await;
            assert_eq!(text(&xml, "Code"), Some("ValidationError"), "{xml}");
            continue;
        };
        let key = client.issue(action, &members).await.caller().unwrap().key;
        let session = key.session.as_ref().unwrap();
        assert_eq!(
            session.until.0 - session.from.0,
            expected_s * 1_000,
            "{action}"
        );
    }
}

#[tokio::test]
async fn a_chain_of_roles_keeps_only_transitive_tags_and_the_source_identity() {
    let more = [
        ("Tags.member.1.Key", "Team"),
        ("Tags.member.1.Value", "red"),
        ("Tags.member.2.Key", "shift"),
        ("Tags.member.2.Value", "late"),
        ("TransitiveTagKeys.member.1", "Team"),
        ("SourceIdentity", "ada"),
    ];
    let first = account_with_role()
        .await
        .issue("AssumeRole", &parameters(&more))
        .await;
    let second = first.issue("AssumeRole", &parameters(&[])).await;
    let keys = Value::from_iter(second.caller().unwrap().key.permissions.keys.clone());
    assert_eq!(keys["aws:PrincipalTag/Team"], "red");
    assert_eq!(keys["aws:SourceIdentity"], "ada");
    assert!(keys["aws:PrincipalTag/shift"].is_null());
    let renaming = parameters(&[("SourceIdentity", "bob")]);
    assert!(
        second
            .ask("AssumeRole", &renaming)
            .await
            .contains("already set")
    );
    let replacing = parameters(&[
        ("Tags.member.1.Key", "TEAM"),
        ("Tags.member.1.Value", "blue"),
    ]);
    assert!(
        second
            .ask("AssumeRole", &replacing)
            .await
            .contains("transitive tag")
    );
}
