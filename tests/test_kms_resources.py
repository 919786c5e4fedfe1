"""A key that is not enabled makes its resources inaccessible, and enabling it brings them back."""

import psycopg
import pytest

from harness.aurora import Clusters
from harness.aws import MASTER, PASSWORD, Rds, client, error_of
from harness.caches import Caches, connect, primary_of
from harness.database import Database
from harness.dynamodb import make_table, put, set_recovery, wait_active
from harness.kms import RECOVERABLE, code_of, new_key, sse
from harness.poll import until

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

NO_KEY = "KMSKeyNotAccessibleFault"
SOON = {"Delay": 0.3, "MaxAttempts": 300}


@pytest.fixture(scope="module")
def kms(region):
    return client(region, "kms")


def backup_of(api, table):
    arn = api.create_backup(TableName=table, BackupName="first")["BackupDetails"]["BackupArn"]

    def status():
        return api.describe_backup(BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"]

    until(lambda: status() == "AVAILABLE", 60, "the backup is whole")
    return arn


def snapshot_of(rds, name):
    taken = rds.api.create_db_snapshot(DBInstanceIdentifier=name, DBSnapshotIdentifier=name)["DBSnapshot"]
    rds.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier=name, WaiterConfig=SOON)
    return taken["DBSnapshotArn"]


@pytest.mark.always("docs/design/security.md names it")
def test_a_table_its_stream_and_its_backups_follow_their_key(region, kms):
    api, streams, key = client(region, "dynamodb"), client(region, "dynamodbstreams"), new_key(kms, "alias/table")
    stream = {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}
    table = make_table(api, "orders", SSESpecification=sse("alias/table"), StreamSpecification=stream)
    assert table["SSEDescription"]["KMSMasterKeyArn"] == key
    item, name, stream = put(api, "orders", "one"), {"TableName": "orders"}, {"StreamArn": table["LatestStreamArn"]}
    backup = backup_of(api, "orders")
    set_recovery(api, "orders")
    shard = streams.describe_stream(**stream)["StreamDescription"]["Shards"][0]["ShardId"]
    iterator = streams.get_shard_iterator(**stream, ShardId=shard, ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
    kms.disable_key(KeyId=key)
    kms.update_alias(AliasName="alias/table", TargetKeyId=new_key(kms))
    copy = {"TargetTableName": "copy", "SSESpecificationOverride": sse("alias/table")}
    for call, asked in [
        (api.get_item, {**name, "Key": item}),
        (api.put_item, {**name, "Item": item}),
        (api.scan, name),
        (api.batch_get_item, {"RequestItems": {"orders": {"Keys": [item]}}}),
        (api.transact_write_items, {"TransactItems": [{"Delete": {**name, "Key": item}}]}),
        (api.execute_statement, {"Statement": "select * from orders"}),
        (streams.get_records, {"ShardIterator": iterator}),
        (api.create_backup, {**name, "BackupName": "second"}),
        (api.update_table, {**name, "SSESpecification": {"Enabled": False}}),
        (api.update_time_to_live, {**name, "TimeToLiveSpecification": {"Enabled": True, "AttributeName": "t"}}),
        (api.restore_table_from_backup, {**copy, "BackupArn": backup}),
        (api.restore_table_to_point_in_time, {**copy, "SourceTableName": "orders", "UseLatestRestorableTime": True}),
        (api.export_table_to_point_in_time, {"TableArn": table["TableArn"], "S3Bucket": "files"}),
        (make_table, {"api": api, "name": "other", "SSESpecification": sse(key)}),
    ]:
        code, _, message = error_of(call, **asked)
        assert code == "ValidationException" and message.startswith("KMS key disabled error"), call
    locked = api.describe_table(**name)["Table"]
    assert locked["TableStatus"] == "INACCESSIBLE_ENCRYPTION_CREDENTIALS"
    assert locked["SSEDescription"]["InaccessibleEncryptionDateTime"] > table["CreationDateTime"]
    kms.enable_key(KeyId=key)
    api.update_table(**name, SSESpecification=sse("alias/table"))
    kms.disable_key(KeyId=key)
    wait_active(api, "orders")
    assert api.get_item(**name, Key=item, ConsistentRead=True)["Item"] == item


def test_a_key_that_nobody_knows_is_accepted_as_in_earlier_releases(region):
    api = client(region, "dynamodb")
    for number, key in enumerate(["1234", "alias/none", "arn:aws:kms:eu-west-1:111122223333:key/theirs"]):
        table = make_table(api, f"foreign{number}", SSESpecification=sse(key))
        assert table["SSEDescription"]["KMSMasterKeyArn"].endswith(key)
        assert api.scan(TableName=table["TableName"])["Count"] == 0


@pytest.mark.always("README: secrets")
def test_secrets_follow_their_key(region, rds, kms):
    api, key = client(region, "secretsmanager"), new_key(kms, "alias/secret")
    api.create_secret(Name="token", SecretString="first", KmsKeyId="alias/secret")
    managed = {"MasterUserPassword": "", "ManageMasterUserPassword": True, "MasterUserSecretKmsKeyId": "alias/secret"}
    master = rds.ask_create("managed", **managed)["MasterUserSecret"]["SecretArn"]
    kms.delete_alias(AliasName="alias/secret")
    kms.disable_key(KeyId=key)
    assert {code_of(api.get_secret_value, SecretId=name) for name in ("token", master)} == {"DecryptionFailure"}
    assert code_of(api.update_secret, SecretId="token", KmsKeyId="") == "DecryptionFailure"
    assert code_of(api.put_secret_value, SecretId="token", SecretString="second") == "EncryptionFailure"
    assert code_of(api.rotate_secret, SecretId=master) == "EncryptionFailure"
    assert api.describe_secret(SecretId="token")["KmsKeyId"] == "alias/secret"
    kms.enable_key(KeyId=key)
    assert api.get_secret_value(SecretId="token")["SecretString"] == "first"
    rds.ask_delete("managed")


def test_an_instance_and_its_replica_stop_without_their_key_and_a_copy_takes_another(region, rds, kms):
    key, other = new_key(kms, "alias/shop"), new_key(kms)
    database = Database(region, rds.create("shop", StorageEncrypted=True, KmsKeyId="alias/shop"))
    database.ask("create table t as select 1 n")
    replica = Database(region, rds.replica("reader", "shop"))
    source = {"SourceDBSnapshotIdentifier": snapshot_of(rds, "shop"), "KmsKeyId": other}
    assert rds.api.copy_db_snapshot(**source, TargetDBSnapshotIdentifier="copy")["DBSnapshot"]["KmsKeyId"] == other
    rds.wait("shop", lambda found: "LatestRestorableTime" in found, "it can be restored to a moment")
    sessions = [database.connect(), replica.connect()]
    kms.disable_key(KeyId=key)
    until(lambda: rds.status("shop") == rds.status("reader") == RECOVERABLE, 60, "both are stopped")
    for session in sessions:
        with pytest.raises(psycopg.OperationalError):
            session.execute("select n from t")
    assert region.members("shop")[0]["status"] == RECOVERABLE
    restore = rds.api.restore_db_instance_from_db_snapshot
    latest = {"SourceDBInstanceIdentifier": "shop", "UseLatestRestorableTime": True}
    for call, asked in [
        (rds.api.start_db_instance, {"DBInstanceIdentifier": "shop"}),
        (rds.api.delete_db_instance, {"DBInstanceIdentifier": "shop", "FinalDBSnapshotIdentifier": "last"}),
        (rds.api.copy_db_snapshot, {**source, "TargetDBSnapshotIdentifier": "late"}),
        (restore, {"DBInstanceIdentifier": "back", "DBSnapshotIdentifier": "shop"}),
        (rds.api.restore_db_instance_to_point_in_time, {**latest, "TargetDBInstanceIdentifier": "back"}),
        (rds.ask_create, {"identifier": "another", "StorageEncrypted": True, "KmsKeyId": key}),
    ]:
        assert code_of(call, **asked) == NO_KEY, call
    assert restore(DBInstanceIdentifier="back", DBSnapshotIdentifier="copy")["DBInstance"]["KmsKeyId"] == other
    assert Database(region, rds.wait_available("back")).one("select n from t") == 1
    kms.enable_key(KeyId=key)
    until(lambda: rds.status("shop") == rds.status("reader") == "available", 90, "both are back")
    database.ask("insert into t values (2)")
    replica.wait("select sum(n) from t", 3)
    lost, back = (event for event in rds.events("shop") if "KMS encryption key" in event)
    assert "unable to access" in lost and "can now successfully access" in back
    for name in ("back", "reader", "shop"):
        rds.ask_delete(name)


def test_an_aurora_cluster_stops_without_its_key_and_can_still_be_deleted(region, kms):
    clusters, key, other = Clusters(region), new_key(kms), new_key(kms)
    api, name = clusters.api, {"DBClusterIdentifier": "aurora"}
    clusters.create("aurora", StorageEncrypted=True, KmsKeyId=key)
    session = clusters.database("aurora").connect()
    session.execute("create table t as select 1 n")
    api.create_db_cluster_snapshot(**name, DBClusterSnapshotIdentifier="first")
    api.get_waiter("db_cluster_snapshot_available").wait(DBClusterSnapshotIdentifier="first", WaiterConfig=SOON)
    source = {"SourceDBClusterSnapshotIdentifier": "first", "KmsKeyId": other}
    copy = api.copy_db_cluster_snapshot(**source, TargetDBClusterSnapshotIdentifier="second")
    assert copy["DBClusterSnapshot"]["KmsKeyId"] == other
    kms.disable_key(KeyId=key)
    clusters.wait_instance("aurora-1", RECOVERABLE)
    assert clusters.describe("aurora")["Status"] == RECOVERABLE
    with pytest.raises(psycopg.OperationalError):
        session.execute("select n from t")
    new = {"DBClusterIdentifier": "new", "KmsKeyId": other}
    latest = {"SourceDBClusterIdentifier": "aurora", "UseLatestRestorableTime": True}
    for call, asked in [
        (api.start_db_cluster, name),
        (api.copy_db_cluster_snapshot, {**source, "TargetDBClusterSnapshotIdentifier": "late"}),
        (api.restore_db_cluster_from_snapshot, {**new, "SnapshotIdentifier": "first", "Engine": clusters.ENGINE}),
        (api.restore_db_cluster_to_point_in_time, new | latest),
    ]:
        assert code_of(call, **asked) == NO_KEY, call
    kms.enable_key(KeyId=key)
    clusters.wait_instance("aurora-1")
    assert clusters.database("aurora").one("select n from t") == 1
    kms.schedule_key_deletion(KeyId=key)
    clusters.wait_instance("aurora-1", RECOVERABLE)
    clusters.delete("aurora")


def test_a_cache_without_its_key_serves_but_is_neither_changed_nor_copied(region, kms):
    caches, key, other = Caches(region), new_key(kms), new_key(kms, "alias/cache")
    api, name = caches.api, {"ReplicationGroupId": "cache"}
    server = connect(primary_of(caches.create_group("cache", 0, AtRestEncryptionEnabled=True, KmsKeyId=key)))
    api.create_snapshot(**name, SnapshotName="first")
    until(lambda: api.describe_snapshots()["Snapshots"][0]["SnapshotStatus"] == "available", 60, "it is taken")
    caches.wait_group("cache")
    copy = {"SourceSnapshotName": "first", "TargetSnapshotName": "second", "KmsKeyId": "alias/cache"}
    kms.disable_key(KeyId=key)
    for call, asked in [
        (api.modify_replication_group, {**name, "ReplicationGroupDescription": "other"}),
        (api.create_snapshot, {**name, "SnapshotName": "late", "KmsKeyId": other}),
        (api.copy_snapshot, copy),
        (caches.create_group, {"identifier": "back", "SnapshotName": "first"}),
        (api.create_serverless_cache, {"ServerlessCacheName": "new", "Engine": "redis", "KmsKeyId": key}),
    ]:
        assert code_of(call, **asked) == "InvalidKMSKeyFault", call
    until(lambda: any(f"{key} is disabled" in event for event in caches.events("cache")), 30, "an event says so")
    assert server.set("still", "served")
    kms.enable_key(KeyId=key)
    assert api.copy_snapshot(**copy)["Snapshot"]["KmsKeyId"] == other
    kms.disable_key(KeyId=key)
    caches.delete_group("cache")


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_multi_az_instances_come_back_in_sync_and_a_stopped_one_stays_stopped(region, rds, kms, engine):
    key = new_key(kms)
    rds.create(engine, Engine=engine, MultiAZ=True, StorageEncrypted=True, KmsKeyId=key)
    for back in ("available", "stopped"):
        if back == "stopped":
            rds.api.stop_db_instance(DBInstanceIdentifier=engine)
        kms.disable_key(KeyId=key)
        until(lambda: rds.status(engine) == RECOVERABLE, 60, "it is stopped")
        kms.enable_key(KeyId=key)
        until(lambda back=back: rds.status(engine) == back, 90, back)
        region.run("wait")
    rds.delete(engine)


def test_multi_az_clusters_follow_their_key(region, kms):
    clusters, key = Clusters(region), new_key(kms)
    clusters.api.create_db_cluster(
        DBClusterIdentifier="three",
        Engine="postgres",
        DBClusterInstanceClass="db.m6gd.large",
        AllocatedStorage=100,
        StorageType="io1",
        Iops=1000,
        MasterUsername=MASTER,
        MasterUserPassword=PASSWORD,
        StorageEncrypted=True,
        KmsKeyId=key,
    )
    kms.disable_key(KeyId=key)
    clusters.wait("three", lambda found: found["Status"] == RECOVERABLE, "made, and then stopped")
    kms.enable_key(KeyId=key)
    clusters.wait("three", lambda found: found["Status"] == "available", "back")
    clusters.api.delete_db_cluster(DBClusterIdentifier="three", SkipFinalSnapshot=True)


def test_another_region_cannot_copy_what_a_key_locks(make_region):
    region = make_region(["us-east-1", "eu-west-1"])
    region.start()
    kms, rds, tables = client(region, "kms"), Rds(region), client(region, "dynamodb")
    far_rds, far_tables, far_kms = (client(region, name, "eu-west-1") for name in ("rds", "dynamodb", "kms"))
    key, far_key = new_key(kms), new_key(far_kms)
    rds.create("plain")
    asked = {"SourceDBSnapshotIdentifier": snapshot_of(rds, "plain"), "TargetDBSnapshotIdentifier": "keyed"}
    keyed = rds.api.copy_db_snapshot(**asked, KmsKeyId=key)["DBSnapshot"]
    assert keyed["Encrypted"]
    asked |= {"SourceDBSnapshotIdentifier": keyed["DBSnapshotArn"], "KmsKeyId": far_key}
    make_table(tables, "orders", SSESpecification=sse(key))
    restore = {"BackupArn": backup_of(tables, "orders"), "SSESpecificationOverride": sse(far_key)}
    kms.disable_key(KeyId=key)
    assert code_of(far_rds.copy_db_snapshot, **asked) == NO_KEY
    assert f"{key} is disabled" in error_of(far_tables.restore_table_from_backup, **restore, TargetTableName="far")[2]
    kms.enable_key(KeyId=key)
    assert far_rds.copy_db_snapshot(**asked)["DBSnapshot"]["KmsKeyId"] == far_key
