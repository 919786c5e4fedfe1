//! Released session tokens, and the records that they need. Add fixtures, and never change one.

use serde_json::{Value, json};

use quorate_control::{Catalog, Record, Txn};
use quorate_policy::{GlobalConditionContext, RequiredPermission};

use super::*;
use crate::model::{ChangeLockRecord, EntityRecord};
use crate::{AdminAccessKeyRecord, IamDirectory};

/// Session credentials that released versions issued. Each fixture has a secret access key, and a session token that expires in the
/// year 2200.
const OF_ROLE: &str = include_str!("../../fixtures/role-session-1");
const OF_USER: &str = include_str!("../../fixtures/user-session-1");
const OF_ADMINISTRATOR: &str = include_str!("../../fixtures/administrator-session-1");
const ALL: &str = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;

/// Reads a record in the form that a released version stored, and checks that it is written back unchanged.
fn released<R: Record>(table: &str, stored: Value) -> R {
    let record = R::deserialize(&stored).unwrap();
    assert_eq!((R::TABLE, R::VERSION, json!(record)), (table, 1, stored));
    record
}

/// A stored IAM entity with every field set, including those that belong to other kinds of entity.
fn entry(kind: &str) -> EntityRecord {
    let entity = json!({
        "kind": kind, "account": "123456789012", "name": "App", "path": "/team/", "id": kind,
        "created_at": 1, "description": "shop", "tags": {"team": "red"}, "inline": {"own": ALL},
        "attached": ["arn:aws:iam::aws:policy/ReadOnlyAccess"],
        "boundary": "arn:aws:iam::123456789012:policy/team/App",
        "session_secret": format!("fake-{kind}"), "groups": ["Group"],
        "keys": {format!("AKIAFAKE{kind}"): {"secret": "fake", "is_active": true, "created_at": 2}},
        "trust": "{}", "session_s_max": 7200, "versions": {"2": [3, ALL]}, "default_version": 2, "last_version": 3,
    });
    released("iam/entity", json!({"stamp": [4, 5], "entity": entity}))
}

async fn directory() -> IamDirectory {
    let administrator = json!({"secret": "fake-root", "account": "123456789012", "created_at": 1});
    let deleted = json!({"stamp": [4, 5], "entity": null});
    let txn = Txn::new()
        .put(
            "AKIAFAKE",
            &released::<AdminAccessKeyRecord>("iam/access-key", administrator),
        )
        .put("turn", &released::<ChangeLockRecord>("iam/turn", json!(7)))
        .put(
            "user/gone",
            &released::<EntityRecord>("iam/entity", deleted),
        )
        .put("user/app", &entry("User"))
        .put("group/app", &entry("Group"))
        .put("role/app", &entry("Role"))
        .put("policy/app", &entry("Policy"));
    let catalog = Catalog::in_memory();
    catalog.commit(txn).await.unwrap();
    IamDirectory::new(vec![catalog])
}

#[tokio::test]
async fn released_tokens_give_their_secret_keys_and_permissions() {
    let directory = directory().await;
    for (fixture, arn, is_narrowed) in [
        (
            OF_ROLE,
            "arn:aws:sts::123456789012:assumed-role/App/nightly",
            true,
        ),
        (OF_USER, "arn:aws:iam::123456789012:user/team/App", false),
        (OF_ADMINISTRATOR, "arn:aws:iam::123456789012:root", false),
    ] {
        let (secret_key, token) = fixture.trim().split_once('\n').unwrap();
        let key = directory.find("ASIAFAKE", Some(token)).unwrap();
        assert_eq!(key.permissions.arn, arn);
        let session = key.session.as_ref().unwrap();
        let secret = directory.signing_secret(session).unwrap().unwrap();
        assert_eq!(
            SessionTokenClaims::open(token, |_| Some(secret.as_str()))
                .unwrap()
                .1,
            secret_key
        );
        assert_eq!(
            session.token(&secret),
            token,
            "the last release refuses a further claim"
        );
        let may = |action: &str| {
            key.permissions
                .evaluate(
                    &RequiredPermission::new(action, "*"),
                    &GlobalConditionContext::default(),
                )
                .is_ok()
        };
        assert_eq!(
            ["rds:StopDBInstance", "iam:GetUser", "iam:CreateUser"].map(may),
            [true, true, !is_narrowed]
        );
    }
}

#[test]
fn a_token_with_a_changed_or_unknown_claim_is_refused() {
    let session = SessionTokenClaims::begin("app", 900);
    let original = json!(session);
    let encode = |claims: &Value| URL_SAFE_NO_PAD.encode(claims.to_string());
    let opens = |claims: &Value, signed: &Value| {
        let signature = URL_SAFE_NO_PAD.encode(mac("fake", "token ", &encode(signed)));
        SessionTokenClaims::open(&format!("q1.{}.{signature}", encode(claims)), |_| {
            Some("fake")
        })
        .is_some()
    };
    let mut changed = original.clone();
    changed["until"] = json!(u64::MAX);
    assert!(opens(&changed, &changed) && !opens(&changed, &original));
    changed["only_on_mondays"] = json!(true);
    assert!(!opens(&changed, &changed));
}

#[tokio::test]
async fn an_expired_token_is_refused_from_the_cache_too() {
    let directory = directory().await;
    let session = SessionTokenClaims::begin("AKIAFAKE", 0);
    for _ in 0..2 {
        let found = directory.find(&session.key, Some(&session.token("fake-root")));
        assert_eq!(found.err(), Some(crate::IamError::Expired));
    }
}
