"""The KMS API: keys, aliases, encryption, and what time and forwarding do to them."""

import datetime
import os
import sys
from pathlib import Path

import botocore.auth
import pytest

from harness.aws import Rds, client, error_of
from harness.clocks import clock_ahead
from harness.dynamodb import make_table, put
from harness.kms import RECOVERABLE, code_of, new_key, sse
from harness.poll import until
from harness.terraform import terraform_in

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

CONTEXT = {"tenant": "é", "purpose": "test"}


@pytest.fixture(scope="module")
def kms(region):
    return client(region, "kms", parameter_validation=False, retries={"total_max_attempts": 1})


def test_a_ciphertext_opens_only_whole_with_its_key_and_its_context(kms):
    key, other = new_key(kms), new_key(kms)
    blob = kms.encrypt(KeyId=key, Plaintext=b"marker" * 682, EncryptionContext=CONTEXT)["CiphertextBlob"]
    opened = kms.decrypt(CiphertextBlob=blob, EncryptionContext=dict(reversed(CONTEXT.items())))
    assert (opened["Plaintext"], opened["KeyId"]) == (b"marker" * 682, key) and b"marker" not in blob
    for damaged in (blob[:-1], blob[:-1] + bytes([blob[-1] ^ 1]), blob[:42], b"other"):
        assert code_of(kms.decrypt, CiphertextBlob=damaged, EncryptionContext=CONTEXT) == "InvalidCiphertextException"
    for context in ({}, {"tenant": "é", "purposet": "est"}):
        assert code_of(kms.decrypt, CiphertextBlob=blob, EncryptionContext=context) == "InvalidCiphertextException"
    assert code_of(kms.decrypt, CiphertextBlob=blob, EncryptionContext=CONTEXT, KeyId=other) == "IncorrectKeyException"
    moved = kms.re_encrypt(CiphertextBlob=blob, SourceEncryptionContext=CONTEXT, DestinationKeyId=other)
    assert kms.decrypt(CiphertextBlob=moved["CiphertextBlob"], KeyId=other)["Plaintext"] == opened["Plaintext"]


def test_a_key_has_four_names_and_lists_have_pages(kms):
    key, other = new_key(kms, "alias/a/b", Tags=[{"TagKey": "a", "TagValue": "1"}]), new_key(kms)
    (alias,) = kms.list_aliases(KeyId=key)["Aliases"]
    for name in (key, alias["TargetKeyId"], alias["AliasName"], alias["AliasArn"]):
        assert kms.describe_key(KeyId=name)["KeyMetadata"]["Arn"] == key
    assert code_of(kms.describe_key, KeyId=key.replace("us-east-1", "eu-west-1")) == "NotFoundException"
    assert code_of(kms.create_alias, AliasName="alias/a/b", TargetKeyId=other) == "AlreadyExistsException"
    kms.update_alias(AliasName="alias/a/b", TargetKeyId=other)
    assert kms.encrypt(KeyId="alias/a/b", Plaintext=b"x")["KeyId"] == other
    kms.delete_alias(AliasName="alias/a/b")
    assert code_of(kms.describe_key, KeyId="alias/a/b") == "NotFoundException"
    kms.tag_resource(KeyId=key, Tags=[{"TagKey": "b", "TagValue": "<2>"}])
    kms.untag_resource(KeyId=key, TagKeys=["a"])
    assert kms.list_resource_tags(KeyId=key)["Tags"] == [{"TagKey": "b", "TagValue": "<2>"}]
    pages = kms.get_paginator("list_keys").paginate(PaginationConfig={"PageSize": 1})
    assert [page["Keys"] for page in pages] == [[found] for found in kms.list_keys()["Keys"]]


def test_in_time_a_key_rotates_and_a_deleted_key_locks_for_good(make_region, monkeypatch):
    region = make_region()
    region.start()
    kms, rds, tables = client(region, "kms"), Rds(region), client(region, "dynamodb")
    kept, doomed = new_key(kms), new_key(kms, "alias/doomed")
    blobs = [kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"] for key in (kept, doomed)]
    make_table(tables, "doomed", SSESpecification=sse("alias/doomed"))
    rds.create("doomed", StorageEncrypted=True, KmsKeyId=doomed, DeletionProtection=True, BackupRetentionPeriod=0)
    kms.enable_key_rotation(KeyId=kept, RotationPeriodInDays=90)
    kms.schedule_key_deletion(KeyId=doomed)
    until(lambda: rds.status("doomed") == RECOVERABLE, 60, "it is stopped")
    assert "protected" in error_of(rds.ask_delete, identifier="doomed")[2]
    region.stop()
    ahead, signed_at = datetime.timedelta(days=91), botocore.auth.get_current_datetime
    region.wrapper = clock_ahead(region.folder, int(ahead.total_seconds()))
    monkeypatch.setattr(botocore.auth, "get_current_datetime", lambda: signed_at() + ahead)
    region.start()
    until(lambda: rds.status("doomed") == "inaccessible-encryption-credentials", 90, "the key is deleted")
    (rotation,) = until(lambda: kms.list_key_rotations(KeyId=kept)["Rotations"], 30, "the other one is rotated")
    assert rotation["RotationType"] == "AUTOMATIC" and kms.decrypt(CiphertextBlob=blobs[0])["Plaintext"] == b"x"
    assert code_of(kms.decrypt, CiphertextBlob=blobs[1]) == "NotFoundException"
    new_key(kms, "alias/doomed")
    assert "NotFoundException" in error_of(tables.scan, TableName="doomed")[2]
    rds.delete("doomed")


def test_where_kms_is_forwarded_foreign_keys_work_and_earlier_keys_stay_here(make_region):
    region = make_region(wrapper=["env", f"PATH={Path(sys.executable).parent}:{os.environ['PATH']}"])
    region.start()
    kms, tables = client(region, "kms"), client(region, "dynamodb")
    ours = new_key(kms, "alias/ours")
    region.stop()
    region.options = ["--with", "moto"]
    region.start()
    theirs = new_key(kms, "alias/theirs", KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")
    assert {ours, theirs} <= {found["KeyArn"] for found in kms.list_keys()["Keys"]}
    aliases = [found["AliasName"] for found in kms.list_aliases()["Aliases"]]
    assert {"alias/ours", "alias/theirs"} <= set(aliases) and len(aliases) == len(set(aliases))
    for name, key in (("ours", ours), ("theirs", new_key(kms))):
        assert kms.decrypt(CiphertextBlob=kms.encrypt(KeyId=key, Plaintext=b"x")["CiphertextBlob"])["KeyId"] == key
        make_table(tables, name, SSESpecification=sse(key))
        kms.disable_key(KeyId=key)
    assert [put(tables, "theirs", "one")] == tables.scan(TableName="theirs", ConsistentRead=True)["Items"]
    assert "KMS key disabled" in error_of(tables.scan, TableName="ours")[2]
    assert kms.describe_key(KeyId="alias/aws/dynamodb")["KeyMetadata"]["Arn"].endswith(":alias/aws/dynamodb")


STACK = """
resource "aws_kms_key" "shop" {
  description         = "shop"
  enable_key_rotation = true
  tags                = { team = "shop" }
}
resource "aws_kms_alias" "shop" {
  name          = "alias/shop"
  target_key_id = aws_kms_key.shop.key_id
}
resource "aws_secretsmanager_secret" "shop" {
  kms_key_id = aws_kms_alias.shop.name
}
data "aws_kms_alias" "rds" {
  name = "alias/aws/rds"
}
"""


def test_terraform_manages_a_key_over_tls(region, kms, tmp_path):
    terraform = terraform_in(tmp_path, region, 300)
    (tmp_path / "main.tf").write_text(region.run("env", "--terraform", "--tls").stdout + STACK)
    terraform("init")
    terraform("apply", "-auto-approve")
    key = kms.describe_key(KeyId="alias/shop")["KeyMetadata"]["Arn"]
    terraform("plan", "-detailed-exitcode")
    terraform("destroy", "-auto-approve")
    assert kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == "PendingDeletion"
