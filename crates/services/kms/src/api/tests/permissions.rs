//! The permissions that calls need, and the life of grants.

use serde_json::json;

use quorate_wire::call_permissions::RequiredPermission;

use super::client::TestClient;
use crate::CallingService;

const APP: &str = "arn:aws:iam::123456789012:user/app";

fn condition<'a>(need: &'a RequiredPermission, name: &str) -> Option<&'a str> {
    let found = need.keys.iter().find(|it| it.0.eq_ignore_ascii_case(name));
    found.map(|it| it.1.as_str())
}

#[test]
fn a_call_needs_a_permission_on_each_key_that_it_touches() {
    let kms = TestClient::new();
    let own = kms.key();
    let other = kms.key();
    kms.alias("alias/own", &own);
    let alias = String::from("arn:aws:kms:us-east-1:123456789012:alias/own");
    let body = json!({
        "CiphertextBlob": kms.encrypted(&own)["CiphertextBlob"], "AliasName": "alias/own",
        "KeyId": other, "DestinationKeyId": other, "TargetKeyId": other,
    });
    #[rustfmt::skip]
    let cases = [
        ("Encrypt", &[("kms:Encrypt", &other)][..]),
        ("Decrypt", &[("kms:Decrypt", &own)]),
        ("ReEncrypt", &[("kms:ReEncryptFrom", &own), ("kms:ReEncryptTo", &other)]),
        ("UpdateAlias", &[("kms:UpdateAlias", &alias), ("kms:UpdateAlias", &own), ("kms:UpdateAlias", &other)]),
        ("DeleteAlias", &[("kms:DeleteAlias", &alias), ("kms:DeleteAlias", &own)]),
        ("Sign", &[]),
    ];
    for (operation, expected) in cases {
        let needs = kms.needs(operation, &body);
        let found = Vec::from_iter(needs.iter().map(|it| (it.action.as_str(), &it.resource)));
        assert_eq!(found, expected);
        assert!(
            needs
                .iter()
                .all(|it| it.policy.is_some() || it.resource == alias)
        );
    }
}

#[test]
fn policies_see_the_context_the_alias_and_the_calling_service() {
    let kms = TestClient::new();
    kms.alias("alias/own", &kms.key());
    let body = json!({"KeyId": "alias/own", "EncryptionContext": {"tenant": "a"}});
    let direct = kms.needs("Encrypt", &body);
    let via = CallingService {
        service: "rds",
        context: &[("tenant", "b")],
    };
    let attach = via
        .needs(
            kms.catalog.view(),
            Some("alias/own"),
            CallingService::ATTACH,
        )
        .unwrap();
    for (name, expected) in [
        ("kms:EncryptionContext:tenant", [Some("a"), Some("b")]),
        ("kms:EncryptionContextKeys", [Some("tenant"); 2]),
        ("kms:ResourceAliases", [Some("alias/own"); 2]),
        (
            "kms:ViaService",
            [None, Some("rds.us-east-1.amazonaws.com")],
        ),
        ("kms:GrantIsForAWSResource", [None, Some("true")]),
    ] {
        assert_eq!(
            [&direct[0], &attach[1]].map(|it| condition(it, name)),
            expected,
            "{name}"
        );
    }
}

#[test]
fn a_named_grant_is_made_once_outlives_a_new_policy_and_ends_by_its_token() {
    let kms = TestClient::new();
    let key = kms.key();
    let mut requested =
        json!({"KeyId": key, "Name": "one", "GranteePrincipal": APP, "Operations": ["Encrypt"]});
    let is_granted = || {
        format!(
            "{:?}",
            kms.needs("Encrypt", &json!({"KeyId": key}))[0].policy
        )
        .contains(APP)
    };
    assert!(!is_granted());
    let made = kms.ok("CreateGrant", &requested);
    assert_eq!(kms.ok("CreateGrant", &requested), made);
    requested["Policy"] = kms.ok("GetKeyPolicy", &requested)["Policy"].take();
    kms.ok("PutKeyPolicy", &requested);
    assert!(is_granted());
    // The grant token format of released versions.
    let token = format!(
        "{}.{}",
        key.rsplit('/').next().unwrap(),
        made["GrantId"].as_str().unwrap()
    );
    assert_eq!(made["GrantToken"], token);
    kms.ok("RetireGrant", &json!({"GrantToken": token}));
    assert!(!is_granted());
}

#[test]
fn a_grant_takes_no_wildcard_variable_or_management_operation() {
    let kms = TestClient::new();
    for (member, value) in [
        ("GranteePrincipal", json!("*")),
        ("RetiringPrincipal", json!("*")),
        ("Operations", json!(["*"])),
        ("Operations", json!(["PutKeyPolicy"])),
        (
            "Constraints",
            json!({"EncryptionContextSubset": {"a": "${aws:username}"}}),
        ),
    ] {
        let mut requested =
            json!({"KeyId": kms.key(), "GranteePrincipal": APP, "Operations": ["Encrypt"]});
        requested[member] = value;
        assert_eq!(
            kms.code("CreateGrant", &requested),
            "Validation",
            "{requested}"
        );
    }
}
