//! A released `CiphertextBlob`, and the records that it needs. Add fixtures, and never change one.

use serde_json::{Value, json};

use quorate_control::Record;

use super::*;
use crate::key::KmsKey;
use crate::key_identifiers::Alias;
use crate::{KeyUseError, UnusableKeyRecord};

const ID: &str = "00000000-0000-4000-8000-000000000000";
const ARN: &str = "arn:aws:kms:us-east-1:123456789012:key/00000000-0000-4000-8000-000000000000";
/// A released ciphertext, encrypted with the second of its key's three materials.
const BLOB: &[u8] = include_bytes!("../../fixtures/ciphertext-1");

/// Reads a record in the form that a released version stored, and checks that it is written back unchanged.
fn released<R: Record>(table: &str, stored: Value) -> R {
    let record = R::deserialize(&stored).unwrap();
    assert_eq!((R::TABLE, R::VERSION, json!(record)), (table, 1, stored));
    record
}

fn key(state: Value) -> KmsKey {
    let material = |n: u8| json!({"secret": vec![n; 32], "created_at": n, "is_on_demand": n == 2});
    let grant = |kind: &str| {
        json!({
            "name": "one", "grantee": "arn:aws:iam::123456789012:user/app", "retiring": "123456789012",
            "operations": ["Decrypt"], "constraint": {kind: {"tenant": "a"}}, "created_at": 4,
        })
    };
    let grants =
        json!({"01": grant("EncryptionContextEquals"), "02": grant("EncryptionContextSubset")});
    let stored = json!({
        "arn": ARN, "created_at": 1, "description": "shop", "state": state, "tags": {"team": "red"},
        "access": {"policy": "{}", "grants": grants}, "rotation": {"days": 90, "since": 3},
        "materials": [material(1), material(2), material(3)],
    });
    released("kms/key", stored)
}

fn context() -> EncryptionContext {
    serde_json::from_value(json!({"tenant": "é", "purpose": "test"})).unwrap()
}

#[test]
fn a_released_ciphertext_opens_with_its_released_key() {
    let ciphertext = ParsedCiphertextBlob::parse(BLOB).unwrap();
    assert_eq!((ciphertext.key_id, ciphertext.generation), (ID, 1));
    let opened = ciphertext.open(&key(json!("Enabled")).materials, &context());
    assert_eq!(opened.unwrap(), b"fake plaintext");
}

#[test]
fn no_changed_or_shortened_ciphertext_opens() {
    let materials = key(json!("Enabled")).materials;
    let open = |blob: &[u8]| {
        ParsedCiphertextBlob::parse(blob)
            .filter(|it| it.key_id == ID)?
            .open(&materials, &context())
    };
    assert!(open(BLOB).is_some());
    for at in 0..BLOB.len() {
        let mut changed = BLOB.to_vec();
        changed[at] ^= 1;
        assert_eq!((open(&changed), open(&BLOB[..at])), (None, None), "{at}");
    }
}

#[test]
fn released_states_aliases_and_locks_keep_their_form() {
    key(json!("Disabled"));
    key(json!({"PendingDeletion": 5}));
    let arn = "arn:aws:kms:us-east-1:123456789012:alias/shop";
    released::<Alias>(
        "kms/alias",
        json!({"arn": arn, "target": ID, "created_at": 1, "updated_at": 2}),
    );
    for (cause, code) in [
        ("Disabled", "DisabledException"),
        ("PendingDeletion", "KMSInvalidStateException"),
        ("Deleted", "NotFoundException"),
    ] {
        let lock: UnusableKeyRecord =
            released("kms/lock", json!({"arn": ARN, "cause": cause, "since": 1}));
        assert_eq!(lock.code(), code);
        assert!(KeyUseError::is_lock(&KeyUseError::Locked(lock).to_string()));
    }
    assert!(KeyUseError::is_lock(
        "The KMS key is not accessible: a is disabled."
    ));
}
