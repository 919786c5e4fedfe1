"""Data that the last release stores opens whole. Encrypted volumes do not compress, so they cannot be fixtures."""

import os

import pytest

from harness import global_clusters as world
from harness.access import User, allow, denied
from harness.aurora import Clusters
from harness.aws import client
from harness.disasters import wait_archived, with_own_archive
from harness.dynamodb import dynamodb, make_table
from harness.files import files_below
from harness.global_tables import EU, US
from harness.kms import new_key, sse
from harness.mysql import MysqlClusters
from harness.region import BINARY, previous_release

pytestmark = [
    pytest.mark.rotates("needs the last release built"),
    pytest.mark.needs("previous"),
]

ROWS = "select count(*) from kept"


@pytest.fixture
def older(make_region):
    region = with_own_archive(make_region(aurora_backup_every_ms=500))
    region.binary = previous_release()
    region.start()
    yield region
    region.stop()


def upgrade(region):
    region.stop()
    region.binary = BINARY
    region.start()


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse")
@pytest.mark.timeout(480)
@pytest.mark.parametrize("kind", [Clusters, MysqlClusters], ids=lambda kind: kind.NAME)
def test_an_encrypted_cluster_opens_and_its_backups_restore(older, kind):
    clusters = kind(older)
    clusters.create("vault", StorageEncrypted=True)
    database = clusters.database("vault")
    database.ask("create table kept (id int primary key)")
    database.ask("insert into kept values (1), (2)")
    clusters.api.create_db_cluster_snapshot(DBClusterIdentifier="vault", DBClusterSnapshotIdentifier="two")
    clusters.api.get_waiter("db_cluster_snapshot_available").wait(WaiterConfig={"Delay": 1})
    database.ask("insert into kept values (3)")
    wait_archived(older, "vault")
    archived = clusters.describe("vault")["LatestRestorableTime"]

    upgrade(older)

    clusters.wait_running("vault")
    assert clusters.database("vault").one(ROWS) == 3
    clusters.api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="old", SnapshotIdentifier="two", Engine=kind.ENGINE
    )
    assert clusters.begin("old").one(ROWS) == 2
    clusters.api.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="new", SourceDBClusterIdentifier="vault", RestoreToTime=archived
    )
    assert clusters.begin("new").one(ROWS) == 3

    clusters.database("vault").ask("insert into kept values (4)")
    clusters.api.create_db_cluster_snapshot(DBClusterIdentifier="vault", DBClusterSnapshotIdentifier="four")
    clusters.api.get_waiter("db_cluster_snapshot_available").wait(WaiterConfig={"Delay": 1})
    newest = max(files_below(older.folder, "/manifest.json.meta"), key=lambda file: file.stat().st_mtime)
    assert list(newest.parent.glob("earlier-*")), "it has files of both releases"
    clusters.api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="mixed", SnapshotIdentifier="four", Engine=kind.ENGINE
    )
    assert clusters.begin("mixed").one(ROWS) == 4


def test_keys_secrets_users_and_sessions_go_on_working(older):
    kms = client(older, "kms")
    secrets = client(older, "secretsmanager")
    key = new_key(kms)
    ciphertext = kms.encrypt(KeyId=key, Plaintext=b"kept")["CiphertextBlob"]
    secrets.create_secret(Name="notes", SecretString="kept", KmsKeyId=key)
    item = {"pk": {"S": "a"}}
    make_table(dynamodb(older), "orders", SSESpecification=sse(key))
    dynamodb(older).put_item(TableName="orders", Item=item)
    user = User(older, allow("dynamodb:GetItem kms:Decrypt"))
    readers = [user.api("dynamodb"), user.temporary()("dynamodb")]

    upgrade(older)

    assert kms.decrypt(CiphertextBlob=ciphertext)["Plaintext"] == b"kept"
    assert secrets.get_secret_value(SecretId="notes")["SecretString"] == "kept"
    for reader in readers:
        assert reader.get_item(TableName="orders", Key=item, ConsistentRead=True)["Item"] == item
        denied(reader.put_item, TableName="orders", Item=item)


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse")
@pytest.mark.timeout(600)
def test_a_global_cluster_follows_and_switches_over(make_region):
    older = make_region(names=(US, EU))
    older.binary = previous_release()
    older.start()
    us, eu = Clusters(older, US), Clusters(older, EU)
    world.create(us, eu)
    us.database("shop").ask("create table kept as select 1 id")

    upgrade(older)

    us.wait_running("shop")
    world.wait_connected(us, eu)
    us.database("shop").ask("insert into kept values (2)")
    world.ask_switchover(us, eu)
    world.wait_primary(eu, seen_by=us)
    eu.database("shop").serves(world.WITHIN_S)
    eu.database("shop").ask("insert into kept values (3)")
    us.database("shop").wait(ROWS, 3, world.WITHIN_S)
