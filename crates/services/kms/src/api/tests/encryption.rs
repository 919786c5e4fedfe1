//! Ciphertexts, their contexts, data keys, and bad requests.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::client::{TestClient, X};

fn bytes(member: &Value) -> Vec<u8> {
    BASE64_STANDARD.decode(member.as_str().unwrap()).unwrap()
}

#[test]
fn a_ciphertext_opens_only_whole_with_its_key_and_its_context() {
    let kms = TestClient::new();
    let key = kms.key();
    let other = kms.key();
    let plaintext = BASE64_STANDARD.encode("marker".repeat(682));
    let context = json!({"tenant": "é", "purpose": "test"});
    let call = json!({"KeyId": key, "Plaintext": plaintext, "EncryptionContext": context});
    let blob = bytes(&kms.ok("Encrypt", &call)["CiphertextBlob"]);
    assert!(!blob.windows(6).any(|part| part == b"marker"));
    let request = |blob: &[u8], context: &Value| json!({"CiphertextBlob": BASE64_STANDARD.encode(blob), "EncryptionContext": context});
    let mut whole = request(&blob, &context);
    let opened = kms.ok("Decrypt", &whole);
    assert_eq!(opened["Plaintext"], plaintext);
    assert_eq!(opened["KeyId"], key);
    for pairs in [
        r#"{"tenant":"é","purpose":"test"}"#,
        r#"{"purpose":"test","tenant":"é"}"#,
    ] {
        let ordered = whole.to_string().replace(&context.to_string(), pairs);
        assert_eq!(kms.ask("Decrypt", &ordered), opened);
    }
    let mut flipped = blob.clone();
    flipped[blob.len() - 1] ^= 1;
    for wrong in [
        request(&blob[..blob.len() - 1], &context),
        request(&flipped, &context),
        request(&blob[..42], &context),
        request(b"other", &context),
        request(&blob, &json!({})),
        request(&blob, &json!({"tenant": "é"})),
        request(&blob, &json!({"tenant": "é", "purposet": "est"})),
        request(&blob, &json!({"tenant": "é", "purpose": "Test"})),
        request(
            &blob,
            &json!({"tenant": "é", "purpose": "test", "more": ""}),
        ),
    ] {
        assert_eq!(kms.code("Decrypt", &wrong), "InvalidCiphertext");
    }
    whole["KeyId"] = json!(other);
    assert_eq!(kms.code("Decrypt", &whole), "IncorrectKey");
    let call = json!({
        "CiphertextBlob": whole["CiphertextBlob"], "SourceEncryptionContext": context, "DestinationKeyId": other,
    });
    let moved = kms.ok("ReEncrypt", &call);
    let call = json!({"CiphertextBlob": moved["CiphertextBlob"], "KeyId": other});
    assert_eq!(kms.ok("Decrypt", &call)["Plaintext"], plaintext);
}

#[test]
fn data_keys_outlive_a_rotation() {
    let kms = TestClient::new();
    let key = kms.key();
    let open = |made: &Value| {
        let request = json!({"CiphertextBlob": made["CiphertextBlob"]});
        bytes(&kms.ok("Decrypt", &request)["Plaintext"])
    };
    let before = kms.ok(
        "GenerateDataKey",
        &json!({"KeyId": key, "KeySpec": "AES_256"}),
    );
    kms.ok("RotateKeyOnDemand", &json!({"KeyId": key}));
    let after = kms.ok(
        "GenerateDataKeyWithoutPlaintext",
        &json!({"KeyId": key, "NumberOfBytes": 7}),
    );
    assert_eq!(after.get("Plaintext"), None);
    assert_eq!(open(&before), bytes(&before["Plaintext"]));
    assert_eq!((open(&before).len(), open(&after).len()), (32, 7));
    let header = |made: &Value| bytes(&made["CiphertextBlob"])[..44].to_vec();
    assert_ne!(header(&before), header(&after));
    let listed = kms.ok("ListKeyRotations", &json!({"KeyId": key}));
    assert_eq!(listed["Rotations"][0]["RotationType"], "ON_DEMAND");
    assert!(listed["Rotations"][1].is_null());
    let random = || kms.ok("GenerateRandom", &json!({"NumberOfBytes": 16}));
    assert_ne!(random()["Plaintext"], random()["Plaintext"]);
}

#[test]
fn bad_requests_are_refused_with_aws_codes() {
    let kms = TestClient::new();
    let key = kms.key();
    let tags = Value::from_iter((0..51).map(|n| json!({"TagKey": n.to_string(), "TagValue": ""})));
    let zeros = |count| BASE64_STANDARD.encode(vec![0_u8; count]);
    #[rustfmt::skip]
    let cases = [
        ("CreateKey", json!({"KeySpec": "RSA_2048"}), "UnsupportedOperation"),
        ("CreateKey", json!({"Policy": "{"}), "MalformedPolicyDocument"),
        ("CreateKey", json!({"Policy": " ".repeat(40_000)}), "LimitExceeded"),
        ("CreateKey", json!({"Description": "x".repeat(9_000)}), "Validation"),
        ("CreateKey", json!({"Tags": tags}), "Tag"),
        ("CreateAlias", json!({"AliasName": "alias/aws/mine", "TargetKeyId": key}), "InvalidAliasName"),
        ("Encrypt", json!({"KeyId": key, "Plaintext": zeros(4_096)}), "ok"),
        ("Encrypt", json!({"KeyId": key, "Plaintext": zeros(4_097)}), "Validation"),
        ("Encrypt", json!({"KeyId": key, "Plaintext": X, "DryRun": true}), "DryRunOperation"),
        ("Encrypt", json!({"KeyId": "alias/aws/rds", "Plaintext": X}), "AccessDenied"),
        ("DisableKey", json!({"KeyId": "alias/aws/dynamodb"}), "AccessDenied"),
        ("GenerateDataKey", json!({"KeyId": key, "NumberOfBytes": 1_u64 << 40}), "Validation"),
        ("ScheduleKeyDeletion", json!({"KeyId": key, "PendingWindowInDays": 6}), "Validation"),
        ("ScheduleKeyDeletion", json!({"KeyId": key, "PendingWindowInDays": 31}), "Validation"),
        ("EnableKeyRotation", json!({"KeyId": key, "RotationPeriodInDays": 89}), "Validation"),
        ("Sign", json!({"KeyId": key}), "UnsupportedOperation"),
    ];
    for (row, (operation, body, code)) in cases.into_iter().enumerate() {
        assert_eq!(kms.code(operation, &body), code, "row {row}");
    }
}
