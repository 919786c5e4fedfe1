"""No backup is promised without an archive that works."""

import subprocess

import pytest

from harness.aurora import Clusters
from harness.aws import Rds, error_of
from harness.bucket import ROLE_TOKEN, Bucket
from harness.dynamodb import dynamodb, eventually, make_table, put, wait_gone
from harness.poll import until

pytestmark = pytest.mark.rotates("waits for backups and restores")

WITHIN_S = 60


@pytest.fixture
def bucket():
    with Bucket() as bucket:
        yield bucket


def write_key(file, key):
    file.write_text(f"[default]\naws_access_key_id = {key}\naws_secret_access_key = example\n")


@pytest.fixture
def region(make_region, bucket, tmp_path):
    """A region with that bucket, not started yet."""
    write_key(tmp_path / "key", "first")
    region = make_region(**bucket.settings(), **{"archive.s3.credentials_file": str(tmp_path / "key")})
    yield region
    region.close()


def back_up(api, table):
    return api.create_backup(TableName=table, BackupName="nightly")["BackupDetails"]["BackupArn"]


def status_of(api, arn):
    return api.describe_backup(BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"]


def wait_available(api, arn):
    eventually(lambda: status_of(api, arn), "AVAILABLE", "the backup", WITHIN_S)


def wait_failure(region, name, part):
    def told():
        return [row for row in region.json("backups") if row["id"] == name and part in (row["failure"] or "")]

    return until(told, WITHIN_S, f"`quorate backups` says '{part}' of {name}", pause=0.3)


def test_owners_of_backups_are_told_that_there_is_no_archive(make_region):
    region = make_region(**{"archive.folder": "/proc/no-such-folder"})
    region.start()
    rds, clusters = Rds(region), Clusters(region)
    rds.create("later", BackupRetentionPeriod=0)
    rds.ask_create("kept", BackupRetentionPeriod=7)
    clusters.create("cluster", members=0)
    assert "/proc/no-such-folder" in rds.wait_event("kept", "cannot take automated backups")
    until(lambda: [event for event in clusters.events("cluster") if "archive" in event], 30, "the cluster's event")
    assert not [event for event in rds.events("later") if "archive" in event]
    rds.api.modify_db_instance(DBInstanceIdentifier="later", BackupRetentionPeriod=1, ApplyImmediately=True)
    rds.wait_event("later", "cannot take automated backups")
    assert sum("cannot take automated backups" in event for event in rds.events("kept")) == 1
    region.stop()


def test_a_bucket_with_object_lock_takes_backups(region, bucket):
    bucket.has_object_lock = True
    region.config.write_text(f"{region.config.read_text()}\narchive.s3.object_lock = true\n")
    region.start()
    api = dynamodb(region)
    make_table(api, "locked")
    wait_available(api, back_up(api, "locked"))


def test_a_new_installation_refuses_a_bucket_without_ranges(region, bucket):
    bucket.has_ranges = False
    refused = subprocess.run(region.up_command(), capture_output=True, text=True, timeout=30, check=False)
    assert refused.returncode != 0
    assert "the bucket backups" in refused.stderr and "request for a range" in refused.stderr
    assert bucket.objects == {}


def test_no_backup_becomes_available_in_a_bucket_without_ranges(region, bucket):
    region.start()
    region.stop()
    bucket.has_ranges = False
    region.start()
    rds, api = Rds(region), dynamodb(region)
    rds.ask_create("kept")
    assert "request for a range" in rds.wait_event("kept", "cannot take automated backups")
    make_table(api, "shop")
    put(api, "shop", "a")
    arn = back_up(api, "shop")
    wait_failure(region, "shop", "request for a range")
    assert status_of(api, arn) == "CREATING" and "LatestRestorableTime" not in rds.describe("kept")
    bucket.has_ranges = True
    rds.wait_event("kept", "can use the archive for automated backups again")
    wait_available(api, arn)


def test_a_restore_that_cannot_go_on_ends_and_says_why(region, bucket):
    region.start()
    api = dynamodb(region)
    make_table(api, "shop")
    put(api, "shop", "a")
    arn = back_up(api, "shop")
    wait_available(api, arn)
    bucket.has_ranges = False
    api.restore_table_from_backup(TargetTableName="again", BackupArn=arn)
    wait_failure(region, "again", "the restore has failed: ")
    wait_gone(api, "again")
    code, _, message = error_of(api.describe_table, TableName="again")
    assert code == "ResourceNotFoundException" and "Its restore failed: reading the object" in message
    bucket.has_ranges = True
    api.restore_table_from_backup(TargetTableName="again", BackupArn=arn)
    api.get_waiter("table_exists").wait(TableName="again", WaiterConfig={"Delay": 1, "MaxAttempts": WITHIN_S})
    assert api.scan(TableName="again")["Count"] == 1
    assert "again" not in [row["id"] for row in region.json("backups")]


def check_that_backups_go_on(region, bucket, renew):
    """`renew` hands out the key that it is given, and the bucket then refuses the old one."""
    region.start()
    api = dynamodb(region)
    make_table(api, "shop")
    put(api, "shop", "a")
    wait_available(api, back_up(api, "shop"))
    renew("second")
    bucket.keys = {"second"}
    wait_available(api, back_up(api, "shop"))
    region.stop()


def test_a_replaced_file_of_credentials_is_taken_without_a_restart(region, bucket, tmp_path):
    check_that_backups_go_on(region, bucket, lambda key: write_key(tmp_path / "key", key))


def test_the_credentials_of_a_role_are_renewed(make_region, bucket, tmp_path):
    (tmp_path / "token").write_text(ROLE_TOKEN)
    # Providers that come first are switched off, and the one that comes last leads to the same server on loopback.
    variables = {
        "AWS_WEB_IDENTITY_TOKEN_FILE": "",
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{bucket.url}/role",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": tmp_path / "token",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": bucket.url,
    }
    wrapper = ["env", *(f"{name}={value}" for name, value in variables.items())]
    region = make_region(wrapper=wrapper, **bucket.settings(), **{"archive.s3.use_role": True})
    check_that_backups_go_on(region, bucket, lambda key: setattr(bucket, "role_key", key))
