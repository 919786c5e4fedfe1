//! Fingerprints that distinguish requests with the same `ClientRequestToken`.
//!
//! SDKs write the entries of maps and the elements of sets in any order, some in a random one: a request that is built anew for a
//! retry has the same content and other bytes. So the content is compared, in canonical order.

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::api::constraints::BorrowedJsonValue;
use crate::transaction_ledger::IdempotencyToken;

/// The fields that hold a set: a list of strings whose order is irrelevant.
const SETS: [&str; 3] = ["SS", "NS", "BS"];

/// Pairs a request's idempotency token with the fingerprints of its body, which has already been validated.
pub(crate) fn request_token(token: &str, body: &Bytes) -> IdempotencyToken {
    let mut content = Sha256::new();
    match BorrowedJsonValue::parse(body) {
        Some(root) => add(&root, &mut content),
        // Hash an unparsable body as it is, so that two different ones get different fingerprints.
        None => content.update(body),
    }
    IdempotencyToken {
        token: token.to_owned(),
        bytes: hex(Sha256::digest(body)),
        content: hex(content.finalize()),
    }
}

fn hex(digest: impl AsRef<[u8]>) -> String {
    let digits = digest.as_ref().iter().map(|byte| format!("{byte:02x}"));
    digits.collect()
}

/// Hashes a JSON value, prefixed with its type and length so that different values never give the same bytes.
fn add(value: &BorrowedJsonValue<'_>, digest: &mut Sha256) {
    match value {
        BorrowedJsonValue::Null => digest.update(b"0"),
        BorrowedJsonValue::Bool(value) => digest.update([b'b', u8::from(*value)]),
        BorrowedJsonValue::Integer(value) => add_text(b'i', &value.to_string(), digest),
        BorrowedJsonValue::Decimal(value) => add_text(b'd', &value.to_string(), digest),
        BorrowedJsonValue::Text(text) => add_text(b't', text, digest),
        BorrowedJsonValue::List(list) => {
            add_length(b'l', list.len(), digest);
            for value in list {
                add(value, digest);
            }
        }
        BorrowedJsonValue::Map(_) => {
            let mut members = value.members();
            members.retain(|_, value| !value.is_null());
            add_length(b'm', members.len(), digest);
            for (name, value) in members {
                add_text(b'n', name, digest);
                match set(name, value) {
                    Some(elements) => {
                        add_length(b's', elements.len(), digest);
                        for element in elements {
                            add_text(b't', element, digest);
                        }
                    }
                    None => add(value, digest),
                }
            }
        }
    }
}

/// The sorted elements of a DynamoDB set (`SS`, `NS` or `BS`). None if the JSON field `name` is not such a set.
fn set<'j>(name: &str, value: &'j BorrowedJsonValue<'_>) -> Option<Vec<&'j str>> {
    let BorrowedJsonValue::List(list) = value else {
        return None;
    };
    if !SETS.contains(&name) {
        return None;
    }
    let text = |value: &'j BorrowedJsonValue<'_>| match value {
        BorrowedJsonValue::Text(text) => Some(&**text),
        _ => None,
    };
    let mut elements: Vec<&str> = list.iter().map(text).collect::<Option<_>>()?;
    elements.sort_unstable();
    Some(elements)
}

fn add_text(kind: u8, text: &str, digest: &mut Sha256) {
    add_length(kind, text.len(), digest);
    digest.update(text);
}

fn add_length(kind: u8, length: usize, digest: &mut Sha256) {
    digest.update([kind]);
    digest.update((length as u64).to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(body: &'static str) -> String {
        request_token("t", &Bytes::from_static(body.as_bytes())).content
    }

    #[test]
    fn the_order_of_members_and_of_sets_means_nothing() {
        let one = r#"{"A":[{"x":{"S":"1"},"y":{"SS":["b","a"]}}],"B":null}"#;
        let other = r#"{ "A": [{"y":{"SS":["a","b"]},"x":{"S":"\u0031"}}] }"#;
        assert_eq!(content(one), content(other));
    }

    #[test]
    fn requests_that_cannot_be_read_are_distinguished() {
        assert_ne!(content("{1"), content("{2"));
    }

    #[test]
    fn another_content_has_another_fingerprint() {
        let different = [
            r#"{"A":{"L":[{"S":"a"},{"S":"b"}]}}"#,
            r#"{"A":{"L":[{"S":"b"},{"S":"a"}]}}"#,
            r#"{"A":{"L":[{"S":"ab"}]}}"#,
            r#"{"A":{"SS":["ab"]}}"#,
            r#"{"A":{"SS":["a","b"]}}"#,
            r#"{"A":{"N":"1"}}"#,
            r#"{"A":{"N":1}}"#,
            r#"{"A":{"BOOL":true}}"#,
            r#"{"A":{"BOOL":false}}"#,
            r#"{"A":{}}"#,
            r#"{"A":{},"B":{}}"#,
        ];
        for (at, one) in different.iter().enumerate() {
            for other in &different[at + 1..] {
                assert_ne!(content(one), content(other), "{one} {other}");
            }
        }
    }
}
