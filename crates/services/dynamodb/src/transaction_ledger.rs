//! Where transactions are decided: an internal table whose items are decisions and idempotency tokens.
//!
//! A decision is one item under the transaction's id, put once: whoever comes first, the coordinator with *commit* or a partition
//! that has waited too long with *abort*, has decided. A *commit* stays until every partition has carried it out; an *abort*
//! expires, long after its coordinator's deadline to commit.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_dynamo_lang::key_codec::hash_position;
use quorate_dynamo_lang::{
    AttributeValue, Condition, ConditionParameterKind, Item, KeySchema, Number, Placeholders,
    ScalarType,
};
use quorate_dynamo_store::{TxnId, WriteOp};

use crate::messages::TransactionDecision;
use crate::model::{
    AttributeDefinition, IndexNumber, KeyRole, KeySchemaEntry, TableBillingMode, TableClass,
    TableNumber, TableOrIndexThroughput, TableRecord, TableStatus, TtlSetting, TtlStatus,
};
use crate::routing::TableHashPosition;

/// The name of the internal table of transaction decisions. It is not a valid name for a user's table.
pub(crate) const TABLE: &str = ":ledger";
/// The partition key attribute of the internal table of transaction decisions.
pub(crate) const KEY: &str = "id";
/// The TTL attribute of the internal table of transaction decisions, in Unix seconds.
pub(crate) const EXPIRES: &str = "expires";
/// The attribute that stores a transaction's decision: true for commit.
const COMMIT: &str = "commit";
/// The attribute that stores a transaction's commit timestamp. Decisions of storage format 1 have none, as that format has no
/// streams or backups.
const STAMP: &str = "stamp";
/// The attribute that stores the digest of the raw bytes of the request that used an idempotency token.
const FINGERPRINT: &str = "fingerprint";
/// The attribute that stores the digest of the canonical content of the request that used an idempotency token. Older gateways do
/// not write it.
const CONTENT: &str = "content";

/// The deadline for a coordinator's commit, counted from the transaction's start.
pub(crate) const COMMIT_WITHIN_MS: u64 = 60_000;
/// How long a transaction's abort decision is kept. Its excess over the commit deadline, `COMMIT_WITHIN_MS`, is the tolerated clock
/// skew.
const ABORT_KEPT_S: u64 = 3_600;
/// How long AWS keeps a `ClientRequestToken`.
pub(crate) const TOKEN_KEPT_S: u64 = 600;

/// A `ClientRequestToken`, with the digests of its request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IdempotencyToken {
    /// The `ClientRequestToken`, as the client sent it.
    pub(crate) token: String,
    /// The digest of the request's bytes, which is all that older gateways compare.
    pub(crate) bytes: String,
    /// The digest of the request's content, whatever the order in which it was written.
    pub(crate) content: String,
}

impl IdempotencyToken {
    /// Whether the stored record of this idempotency token, `item`, belongs to the same request.
    pub(crate) fn was_used_for(&self, item: &Item) -> bool {
        let kept = |name: &str| match item.get(name) {
            Some(AttributeValue::S(text)) => Some(text),
            _ => None,
        };
        kept(CONTENT) == Some(&self.content) || kept(FINGERPRINT) == Some(&self.bytes)
    }
}

/// Whether tables of this name are Quorate's own and shown to nobody.
pub(crate) fn is_internal(table: &str) -> bool {
    table.starts_with(':')
}

/// The catalog record of the ledger, the internal table of transaction decisions.
pub(crate) fn record(number: TableNumber, now: UnixMillis) -> TableRecord {
    TableRecord {
        number,
        table_id: String::new(),
        status: TableStatus::Creating,
        created_at: now,
        attributes: vec![AttributeDefinition {
            name: KEY.to_owned(),
            scalar: ScalarType::S,
        }],
        keys: vec![KeySchemaEntry {
            name: KEY.to_owned(),
            role: KeyRole::Hash,
        }],
        local_indexes: Vec::new(),
        global_indexes: Vec::new(),
        last_index: IndexNumber::TABLE,
        billing: TableBillingMode::PayPerRequest,
        on_demand_since: Some(now),
        throughput: TableOrIndexThroughput::default(),
        class: TableClass::Standard,
        class_changed_at: None,
        sse_key_arn: None,
        deletion_protection: true,
        tags: BTreeMap::new(),
        ttl: Some(TtlSetting {
            attribute: EXPIRES.to_owned(),
            status: TtlStatus::Enabled,
            changed_at: now,
        }),
        resource_policy: None,
        former_key_regions: Vec::new(),
        contributor_insights: Vec::new(),
        resource_policy_revision: 0,
        taps: Default::default(),
        filling: None,
        global: None,
    }
}

fn schema() -> KeySchema {
    KeySchema::of((KEY, ScalarType::S), None)
}

/// The hash position of the item with this id, in the internal table of transaction decisions.
pub(crate) fn position(id: &str) -> TableHashPosition {
    let encoded = schema()
        .encode(&key(id))
        .expect("the ledger's key is a string");
    TableHashPosition {
        table: TABLE.to_owned(),
        index: IndexNumber::TABLE,
        position: hash_position(&encoded.hash),
    }
}

/// The primary key for this id, in the internal table of transaction decisions.
pub(crate) fn key(id: &str) -> Item {
    [(KEY.to_owned(), AttributeValue::S(id.to_owned()))].into()
}

/// The id of a transaction's decision.
pub(crate) fn decision_id(txn: TxnId) -> String {
    format!("txn/{:032x}", txn.0)
}

/// The id under which an idempotency token is stored, in the internal table of transaction decisions.
pub(crate) fn token_id(token: &str) -> String {
    format!("token/{token}")
}

fn second(second: u64) -> AttributeValue {
    AttributeValue::N(number(second))
}

fn number(second: u64) -> Number {
    // The conversion cannot fail: a time in seconds has far fewer than DynamoDB's 38 digits.
    Number::from_parts(i128::from(second), 0).unwrap_or(Number::ZERO)
}

fn condition(text: &str, values: Option<Item>) -> Condition {
    let mut placeholders =
        Placeholders::new(None, values).expect("the placeholders are well formed");
    Condition::parse(ConditionParameterKind::Condition, text, &mut placeholders)
        .expect("the condition is well formed")
}

/// The conditional write that records a transaction's decision, unless one exists.
pub(crate) fn decide(txn: TxnId, decision: TransactionDecision, now_s: u64) -> WriteOp {
    let mut item = key(&decision_id(txn));
    item.insert(
        COMMIT.to_owned(),
        AttributeValue::Bool(decision != TransactionDecision::Abort),
    );
    match decision {
        TransactionDecision::Abort => item.insert(EXPIRES.to_owned(), second(now_s + ABORT_KEPT_S)),
        TransactionDecision::Commit { stamp_ms } => {
            item.insert(STAMP.to_owned(), AttributeValue::N(number(stamp_ms)))
        }
    };
    WriteOp::Put {
        item,
        condition: Some(condition("attribute_not_exists(id)", None)),
    }
}

/// Parses a transaction's stored decision.
pub(crate) fn decided(item: &Item) -> TransactionDecision {
    if item.get(COMMIT) != Some(&AttributeValue::Bool(true)) {
        return TransactionDecision::Abort;
    }
    let stamp_ms = match item.get(STAMP) {
        Some(AttributeValue::N(stamp)) => stamp.to_string().parse().ok(),
        _ => None,
    };
    TransactionDecision::Commit {
        stamp_ms: stamp_ms.unwrap_or(0),
    }
}

/// The write that deletes a transaction's decision, once every partition has applied it.
pub(crate) fn forget(txn: TxnId) -> WriteOp {
    WriteOp::Delete {
        key: key(&decision_id(txn)),
        condition: None,
    }
}

/// The extra write with which a transaction records its idempotency token as used.
pub(crate) fn use_token(token: &IdempotencyToken, now_s: u64) -> WriteOp {
    let mut item = key(&token_id(&token.token));
    for (name, digest) in [(FINGERPRINT, &token.bytes), (CONTENT, &token.content)] {
        item.insert(name.to_owned(), AttributeValue::S(digest.clone()));
    }
    item.insert(EXPIRES.to_owned(), second(now_s + TOKEN_KEPT_S));
    let now = [(String::from(":now"), second(now_s))].into();
    WriteOp::Put {
        item,
        condition: Some(condition(
            "attribute_not_exists(id) OR expires <= :now",
            Some(now),
        )),
    }
}

/// Whether the TTL of a stored transaction decision or idempotency token has passed.
pub(crate) fn has_expired(item: &Item, now_s: u64) -> bool {
    match item.get(EXPIRES) {
        Some(AttributeValue::N(expires)) => *expires <= number(now_s),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_conditions_and_keys_are_well_formed() {
        let txn = TxnId(7);
        let WriteOp::Put { item, condition } = decide(txn, TransactionDecision::Abort, 100) else {
            panic!("a decision is put")
        };
        assert_eq!(decided(&item), TransactionDecision::Abort);
        let commit = TransactionDecision::Commit {
            stamp_ms: 1_798_000_000_000,
        };
        assert_eq!(decided(decide(txn, commit, 100).key()), commit);
        assert!(condition.unwrap().eval(None));
        assert_eq!(position(&decision_id(txn)).table, TABLE);
        assert!(is_internal(TABLE));
    }

    fn token(bytes: &str, content: &str) -> IdempotencyToken {
        IdempotencyToken {
            token: String::from("t"),
            bytes: bytes.to_owned(),
            content: content.to_owned(),
        }
    }

    #[test]
    fn a_token_is_used_for_a_content_however_it_is_written() {
        let WriteOp::Put { mut item, .. } = use_token(&token("b", "c"), 1_000) else {
            panic!("a token is put")
        };
        assert!(token("b", "c").was_used_for(&item));
        assert!(token("other bytes", "c").was_used_for(&item));
        assert!(!token("other bytes", "other content").was_used_for(&item));
        item.remove(CONTENT);
        assert!(token("b", "c").was_used_for(&item), "an older record");
        assert!(!token("other bytes", "c").was_used_for(&item));
    }

    #[test]
    fn a_token_can_be_used_again_once_it_has_expired() {
        let WriteOp::Put { item, .. } = use_token(&token("b", "c"), 1_000) else {
            panic!("a token is put")
        };
        let again = |now_s| {
            let WriteOp::Put { condition, .. } = use_token(&token("b", "c"), now_s) else {
                panic!("a token is put")
            };
            condition.unwrap().eval(Some(&item))
        };
        assert!(!again(1_000 + TOKEN_KEPT_S - 1));
        assert!(again(1_000 + TOKEN_KEPT_S));
    }
}
