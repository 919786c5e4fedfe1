//! Tokens as botocore makes them; each that was changed, is old or is for something else is refused.

use super::*;

const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
/// 2026-01-02T03:04:05Z, when the tokens were made.
const MADE_MS: u64 = 1_767_323_045_000;
const HOST: &str = "one.quorate.us-east-1.rds.internal";

/// The token of `client("rds").generate_db_auth_token(HOST, 5432, "jane")`, but for what is named here.
fn token(user: &str, scope: &str, seconds: u32, signature: &str) -> String {
    format!(
        "{HOST}:5432/?Action=connect&DBUser={user}&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIDEXAMPLE%2F20260102%2F\
         {scope}%2Faws4_request&X-Amz-Date=20260102T030405Z&X-Amz-Expires={seconds}&X-Amz-SignedHeaders=host\
         &X-Amz-Signature={signature}"
    )
}

fn janes() -> String {
    let signature = "4a720efe2b83d2dd8fe5c62f63b77a9602d52afdbb6e74575e4265a5a6125bba";
    token("jane", "us-east-1%2Frds-db", 900, signature)
}

fn check_at(
    token: &str,
    user: &str,
    endpoint: (&str, u16),
    after_s: u64,
) -> Result<(), LoginTokenError> {
    let expected = ExpectedLogin {
        audience: RDS,
        user,
        region: &"us-east-1".parse().unwrap(),
        authorities: &["127.0.0.1", endpoint.0].map(|host| format!("{host}:{}", endpoint.1)),
    };
    let now = UnixMillis(MADE_MS + after_s * 1_000);
    let secret_of = |key: &str| (key == "AKIDEXAMPLE").then(|| SecretAccessKey::new(SECRET));
    check(
        &SignatureVerifier::default(),
        token,
        &expected,
        now,
        secret_of,
    )
}

fn check_janes(token: &str) -> Result<(), LoginTokenError> {
    check_at(token, "jane", (HOST, 5_432), 60)
}

#[test]
fn a_token_holds_for_fifteen_minutes() {
    let at = |after_s| check_at(&janes(), "jane", (HOST, 5_432), after_s);
    assert_eq!(at(0), Ok(()));
    assert_eq!(at(900), Ok(()));
    assert_eq!(at(901), Err(LoginTokenError::Expired));
    let week = "92a0feb41360451a4e3ee97ab2618a539203e3bc0ee46b0a82efa3703c83edde";
    let long = token("jane", "us-east-1%2Frds-db", 604_800, week);
    assert_eq!(check_janes(&long), Ok(()));
    let late = check_at(&long, "jane", (HOST, 5_432), 901);
    assert_eq!(late, Err(LoginTokenError::Expired));
}

#[test]
fn the_forms_of_other_sdks_hold_too() {
    assert_eq!(check_janes(&janes().replace("/?", "?")), Ok(()));
    assert_eq!(check_janes(&janes().replace("one.", "ONE.")), Ok(()));
}

#[test]
fn a_token_is_for_one_user() {
    assert_eq!(
        check_at(&janes(), "Jane", (HOST, 5_432), 0),
        Err(LoginTokenError::User)
    );
    let signature = "e1f3cfe4edfe3a13073c5e4664d6091d13ca5060d48a22b105687789254cf98c";
    let odd = token(
        "o%27neil%2Bx%20y%40%C3%A9",
        "us-east-1%2Frds-db",
        900,
        signature,
    );
    assert_eq!(check_at(&odd, "o'neil+x y@é", (HOST, 5_432), 0), Ok(()));
}

#[test]
fn a_token_is_for_one_endpoint() {
    for endpoint in [
        (HOST, 5_433),
        ("two.quorate.us-east-1.rds.internal", 5_432),
        ("127.0.0.1", 5_432),
    ] {
        let checked = check_at(&janes(), "jane", endpoint, 0);
        assert_eq!(checked, Err(LoginTokenError::Endpoint), "{endpoint:?}");
    }
    // Changing a token's endpoint invalidates its signature.
    let moved = janes().replace(HOST, "127.0.0.1");
    let mismatch = LoginTokenError::Signature("SignatureDoesNotMatch");
    assert_eq!(check_janes(&moved), Err(mismatch));
}

#[test]
fn a_token_of_another_region_or_service_is_refused() {
    let region = "118832c578ccb439772b0cd5fe62d2f7fc8b5d32ff2bcf5eca4e15efe55a75d6";
    let region = token("jane", "eu-west-1%2Frds-db", 900, region);
    assert_eq!(check_janes(&region), Err(LoginTokenError::Scope));
    let service = "f485376540993eaaa8ef7e80eefd455b58bbdb0e28b9a4cfb6040f794cf9e61a";
    let service = token("jane", "us-east-1%2Frds", 900, service);
    assert_eq!(check_janes(&service), Err(LoginTokenError::Scope));
}

#[test]
fn what_was_changed_is_refused() {
    let mismatch = Err(LoginTokenError::Signature("SignatureDoesNotMatch"));
    for (from, to) in [
        ("Expires=900", "Expires=901"),
        ("030405Z", "030505Z"),
        ("Signature=4a", "Signature=00"),
        ("&X-Amz-Date", "&More=1&X-Amz-Date"),
    ] {
        let changed = janes().replace(from, to);
        assert_ne!(changed, janes());
        assert_eq!(check_janes(&changed), mismatch, "{from}");
    }
    let other_key = janes().replace("AKIDEXAMPLE", "AKIDDELETED");
    let unknown = LoginTokenError::Signature("InvalidClientTokenId");
    assert_eq!(check_janes(&other_key), Err(unknown));
    let twice = janes().replace("DBUser=jane", "DBUser=root&DBUser=jane");
    assert_eq!(check_janes(&twice), Err(LoginTokenError::NoToken));
    let bare = janes().replace("Action=connect", "Action=remove");
    assert_eq!(check_janes(&bare), Err(LoginTokenError::NoToken));
}

#[test]
fn a_password_is_no_token() {
    for password in [
        "",
        "correct-horse-9",
        "?",
        "a?b=%",
        "host:1/?Action=connect",
    ] {
        assert!(check_janes(password).is_err(), "{password}");
    }
}
