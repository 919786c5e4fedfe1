"""What earlier versions stored of DB instances opens whole: backups, option groups, Multi-AZ DB clusters.

Each archive `stored/instances-*` is the data folder of a region that was stopped in order: a MariaDB instance with an option group, a
snapshot and archived log, and a Multi-AZ DB cluster of PostgreSQL. `test_stored_data.py` opens the rest.
"""

from pathlib import Path

import pytest
from harness.aurora import endpoint_of
from harness.aws import Rds
from harness.database import Database
from harness.mysql import MysqlDatabase

pytestmark = [
    pytest.mark.always("stored data opens", only="instances-1-today"),
    pytest.mark.rotates("opens the same data a year later"),
]

STORED = sorted((Path(__file__).parent / "stored").glob("instances-*.tar.zst"))
OPEN_S = 90


@pytest.fixture(scope="module", params=STORED, ids=lambda archive: archive.name.partition(".")[0])
def opened(request, open_stored):
    region = open_stored(request.param)
    region.start()
    return region


def test_backups_of_instances_are_there_and_restore(opened):
    rds = Rds(opened)
    rds.wait_available("blog")
    assert rds.describe("blog")["OptionGroupMemberships"][0]["OptionGroupName"] == "audited"
    rds.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="old", DBSnapshotIdentifier="blog-1")
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceIdentifier="blog", TargetDBInstanceIdentifier="new", UseLatestRestorableTime=True
    )
    for name, rows in (("blog", 4), ("old", 3), ("new", 4)):
        database = MysqlDatabase(opened, rds.wait_available(name))
        database.wait("select count(*) from kept", rows, OPEN_S)


def test_the_multi_az_cluster_has_its_rows_and_its_readers(opened):
    (trio,) = Rds(opened).api.describe_db_clusters(DBClusterIdentifier="trio")["DBClusters"]
    assert len(trio["DBClusterMembers"]) == 3
    for reader in (False, True):
        database = Database(opened, {"DBInstanceIdentifier": "trio", "Endpoint": endpoint_of(trio, reader)})
        database.wait("select count(*) from kept", 3, OPEN_S)
