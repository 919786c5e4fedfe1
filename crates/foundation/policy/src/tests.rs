//! The rules of the IAM user guide, as tables.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::condition_keys;
use crate::pattern::{glob, wildcards};
use crate::{
    CallerAllowRequirement, CallerPermissions, GlobalConditionContext, NamedPolicy, Policy,
    PolicyDocumentKind, Principal, RequiredPermission,
};

const ROLE: &str = "arn:aws:iam::123456789012:role/app";
const SESSION: &str = "arn:aws:sts::123456789012:assumed-role/app/one";

/// Builds an IAM policy of one statement. It allows every action on every resource, except that the fields in `changes` replace
/// those defaults.
fn policy(kind: PolicyDocumentKind, changes: &Value) -> NamedPolicy {
    let mut statement = changes.as_object().unwrap().clone();
    for (name, usual) in [("Effect", "Allow"), ("Action", "*"), ("Resource", "*")] {
        if !statement.contains_key(&format!("Not{name}")) {
            statement.entry(name).or_insert(usual.into());
        }
    }
    let text = json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
    ("p".into(), Arc::new(Policy::parse(&text, kind).unwrap()))
}

fn session(statements: &[Value]) -> CallerPermissions {
    CallerPermissions {
        principal: Principal::Role(ROLE.into()),
        arn: SESSION.into(),
        policies: statements
            .iter()
            .map(|it| policy(PolicyDocumentKind::Identity, it))
            .collect(),
        keys: vec![("aws:PrincipalTag/star".into(), "*".into())],
        ..CallerPermissions::root("123456789012")
    }
}

fn allows(permissions: &CallerPermissions, need: &RequiredPermission) -> bool {
    permissions
        .evaluate(need, &GlobalConditionContext::default())
        .is_ok()
}

#[test]
fn conditions_hold_as_the_guide_says() {
    #[rustfmt::skip]
    let cases = [
        ("StringEquals", "a b", "b", true), ("StringEquals", "a*", "ab", false), ("StringEquals", "a", "", false),
        ("StringNotEquals", "a b", "b", false), ("StringNotEquals", "a", "", true), ("StringEqualsIgnoreCase", "A", "a", true),
        ("StringEqualsIfExists", "a", "", true), ("StringEqualsIfExists", "a", "b", false),
        ("ForAllValues:StringEquals", "a b", "", true), ("ForAllValues:StringEquals", "a b", "a c", false),
        ("ForAnyValue:StringEquals", "a b", "", false), ("ForAnyValue:StringEquals", "a b", "a c", true),
        ("ForAllValues:StringNotLike", "a*", "b ab", false), ("ForAnyValue:StringNotLike", "a*", "b ab", true),
        ("StringLike", "${aws:PrincipalTag/star}", "a", false), ("StringLike", "${*}", "*", true),
        ("StringLike", "${aws:username}*", "a", false), ("StringEquals", "${aws:username,'a'}", "a", true),
        ("NumericLessThan", "10", "9.5", true), ("NumericGreaterThan", "10", "10", false), ("NumericNotEquals", "1", "1.0", false),
        ("DateGreaterThan", "2020-01-01", "2020-01-01T00:00:01Z", true), ("DateEquals", "60", "1970-01-01T01:01:00+01:00", true),
        ("IpAddress", "192.0.2.0/24 2001:db8::/32", "2001:db8::1", true), ("NotIpAddress", "192.0.2.1", "192.0.2.1", false),
        ("ArnLike", "arn:aws:rds:*:1:db:*", "arn:aws:rds:r:1:db:a", true), ("ArnLike", "arn:aws:rds:*:1:a", "arn:aws:rds:r:2:1:a", false),
        ("Null", "true", "", true), ("Null", "false", "", false), ("Null", "false", "a", true), ("Bool", "false", "", false),
    ];
    for (operator, own, given, holds) in cases {
        let permissions = session(&[
            json!({ "Condition": { operator: { "AWS:tagkeys": Vec::from_iter(own.split(' ')) } } }),
        ]);
        let need = RequiredPermission::new("rds:Any", "*")
            .key(condition_keys::aws::TagKeys, given.split_whitespace());
        assert_eq!(
            allows(&permissions, &need),
            holds,
            "{operator} {own} on {given}"
        );
    }
}

#[test]
fn a_resources_policy_counts_by_whom_it_names() {
    // Each case says whether the call is allowed: without an identity policy, with one, and with one under a boundary that allows
    // nothing.
    let cases = [
        (PolicyDocumentKind::Resource, SESSION, [true, true, true]),
        (PolicyDocumentKind::Resource, ROLE, [true, true, false]),
        (
            PolicyDocumentKind::Resource,
            "123456789012",
            [false, true, false],
        ),
        (
            PolicyDocumentKind::Resource,
            "000000000000",
            [false, true, false],
        ),
        (
            PolicyDocumentKind::Key,
            "arn:aws:iam::123456789012:root",
            [false, true, false],
        ),
        (
            PolicyDocumentKind::Key,
            "000000000000",
            [false, false, false],
        ),
    ];
    let boundary = Some(policy(
        PolicyDocumentKind::Identity,
        &json!({ "NotAction": "*" }),
    ));
    let callers = [
        session(&[]),
        session(&[json!({})]),
        CallerPermissions {
            boundary,
            ..session(&[json!({})])
        },
    ];
    for (kind, name, expected) in cases {
        let need = RequiredPermission::new("kms:Decrypt", "arn:key").under(Some(
            policy(kind, &json!({ "Principal": { "AWS": name } })).1,
        ));
        assert_eq!(
            callers
                .each_ref()
                .map(|permissions| allows(permissions, &need)),
            expected,
            "{name}"
        );
    }
    let unreadable = RequiredPermission::new("dynamodb:Scan", "*").under(Some(Arc::new(
        Policy::stored("[]", PolicyDocumentKind::Resource),
    )));
    assert!(
        !allows(&callers[1], &unreadable)
            && allows(&CallerPermissions::root("123456789012"), &unreadable)
    );
}

#[test]
fn doubt_refuses() {
    // Each case says whether the statement, as an Allow, grants an unknown S3 action, and whether, as a Deny, it refuses one.
    let cases = [
        (json!({ "Action": "S3:*" }), true, true),
        (json!({ "Action": "s3:?" }), false, true),
        (json!({ "Action": "rds:*" }), false, false),
        (json!({ "NotAction": "s3:GetObject" }), false, true),
        (json!({ "NotAction": "s3:*" }), false, false),
        (json!({ "NotResource": "arn:aws:s3:::a" }), false, true),
        (
            json!({ "Condition": { "StringNotEquals": { "s3:prefix": "a" } } }),
            false,
            true,
        ),
        (
            json!({ "Condition": { "Bool": { "aws:SecureTransport": true } } }),
            false,
            false,
        ),
    ];
    for (mut statement, grants, refuses) in cases {
        let need = RequiredPermission::anywhere("s3:*");
        assert_eq!(
            allows(&session(std::slice::from_ref(&statement)), &need),
            grants,
            "{statement}"
        );
        statement["Effect"] = "Deny".into();
        assert_ne!(
            allows(&session(&[json!({}), statement.clone()]), &need),
            refuses,
            "{statement}"
        );
    }
}

#[test]
fn all_short_patterns_match_as_their_definition_does() {
    fn plain(pattern: &[char], text: &[char]) -> bool {
        match (pattern, text) {
            (['*', rest @ ..], _) => (0..=text.len()).any(|at| plain(rest, &text[at..])),
            ([own, rest @ ..], [first, others @ ..]) => {
                (*own == '?' || own == first) && plain(rest, others)
            }
            _ => pattern.is_empty() && text.is_empty(),
        }
    }
    let word = |length, number: usize| {
        Vec::from_iter((0..length).map(|at| ['é', 'è', '*', '?'][number >> (2 * at) & 3]))
    };
    let words = Vec::from_iter(
        (0..=4).flat_map(|length| (0..1 << (2 * length)).map(move |number| word(length, number))),
    );
    for (pattern, text) in words
        .iter()
        .flat_map(|pattern| words.iter().map(move |text| (pattern, text)))
    {
        assert_eq!(
            glob(
                &wildcards(&String::from_iter(pattern)),
                &String::from_iter(text)
            ),
            plain(pattern, text),
            "{pattern:?} {text:?}"
        );
    }
}

#[test]
fn a_scope_decides_each_object_below_a_prefix() {
    let below = |prefix: &str| RequiredPermission {
        is_prefix: true,
        ..RequiredPermission::new("s3:GetObject", format!("arn:aws:s3:::b/{prefix}*"))
    };
    for statements in [
        vec![
            json!({}),
            json!({"Effect": "Deny", "Resource": "arn:aws:s3:::*/closed/*"}),
        ],
        vec![
            json!({}),
            json!({"Effect": "Deny", "NotResource": "arn:aws:s3:::b/open/*"}),
        ],
        vec![json!({"NotResource": "arn:aws:s3:::b/closed/*"})],
        vec![json!({"Resource": "arn:aws:s3:::b/open/a"})],
    ] {
        let permissions = session(&statements);
        assert!(
            allows(&permissions, &below("")) && !allows(&permissions, &below("closed/")),
            "{statements:?}"
        );
        let scope = permissions.scope(&below(""), &GlobalConditionContext::default());
        assert!(
            scope.admits("arn:aws:s3:::b/open/a") && !scope.admits("arn:aws:s3:::b/closed/a"),
            "{statements:?}"
        );
    }
}

#[test]
fn a_step_without_an_allow_still_meets_denies_and_key_policies() {
    let step = RequiredPermission::new("kms:Decrypt", "*")
        .demanding(CallerAllowRequirement::AllowIfStrict);
    assert!(allows(&session(&[]), &step));
    assert!(!allows(&session(&[json!({"Effect": "Deny"})]), &step));
    let (_, of_another) = policy(
        PolicyDocumentKind::Key,
        &json!({"Principal": {"AWS": "arn:aws:iam::123456789012:user/other"}}),
    );
    let sent = json!(step.under(Some(of_another)));
    assert!(!allows(
        &session(&[json!({})]),
        &serde_json::from_value(sent).unwrap()
    ));
}

#[test]
fn a_step_has_its_service_and_its_region() {
    let direct = RequiredPermission::new("kms:Decrypt", "arn:aws:kms:eu-west-1:123456789012:key/a");
    let step = direct.clone().via("rds").in_resource_region();
    for (key, value) in [
        ("aws:CalledVia", "rds.amazonaws.com"),
        ("aws:ViaAWSService", "true"),
        ("aws:RequestedRegion", "eu-west-1"),
    ] {
        let permissions = session(&[json!({"Condition": {"StringEquals": {key: value}}})]);
        assert!(
            allows(&permissions, &step) && !allows(&permissions, &direct),
            "{key}"
        );
    }
}

#[test]
fn a_step_of_a_stacks_call_has_both_services_in_order() {
    let step = RequiredPermission::new("kms:Decrypt", "*").via("dynamodb");
    for (key, service, holds) in [
        ("aws:CalledVia", "cloudformation", true),
        ("aws:CalledVia", "dynamodb", true),
        ("aws:CalledViaFirst", "cloudformation", true),
        ("aws:CalledViaFirst", "dynamodb", false),
        ("aws:CalledViaLast", "cloudformation", false),
        ("aws:CalledViaLast", "dynamodb", true),
    ] {
        let condition =
            json!({"ForAnyValue:StringEquals": {key: format!("{service}.amazonaws.com")}});
        let mut stack = session(&[json!({ "Condition": condition })]);
        stack
            .keys
            .push((key.into(), "cloudformation.amazonaws.com".into()));
        assert_eq!(allows(&stack, &step), holds, "{key} {service}");
    }
}

#[test]
fn a_sufficient_resource_spares_an_allow_of_its_action_but_no_deny() {
    let (usual, other) = ("arn:aws:rds:::usual", "arn:aws:rds:::other");
    let needs = [
        RequiredPermission::new("rds:Describe", usual),
        RequiredPermission::new("rds:Describe", other)
            .demanding(CallerAllowRequirement::Sufficient),
    ];
    let deny = |resource| json!({"Effect": "Deny", "Resource": resource});
    for (statements, holds) in [
        (vec![json!({ "Resource": usual })], true),
        (vec![json!({ "Resource": other })], true),
        (vec![json!({"Resource": "arn:aws:rds:::third"})], false),
        (vec![json!({}), deny(usual)], false),
        (vec![json!({}), deny(other)], false),
    ] {
        let verdict = session(&statements).evaluate_all(&needs, &GlobalConditionContext::default());
        assert_eq!(verdict.is_ok(), holds, "{statements:?}");
    }
}

#[test]
fn a_missing_key_gets_a_warning_wherever_it_could_matter() {
    let on_vpc = json!({"Null": {"aws:SourceVpc": "false"}});
    for (kind, statement, warns) in [
        (
            PolicyDocumentKind::Identity,
            json!({ "Condition": on_vpc }),
            true,
        ),
        (
            PolicyDocumentKind::Identity,
            json!({"Resource": "arn:${aws:SourceVpc}"}),
            true,
        ),
        (
            PolicyDocumentKind::Identity,
            json!({"Condition": {"Null": {"aws:SourceIp": "false"}}}),
            false,
        ),
        (
            PolicyDocumentKind::Key,
            json!({"Principal": "*", "Condition": on_vpc}),
            true,
        ),
        (
            PolicyDocumentKind::Key,
            json!({"Principal": {"Service": "logs.amazonaws.com"}, "Condition": on_vpc}),
            false,
        ),
    ] {
        assert_eq!(
            policy(kind, &statement).1.warning().is_some(),
            warns,
            "{statement}"
        );
    }
}

#[test]
fn a_policy_asks_for_every_key_that_it_reads() {
    use crate::RequiredContextLevel;
    for (key, value, depth) in [
        ("aws:username", "a", RequiredContextLevel::Resources),
        (
            "DynamoDB:leadingkeys",
            "${aws:username}",
            RequiredContextLevel::LeadingKeys,
        ),
        (
            "aws:username",
            "${dynamodb:LeadingKeys}",
            RequiredContextLevel::LeadingKeys,
        ),
        (
            "dynamodb:LeadingKeys",
            "${aws:ResourceTag/a}",
            RequiredContextLevel::Keys,
        ),
        (
            "dynamodb:FirstPartitionKeyValues",
            "a",
            RequiredContextLevel::Keys,
        ),
    ] {
        let condition = json!({ "StringEquals": { key: value } });
        let statement =
            json!({ "Effect": "Deny", "Action": "*", "Resource": "*", "Condition": condition });
        let text = json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
        assert_eq!(
            Policy::parse(&text, PolicyDocumentKind::Identity)
                .unwrap()
                .depth(),
            depth,
            "{key}"
        );
    }
}

#[test]
fn the_scope_in_a_stored_import_is_read() {
    let stored = r#"{"allowed":[[{"items":[[97,255]],"is_negated":false}]],"denied":[{"items":[[97,98]],"is_negated":false}]}"#;
    let scope: crate::AllowedResources = serde_json::from_str(stored).unwrap();
    assert_eq!(
        ["aa", "ab", "b"].map(|name| scope.admits(name)),
        [true, false, false]
    );
}
