//! The permissions of users: groups, versions of policies, boundaries and keys.

use serde_json::{Value, json};

use super::authorized_call_client::{EVERYTHING, administrator, allow, deny, policy, text};
use crate::PolicyEnforcementMode::Enforce;

#[tokio::test]
async fn permissions_follow_groups_and_default_versions_at_once() {
    let root = administrator(Enforce).await;
    let user = root.user("app", allow("kms:*")).await;
    let lists = policy(allow("dynamodb:List*"));
    let nothing = policy(deny("*"));
    let arn = ("PolicyArn", "arn:aws:iam::123456789012:policy/lists");
    let group = ("GroupName", "staff");
    #[rustfmt::skip]
    let steps = [
        ("CreatePolicy", &[("PolicyName", "lists"), ("PolicyDocument", lists.as_str())][..], false),
        ("CreateGroup", &[group], false),
        ("AttachGroupPolicy", &[group, arn], false),
        ("AddUserToGroup", &[group, ("UserName", "app")], true),
        ("CreatePolicyVersion", &[arn, ("PolicyDocument", &nothing)], true),
        ("CreatePolicyVersion", &[arn, ("PolicyDocument", &nothing), ("SetAsDefault", "true")], false),
        ("SetDefaultPolicyVersion", &[arn, ("VersionId", "v1")], true),
        ("UpdateGroup", &[group, ("NewGroupName", "crew")], true),
        ("RemoveUserFromGroup", &[("GroupName", "crew"), ("UserName", "app")], false),
    ];
    for (action, members, expected) in steps {
        root.ok(action, members).await;
        assert_eq!(
            user.may("dynamodb:ListTables", "*").is_ok(),
            expected,
            "{action}"
        );
    }
    for (action, member) in [("DeletePolicy", arn), ("DeleteUser", ("UserName", "app"))] {
        assert_eq!(
            text(&root.ask(action, &[member]).await, "Code"),
            Some("DeleteConflict")
        );
    }
}

#[tokio::test]
async fn an_inactive_or_deleted_key_takes_its_sessions_along() {
    for action in ["UpdateAccessKey", "DeleteAccessKey"] {
        let root = administrator(Enforce).await;
        let user = root.user("app", allow("*")).await;
        let session = user.issue("GetSessionToken", &[]).await;
        assert!(session.caller().is_ok());
        user.ok(
            action,
            &[("AccessKeyId", &user.key), ("Status", "Inactive")],
        )
        .await;
        assert_eq!(
            [user, session].map(|it| it.caller().err()),
            [Some("InvalidClientTokenId"); 2]
        );
    }
}

#[tokio::test]
async fn a_delegate_hands_out_no_more_than_the_boundary() {
    let boundary = (
        "PermissionsBoundary",
        "arn:aws:iam::aws:policy/AmazonDynamoDBFullAccess",
    );
    let statement = json!({
        "Effect": "Allow", "Action": ["iam:Create*", "iam:Attach*"], "Resource": "arn:aws:iam::123456789012:user/team/*",
        "Condition": {"StringEquals": {"iam:PermissionsBoundary": boundary.1}},
    });
    let lead = administrator(Enforce).await.user("lead", statement).await;
    let app = [("UserName", "app1"), ("Path", "/team/"), boundary];
    lead.denied("CreateUser", &app[..2], "iam:CreateUser").await;
    let own = [
        ("UserName", "lead"),
        ("PolicyArn", EVERYTHING),
        app[1],
        boundary,
    ];
    // Request parameters that the action does not have must not satisfy the policy.
    for members in [&own[..2], &own] {
        lead.denied("AttachUserPolicy", members, "user/lead").await;
    }
    lead.ok("CreateUser", &app).await;
    lead.ok("AttachUserPolicy", &[("UserName", "APP1"), own[1]])
        .await;
    let session = lead.issue("GetSessionToken", &[]).await;
    session
        .denied("CreateAccessKey", &app[..1], "GetSessionToken")
        .await;
    let made = lead.issue("CreateAccessKey", &app[..1]).await;
    assert_eq!(made.may("dynamodb:ListTables", "*"), Ok(()));
    let refusal = made.may("rds:DescribeDBInstances", "*").unwrap_err();
    assert!(refusal.contains("no permissions boundary"), "{refusal}");
}

#[tokio::test]
async fn a_rename_needs_the_permission_on_both_names() {
    let mut statement = allow("iam:UpdateUser");
    statement["Resource"] = json!("arn:aws:iam::123456789012:user/app*");
    let user = administrator(Enforce).await.user("app", statement).await;
    let to = |name| [("UserName", "app"), ("NewUserName", name)];
    user.denied("UpdateUser", &to("ops"), "user/ops").await;
    user.ok("UpdateUser", &to("app2")).await;
}

#[tokio::test]
async fn a_policy_that_cannot_be_evaluated_is_not_stored() {
    let root = administrator(Enforce).await;
    let with = |mut statement: Value, name: &str, value| {
        statement[name] = value;
        policy(statement)
    };
    let when = |condition| with(deny("*"), "Condition", condition);
    #[rustfmt::skip]
    let cases = [
        (when(json!({"StringEquals": {"rds:Mood": "x"}})), "cannot evaluate the condition key rds:Mood"),
        (when(json!({"StringSounds": {"aws:username": "x"}})), "StringSounds"),
        (when(json!({"IpAddress": {"aws:SourceIp": "home"}})), "cannot take the value"),
        (with(allow("*"), "Conditions", json!("x")), "Conditions"),
        (with(allow("*"), "Principal", json!("*")), "principal"),
        (policy(allow("*")).replace(r#""Effect""#, r#""Effect":"Deny","Effect""#), "twice"),
        ("[".repeat(5_000), "invalid Json"),
    ];
    for (document, words) in cases {
        let xml = root
            .ask(
                "CreatePolicy",
                &[("PolicyName", "bad"), ("PolicyDocument", &document)],
            )
            .await;
        assert_eq!(text(&xml, "Code"), Some("MalformedPolicyDocument"));
        assert!(text(&xml, "Message").unwrap().contains(words), "{xml}");
    }
    assert!(root.gate.directory.account().unwrap().entities.is_empty());
}

#[tokio::test]
async fn a_simulation_distinguishes_an_explicit_deny_from_an_implicit_one() {
    let root = administrator(Enforce).await;
    root.user("app", json!([allow("rds:*"), deny("rds:Delete*")]))
        .await;
    let source = ("PolicySourceArn", "arn:aws:iam::123456789012:user/app");
    for (action, decision) in [
        ("rds:StopDBInstance", "allowed"),
        ("rds:DeleteDBInstance", "explicitDeny"),
        ("kms:Decrypt", "implicitDeny"),
    ] {
        let xml = root
            .ok(
                "SimulatePrincipalPolicy",
                &[source, ("ActionNames.member.1", action)],
            )
            .await;
        assert_eq!(text(&xml, "EvalDecision"), Some(decision));
    }
}
