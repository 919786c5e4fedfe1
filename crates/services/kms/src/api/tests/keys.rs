//! The states and names of keys, and the controller's rotations and deletions.

use serde_json::{Value, json};

use quorate_control::{Controller, NodeRoster, NodeSessions, Txn};

use super::client::{TestClient, X, at_once};
use crate::key::{KeyState, KmsKey};
use crate::{KeyController, UnusableKeyCause, UnusableKeyRecord, bind};

/// Moves the keys' dates into the past, and runs the controller once. Returns the number of its plans.
fn pass_days(kms: &TestClient, days: u64) -> usize {
    let view = kms.catalog.view();
    for mut key in view.list::<KmsKey>().unwrap() {
        if let KeyState::PendingDeletion(at) = &mut key.record.state {
            at.0 -= days * 86_400_000;
        }
        if let Some(rotation) = &mut key.record.rotation {
            rotation.since.0 -= days * 86_400_000;
        }
        at_once(kms.catalog.commit(Txn::new().put(&key.id, &key.record))).unwrap();
    }
    let sessions = NodeSessions {
        leader: "us-east-1a-1".parse().unwrap(),
        term: 1,
        sessions: Vec::new(),
    };
    let roster = NodeRoster::new(view, sessions, Default::default()).unwrap();
    let plans = KeyController.plans(view, roster).unwrap();
    for plan in &plans {
        at_once(kms.catalog.commit(plan.txn.clone())).unwrap();
    }
    plans.len()
}

/// The table of "Key states of AWS KMS keys": enabled, disabled, and pending deletion.
#[test]
fn each_operation_needs_the_key_states_that_aws_lists() {
    const INVALID: &str = "KMSInvalidState";
    #[rustfmt::skip]
    let table = [
        (&["Encrypt", "Decrypt", "ReEncrypt", "GenerateDataKey", "CreateGrant"][..], ["ok", "Disabled", INVALID]),
        (&["EnableKeyRotation", "DisableKeyRotation", "RotateKeyOnDemand"], ["ok", "Disabled", INVALID]),
        (&["EnableKey", "DisableKey", "ScheduleKeyDeletion", "CreateAlias", "TagResource"], ["ok", "ok", INVALID]),
        (&["DescribeKey", "GetKeyPolicy", "ListGrants", "GetKeyRotationStatus"], ["ok"; 3]),
        (&["CancelKeyDeletion"], [INVALID, INVALID, "ok"]),
    ];
    for (operations, expected) in table {
        for operation in operations {
            let codes = ["EnableKey", "DisableKey", "ScheduleKeyDeletion"].map(|change| {
                let kms = TestClient::new();
                let key = kms.key();
                let body = json!({
                    "KeyId": key, "TargetKeyId": key, "DestinationKeyId": kms.key(), "Plaintext": X,
                    "CiphertextBlob": kms.encrypted(&key)["CiphertextBlob"], "KeySpec": "AES_256",
                    "AliasName": "alias/a", "GranteePrincipal": "123456789012", "Operations": ["Decrypt"],
                });
                kms.ok(change, &body);
                kms.code(operation, &body)
            });
            assert_eq!(codes, expected, "{operation}");
        }
    }
}

#[test]
fn a_cancelled_deletion_leaves_the_key_disabled() {
    let kms = TestClient::new();
    let key = kms.key();
    let named = json!({"KeyId": key, "Plaintext": X});
    let blob = kms.encrypted(&key);
    assert_eq!(
        kms.ok("ScheduleKeyDeletion", &named)["PendingWindowInDays"],
        30
    );
    for error in [kms.ask("Decrypt", &blob), kms.ask("EnableKey", &named)] {
        assert_eq!(error["message"], format!("{key} is pending deletion."));
    }
    kms.ok("CancelKeyDeletion", &named);
    assert_eq!(
        kms.ok("DescribeKey", &named)["KeyMetadata"]["KeyState"],
        "Disabled"
    );
    assert_eq!(kms.code("Decrypt", &blob), "Disabled");
    assert_eq!(kms.code("Encrypt", &named), "Disabled");
    kms.ok("EnableKey", &named);
    assert_eq!(kms.ok("Decrypt", &blob)["Plaintext"], X);
}

#[test]
fn a_key_is_deleted_after_its_window_and_locks_its_resources_for_good() {
    let kms = TestClient::new();
    let key = kms.key();
    let blob = kms.encrypted(&key);
    kms.alias("alias/doomed", &key);
    kms.ok(
        "ScheduleKeyDeletion",
        &json!({"KeyId": key, "PendingWindowInDays": 7}),
    );
    assert_eq!([6, 1].map(|days| pass_days(&kms, days)), [0, 1]);
    assert_eq!(kms.code("Decrypt", &blob), "NotFound");
    let lock = UnusableKeyRecord::of(kms.catalog.view(), Some(&key))
        .unwrap()
        .unwrap();
    assert_eq!(lock.cause, UnusableKeyCause::Deleted);
    kms.alias("alias/doomed", &kms.key());
}

#[test]
fn an_enabled_key_rotates_once_a_year_and_still_decrypts() {
    let kms = TestClient::new();
    let key = kms.key();
    let named = json!({"KeyId": key});
    let blob = kms.encrypted(&key);
    for (operation, days, rotations) in [
        ("EnableKeyRotation", 364, 0),
        ("EnableKeyRotation", 1, 1),
        ("DescribeKey", 364, 0),
        ("DisableKey", 400, 0),
        ("EnableKey", 0, 1),
    ] {
        kms.ok(operation, &named);
        assert_eq!(pass_days(&kms, days), rotations, "{operation} {days}");
    }
    let listed = kms.ok("ListKeyRotations", &named);
    assert_eq!(listed["Rotations"][1]["RotationType"], "AUTOMATIC");
    assert_eq!(kms.ok("Decrypt", &blob)["Plaintext"], X);
}

#[test]
fn a_resource_binds_to_the_arn_of_a_usable_key_or_to_a_foreign_name() {
    let kms = TestClient::new();
    let key = kms.key();
    let view = kms.catalog.view();
    kms.alias("alias/shop", &key);
    assert_eq!(bind(view, "alias/shop").unwrap(), key);
    kms.ok("DisableKey", &json!({"KeyId": key}));
    assert!(bind(view, "alias/shop").is_err());
    for foreign in ["alias/typo", &key.replace("us-east-1", "eu-west-1")] {
        assert_eq!(bind(view, foreign).unwrap(), foreign);
    }
}

#[test]
fn a_key_has_four_names_and_an_alias_can_move() {
    let kms = TestClient::new();
    let key = kms.key();
    let other = kms.key();
    kms.alias("alias/a/b", &key);
    let listed = kms.ok("ListAliases", &json!({"KeyId": key}));
    assert!(listed["Aliases"][1].is_null());
    let alias = &listed["Aliases"][0];
    for name in [
        &json!(key),
        &alias["TargetKeyId"],
        &alias["AliasName"],
        &alias["AliasArn"],
    ] {
        let found = kms.ok("DescribeKey", &json!({"KeyId": name}));
        assert_eq!(found["KeyMetadata"]["Arn"], key);
    }
    let elsewhere = json!({"KeyId": key.replace("us-east-1", "eu-west-1")});
    assert_eq!(kms.code("DescribeKey", &elsewhere), "NotFound");
    let moved = json!({"AliasName": "alias/a/b", "TargetKeyId": other});
    assert_eq!(kms.code("CreateAlias", &moved), "AlreadyExists");
    kms.ok("UpdateAlias", &moved);
    let by_alias = json!({"KeyId": "alias/a/b", "Plaintext": X});
    assert_eq!(kms.ok("Encrypt", &by_alias)["KeyId"], other);
    assert_ne!(kms.code("ScheduleKeyDeletion", &by_alias), "ok");
    kms.ok("DeleteAlias", &moved);
    assert_eq!(kms.code("DescribeKey", &by_alias), "NotFound");
}

#[test]
fn tags_are_added_and_removed_by_their_keys() {
    let kms = TestClient::new();
    let made = kms.ok(
        "CreateKey",
        &json!({"Tags": [{"TagKey": "a", "TagValue": "1"}]}),
    );
    let key = &made["KeyMetadata"]["Arn"];
    let tags = json!([{"TagKey": "b", "TagValue": "<2>"}]);
    kms.ok("TagResource", &json!({"KeyId": key, "Tags": tags}));
    kms.ok("UntagResource", &json!({"KeyId": key, "TagKeys": ["a"]}));
    assert_eq!(
        kms.ok("ListResourceTags", &json!({"KeyId": key}))["Tags"],
        tags
    );
}

#[test]
fn pages_list_each_key_once() {
    let kms = TestClient::new();
    let count = [kms.key(), kms.key(), kms.key()].len();
    let all = kms.ok("ListKeys", &json!({}));
    let mut page = Value::Null;
    for at in 0..count {
        page = kms.ok(
            "ListKeys",
            &json!({"Limit": 1, "Marker": page["NextMarker"]}),
        );
        assert_eq!(page["Keys"], json!([all["Keys"][at]]));
        assert_eq!(page["Truncated"], at + 1 < count);
    }
}
