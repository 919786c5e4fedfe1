//! The statements that grants add to a key's policy. Source: "Grants in AWS KMS" in the developer guide.

use super::*;

const APP: &str = "arn:aws:iam::123456789012:user/app";

fn grant(operations: &[&str], constraint: Value) -> Grant {
    let grant = json!({
        "name": "", "grantee": APP, "operations": operations, "constraint": constraint, "created_at": 0,
    });
    serde_json::from_value(grant).unwrap()
}

#[test]
fn a_grant_allows_its_grantee_only_its_operations_and_keeps_the_policys_deny() {
    let deny =
        json!({"Effect": "Deny", "Principal": "*", "Action": "kms:Encrypt", "Resource": "*"});
    let granted = json!({
        "Effect": "Allow", "Principal": {"AWS": APP}, "Action": "kms:Decrypt", "Resource": "*", "Condition": {},
    });
    for own in [json!(deny), json!([deny])] {
        let grant = grant(&["Decrypt", "CreateGrant", "RetireGrant"], Value::Null);
        let policy = json!({"Statement": own}).to_string();
        let access = KeyPolicyAndGrants::new(policy, [("id".into(), grant)].into()).unwrap();
        let document: Value = serde_json::from_str(&access.document()).unwrap();
        assert_eq!(document["Statement"], json!([deny, granted]));
    }
}

#[test]
fn equals_admits_no_further_pair_and_no_constraint_binds_describe_key() {
    let pair = json!({"kms:EncryptionContext:tenant": "a"});
    let names = json!({"kms:EncryptionContextKeys": ["tenant"]});
    for (kind, expected) in [
        ("EncryptionContextSubset", json!({"StringEquals": pair})),
        (
            "EncryptionContextEquals",
            json!({"StringEquals": pair, "ForAllValues:StringEquals": names}),
        ),
    ] {
        let grant = grant(&["Decrypt", "DescribeKey"], json!({kind: {"tenant": "a"}}));
        let conditions = Vec::from_iter(grant.statements().map(|it| it["Condition"].clone()));
        assert_eq!(conditions, [expected, json!({})], "{kind}");
    }
}

#[test]
fn a_grantee_retires_its_grant_only_if_the_grant_says_so() {
    for (operation, retiring, is_named) in [
        ("Decrypt", None, false),
        ("RetireGrant", None, true),
        ("Decrypt", Some(APP), true),
    ] {
        let mut grant = grant(&[operation], Value::Null);
        grant.retiring = retiring.map(str::to_owned);
        let policy = format!("{:?}", grant.retirement("123456789012"));
        assert_eq!(policy.contains(APP), is_named, "{operation} {retiring:?}");
    }
}
