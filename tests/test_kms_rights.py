"""Key policies, grants, and the rights on a key that other services ask of their callers."""

import boto3
import pytest

from harness.access import ACCOUNT, User, allow, denied, deny, policy
from harness.aws import client
from harness.dynamodb import make_table, put
from harness.kms import code_of, new_key, sse

pytestmark = pytest.mark.rotates("details of security, beyond the main path")


@pytest.fixture(scope="module")
def kms(region):
    return client(region, "kms")


def test_a_keys_policy_must_allow_the_caller_or_the_account(region, kms):
    named, mighty = User(region), User(region, allow("kms:*"))
    tenant = {"StringEquals": {"kms:EncryptionContext:tenant": "a"}}
    key = new_key(kms, "alias/own", Policy=policy(allow("kms:*crypt", "*", tenant, Principal={"AWS": named.arn})))
    own, other, context, open_key = named.api("kms"), mighty.api("kms"), {"tenant": "a"}, new_key(kms)
    blob = own.encrypt(KeyId="alias/own", Plaintext=b"x", EncryptionContext=context)["CiphertextBlob"]
    sealed = {"CiphertextBlob": blob, "EncryptionContext": context}
    assert own.decrypt(**sealed)["Plaintext"] == b"x"
    assert key in denied(own.encrypt, KeyId=key, Plaintext=b"x", EncryptionContext={"tenant": "b"})
    assert key in denied(other.decrypt, **sealed, KeyId=open_key)
    assert "kms:ReEncryptFrom" in denied(other.re_encrypt, CiphertextBlob=blob, DestinationKeyId=open_key)
    assert key in denied(other.update_alias, AliasName="alias/own", TargetKeyId=open_key)
    unknown = policy(deny("kms:*", "*", {"Bool": {"kms:Unknown": "true"}}, Principal="*"))
    assert code_of(kms.put_key_policy, KeyId=key, Policy=unknown) == "MalformedPolicyDocumentException"
    kms.put_key_policy(KeyId=key, Policy=policy(allow("kms:*", Principal={"AWS": ACCOUNT})))
    assert other.decrypt(**sealed)["Plaintext"] == b"x" and denied(own.decrypt, **sealed)


def test_a_grant_gives_its_operations_under_its_constraint_until_it_ends(region, kms):
    user, key = User(region), new_key(kms)
    api, asked = user.api("kms"), {"KeyId": key, "Plaintext": b"x", "EncryptionContext": {"a": "1"}}
    grant = {"KeyId": key, "Name": "one", "GranteePrincipal": user.arn, "Operations": ["Encrypt", "RetireGrant"]}
    grant["Constraints"] = {"EncryptionContextEquals": {"a": "1"}, "EncryptionContextSubset": {}}
    made, again = (kms.create_grant(**grant) for _ in range(2))
    assert (
        [found["GrantId"] for found in kms.list_grants(KeyId=key)["Grants"]] == [made["GrantId"]] == [again["GrantId"]]
    )
    assert denied(api.decrypt, CiphertextBlob=api.encrypt(**asked)["CiphertextBlob"], EncryptionContext={"a": "1"})
    assert denied(api.encrypt, **asked | {"EncryptionContext": {"a": "1", "b": "2"}})
    assert denied(User(region).api("kms").retire_grant, GrantToken=made["GrantToken"])
    api.retire_grant(GrantToken=made["GrantToken"])
    assert denied(api.encrypt, **asked)


def test_services_ask_for_their_callers_rights_on_the_key(region, kms):
    services = allow("dynamodb:* secretsmanager:* rds:* elasticache:*")
    user, key, admin = User(region, services), new_key(kms), client(region, "dynamodb")
    make_table(admin, "orders", SSESpecification=sse(key))
    item, tables, secrets = put(admin, "orders", "one"), user.api("dynamodb"), user.api("secretsmanager")
    client(region, "secretsmanager").create_secret(Name="token", SecretString="x", KmsKeyId=key)
    for call, asked in [
        (tables.get_item, {"TableName": "orders", "Key": item}),
        (tables.update_table, {"TableName": "orders", "SSESpecification": {"Enabled": False}}),
        (make_table, {"api": tables, "name": "other", "SSESpecification": sse(key)}),
        (secrets.get_secret_value, {"SecretId": "token"}),
        (secrets.update_secret, {"SecretId": "token", "KmsKeyId": ""}),
        (user.api("rds").create_db_cluster, {"DBClusterIdentifier": "a", "Engine": "aurora-mysql", "KmsKeyId": key}),
        (user.api("elasticache").create_snapshot, {"SnapshotName": "a", "KmsKeyId": key}),
    ]:
        assert key in denied(call, **asked), call
    user.may(services, allow("kms:GenerateDataKey", key))
    secrets.put_secret_value(SecretId="token", SecretString="x")
    user.may(services, allow("kms:*", key, {"StringLike": {"kms:ViaService": "*.us-east-1.amazonaws.com"}}))
    assert tables.get_item(TableName="orders", Key=item, ConsistentRead=True)["Item"] == item
    assert secrets.get_secret_value(SecretId="token")["SecretString"] == "x"
    assert denied(user.api("kms").describe_key, KeyId=key)


def test_a_policy_can_demand_tls(region):
    user = User(region, allow("kms:*"), deny("*", "*", {"Bool": {"aws:SecureTransport": "false"}}))
    assert "explicit deny" in denied(user.api("kms").list_keys)
    session = boto3.Session(user.key, user.secret, region_name="us-east-1")
    secure = session.client("kms", endpoint_url=f"https://127.0.0.1:{region.api_port}", verify=str(region.ca_file()))
    assert secure.list_keys()["Truncated"] is False
