"""Backups of tables and restores to any moment: under load, over splits and kills, and with an archive that fails."""

from datetime import timedelta

import pytest
from harness import faults
from harness.aws import error_of
from harness.dynamodb import (
    definitions,
    dynamodb,
    eventually,
    index,
    items_of,
    make_table,
    moment,
    put,
    set_recovery,
    wait_active,
    wait_gone,
)
from harness.files import files_below
from harness.payments import Payments, receipts_of
from harness.poll import until
from harness.streams import stream_of

pytestmark = pytest.mark.rotates("waits for backups and restores")

WITHIN_S = 90


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(dynamodb_split_bytes=1 << 18, dynamodb_backup_every_ms=3_000)
    region.start()
    return region


@pytest.fixture(scope="module")
def api(region):
    return dynamodb(region)


def back_up(api, table):
    return api.create_backup(TableName=table, BackupName="nightly")["BackupDetails"]["BackupArn"]


def wait_available(api, arn):
    def status():
        return api.describe_backup(BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"]

    eventually(status, "AVAILABLE", "the backup", WITHIN_S)


def restore(api, arn, name, **more):
    wait_available(api, arn)
    return api.restore_table_from_backup(TargetTableName=name, BackupArn=arn, **more)["TableDescription"]


def restored(api, name):
    api.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 0.2, "MaxAttempts": 5 * WITHIN_S})
    return items_of(api, name)


def folder_of(region, table):
    return region.data / "archive/dynamodb" / table["TableId"]


def wait_trouble(region, name):
    def told():
        return next((row["failure"] for row in region.json("backups") if row["id"] == name), None)

    return until(told, WITHIN_S, "`quorate backups` tells of it", pause=0.3)


@pytest.mark.always("README: backups of tables")
def test_a_backup_has_the_moment_of_its_request_and_outlives_its_table(region, api):
    table = make_table(api, "shop", Tags=[{"Key": "team", "Value": "a"}], **stream_of("KEYS_ONLY"))
    # It is older than the index, whose key it does not fit.
    api.put_item(TableName="shop", Item={"pk": {"S": "odd"}, "kind": {"N": "1"}})
    added = [{"Create": index("by-kind", "kind")}]
    api.update_table(TableName="shop", AttributeDefinitions=definitions(kind="S"), GlobalSecondaryIndexUpdates=added)
    put(api, "shop", "a", kind="tea")
    wait_active(api, "shop")
    before, arn = items_of(api, "shop"), back_up(api, "shop")
    put(api, "shop", "a", kind="later")
    api.delete_table(TableName="shop")
    wait_gone(api, "shop")
    assert restore(api, arn, "shop")["RestoreSummary"]["SourceBackupArn"] == arn
    assert restored(api, "shop") == before
    assert not {"RestoreSummary", "LatestStreamArn"} & wait_active(api, "shop").keys()
    assert not api.list_tags_of_resource(ResourceArn=table["TableArn"])["Tags"]
    eventually(lambda: api.scan(TableName="shop", IndexName="by-kind")["Items"], [before["a"]], "the index")
    units = {"ReadCapacityUnits": 7, "WriteCapacityUnits": 1}
    billing = {"BillingModeOverride": "PROVISIONED", "ProvisionedThroughputOverride": units}
    bare = restore(api, arn, "bare", GlobalSecondaryIndexOverride=[], **billing)
    assert "GlobalSecondaryIndexes" not in bare and units.items() <= bare["ProvisionedThroughput"].items()
    assert restored(api, "bare") == before
    assert [found["BackupArn"] for found in api.list_backups(TableName="shop")["BackupSummaries"]] == [arn]
    api.delete_backup(BackupArn=arn)
    assert error_of(api.describe_backup, BackupArn=arn)[0] == "BackupNotFoundException"
    until(lambda: not files_below(folder_of(region, table)), 30, "its objects are removed")


def test_any_moment_comes_back_with_whole_transactions_over_splits_and_kills(whole, api):
    table = make_table(api, "bank")
    cuts = []
    with Payments(whole, "bank") as payments:

        def cut(make):
            payments.wait_for_more(20)
            cuts.append((set(payments.acknowledged), make(), set(payments.begun)))

        payments.wait_for_more(100)
        set_recovery(api, "bank")
        for zone in ("us-east-1a", "us-east-1b", "us-east-1c"):
            cut(moment)
            cut(lambda: back_up(api, "bank"))
            faults.kill_zone(whole, zone)
            payments.wait_for_more(20)
            whole.zone("start", zone)
        cut(moment)
    for number, (_, at, _) in enumerate(cuts):
        name = f"bank-{number}"
        if isinstance(at, str):
            restore(api, at, name)
        else:
            api.restore_table_to_point_in_time(SourceTableName="bank", TargetTableName=name, RestoreDateTime=at)
    faults.kill_all_nodes_and_start_them(whole)
    for number, (acknowledged, _, begun) in enumerate(cuts):
        assert acknowledged <= receipts_of(restored(api, f"bank-{number}")) <= begun, number
    continuous = min(folder_of(whole, table).iterdir())
    until(lambda: len(list((continuous / "base").iterdir())) > 1, 30, "a later base is made")
    api.restore_table_to_point_in_time(SourceTableName="bank", TargetTableName="latest", UseLatestRestorableTime=True)
    assert restored(api, "latest") == items_of(api, "bank")


def test_a_deleted_table_leaves_a_backup(api):
    make_table(api, "gone")
    assert set_recovery(api, "gone", RecoveryPeriodInDays=7)["RecoveryPeriodInDays"] == 7
    last = put(api, "gone", "last")
    api.delete_table(TableName="gone")
    wait_gone(api, "gone")
    assert not api.list_backups(TableName="gone")["BackupSummaries"]
    (left,) = api.list_backups(TableName="gone", BackupType="SYSTEM")["BackupSummaries"]
    assert left["BackupName"] == "gone$DeletedTableBackup"
    assert api.describe_backup(BackupArn=left["BackupArn"])["BackupDescription"]["SourceTableDetails"]["ItemCount"] == 1
    assert left["BackupExpiryDateTime"].timestamp() - left["BackupCreationDateTime"].timestamp() == 35 * 86_400
    assert error_of(api.delete_backup, BackupArn=left["BackupArn"])[0] == "ValidationException"
    restore(api, left["BackupArn"], "gone")
    assert restored(api, "gone") == {"last": last}


def test_an_archive_that_is_away_or_damaged_is_told_and_costs_nothing(region, api):
    folder = folder_of(region, make_table(api, "patient"))
    folder.parent.mkdir(exist_ok=True)
    folder.write_text("in the way")
    before = {key: put(api, "patient", key, note="before") for key in "ab"}
    arn = back_up(api, "patient")
    wait_trouble(region, "patient")
    # So the base is copied after these, and the log has to take them back.
    for key, note in ("a1", "a2", "c1"):
        put(api, "patient", key, note=note)
    api.delete_item(TableName="patient", Key={"pk": {"S": "b"}})
    folder.unlink()
    restore(api, arn, "healed")
    assert restored(api, "healed") == before
    (base,) = folder.glob("*/base/*/*.data/*")
    base.write_bytes(base.read_bytes()[::-1])
    restore(api, arn, "damaged")
    assert "is damaged" in wait_trouble(region, "damaged")
    assert error_of(api.scan, TableName="damaged")[0] == "ResourceNotFoundException"
    assert error_of(api.delete_backup, BackupArn=arn)[0] == "BackupInUseException"
    assert error_of(restore, api=api, arn=arn, name="damaged")[0] == "TableInUseException"
    api.delete_table(TableName="damaged")
    wait_gone(api, "damaged")


def test_what_cannot_be_restored_is_refused(api):
    make_table(api, "strict")

    def refused(**asked):
        names = {"SourceTableName": "strict", "TargetTableName": "never"}
        return error_of(api.restore_table_to_point_in_time, **{**names, **asked})[0]

    earliest = set_recovery(api, "strict")["EarliestRestorableDateTime"]
    for minutes in (-1, 10):
        assert refused(RestoreDateTime=earliest + timedelta(minutes=minutes)) == "InvalidRestoreTimeException"
    assert refused() == "ValidationException"
    assert refused(RestoreDateTime=earliest, GlobalSecondaryIndexOverride=[index("new", "pk")]) == "ValidationException"
    assert refused(RestoreDateTime=earliest, TargetTableName="strict") == "TableAlreadyExistsException"
    assert refused(RestoreDateTime=earliest, SourceTableName="absent") == "TableNotFoundException"
    assert set_recovery(api, "strict", on=False) == {"PointInTimeRecoveryStatus": "DISABLED"}
    assert refused(RestoreDateTime=earliest) == "PointInTimeRecoveryUnavailableException"
    assert error_of(api.describe_backup, BackupArn="x" * 40)[2] == "Invalid Backup ARN"
    assert "never" not in api.list_tables()["TableNames"]
