"""Multi-AZ DB clusters: a writer and two readers of PostgreSQL or MySQL, each in a zone of its own."""

import pytest
from harness import faults
from harness.aurora import Clusters, endpoint_of
from harness.aws import error_of
from harness.database import Database
from harness.ledger import Ledger
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = [
    pytest.mark.rotates("plays further failovers"),
    pytest.mark.takes_turns("engine"),
]

DATABASES = {"postgres": Database, "mysql": MysqlDatabase}
SHAPE = {"DBClusterInstanceClass": "db.m5d.large", "AllocatedStorage": 100, "StorageType": "io1", "Iops": 1000}
MEMBERS = 3
WITHIN_S = 120


class MultiAz(Clusters):
    """Multi-AZ DB clusters of one engine."""

    def __init__(self, region, engine):
        super().__init__(region)
        self.ENGINE = engine

    def database(self, cluster, reader=False):
        endpoint = endpoint_of(self.describe(cluster), reader)
        return DATABASES[self.ENGINE](self.region, {"DBInstanceIdentifier": cluster, "Endpoint": endpoint})

    def wait_whole(self, cluster):
        """Until it has a writer and two readers, one of which has every commit."""

        def whole():
            rows = [row for row in self.region.status()["clusters"] if row["id"] == cluster]
            return rows and len(rows[0]["readers"]) == MEMBERS - 1

        until(whole, WITHIN_S, f"{cluster} has two readers")
        self.wait_running(cluster)

    def gone(self, cluster, **more):
        self.api.delete_db_cluster(DBClusterIdentifier=cluster, **(more or {"SkipFinalSnapshot": True}))
        until(lambda: cluster not in self.identifiers(), WITHIN_S, f"{cluster} is gone")

    def identifiers(self):
        return [found["DBClusterIdentifier"] for found in self.api.describe_db_clusters()["DBClusters"]]


@pytest.fixture(scope="module", params=DATABASES)
def engine(request):
    return request.param


@pytest.fixture(scope="module")
def clusters(region, engine):
    return MultiAz(region, engine)


@pytest.fixture(scope="module")
def books(clusters, engine):
    """A cluster that all tests of an engine share."""
    name = f"books-{engine}"
    clusters.create(name, members=0, **SHAPE)
    clusters.wait_whole(name)
    clusters.database(name).ask("create table seen (n int primary key)")
    return name


@pytest.mark.always("README: Multi-AZ clusters", only="postgres")
def test_a_cluster_has_a_writer_and_two_readers_in_three_zones(clusters, books):
    found = clusters.describe(books)
    members = found["DBClusterMembers"]
    assert [m["IsClusterWriter"] for m in members].count(True) == 1 and len(members) == MEMBERS
    assert (found["MultiAZ"], found["DBClusterInstanceClass"], found["Iops"]) == (True, "db.m5d.large", 1000)
    ids = [f"{books}-instance-{number}" for number in range(1, MEMBERS + 1)]
    assert sorted(m["DBInstanceIdentifier"] for m in members) == ids
    assert len({clusters.zone(instance) for instance in ids}) == MEMBERS
    assert {clusters.instance(instance)["DBClusterIdentifier"] for instance in ids} == {books}

    writer, reader = clusters.database(books), clusters.database(books, reader=True)
    writer.ask("insert into seen values (7)")
    until(lambda: reader.ask("select n from seen") == [(7,)], 30, "readers see it", quiet=reader.ERRORS)
    with pytest.raises(reader.ERRORS):
        reader.ask("insert into seen values (8)")


def test_what_was_acknowledged_survives_each_zone_in_turn(region, clusters, books):
    database = clusters.database(books)
    with Ledger(database) as ledger:
        for _ in range(MEMBERS):
            ledger.wait_for_more(20)
            before, zone = clusters.writer(books), clusters.zone(clusters.writer(books))
            faults.kill_zone(region, zone)
            until(lambda before=before: clusters.writer(books) != before, WITHIN_S, "another one writes")
            ledger.wait_for_more(20)
            region.zone("start", zone)
            clusters.wait_whole(books)
        ledger.check()


def test_commits_go_on_when_a_readers_zone_is_lost(region, clusters, books):
    database = clusters.database(books)
    writer = clusters.writer(books)
    with Ledger(database) as ledger:
        for reader in clusters.readers(books):
            zone = clusters.zone(reader)
            faults.kill_zone(region, zone)
            ledger.wait_for_more(50)
            # The other reader has what is committed from now on.
            until(lambda: any(row["in_sync"] for row in rows(region, books)), WITHIN_S, "one is in sync")
            region.zone("start", zone)
            clusters.wait_whole(books)
        ledger.check()
    assert clusters.writer(books) == writer


def rows(region, cluster):
    return [row for row in region.status()["resources"] if row["id"].startswith(cluster)]


def test_a_read_replica_follows_the_cluster_through_a_failover(region, clusters, books):
    copy = f"copy-{books}"
    clusters.api.create_db_instance_read_replica(DBInstanceIdentifier=copy, SourceDBClusterIdentifier=books)
    clusters.wait_instance(copy)
    clusters.api.failover_db_cluster(DBClusterIdentifier=books)
    clusters.wait_whole(books)
    clusters.database(books).ask("insert into seen values (70)")
    replica = type(clusters.database(books))(region, clusters.instance(copy))
    replica.wait("select count(*) from seen where n = 70", 1, WITHIN_S)
    clusters.api.delete_db_instance(DBInstanceIdentifier=copy)


def test_a_user_says_who_writes_next_and_restarts_readers(clusters, books):
    reader, other = clusters.readers(books)
    for target in (reader, other):
        clusters.api.failover_db_cluster(DBClusterIdentifier=books, TargetDBInstanceIdentifier=target)
        clusters.wait_writer(books, target)
        clusters.wait_whole(books)
    database = clusters.database(books)
    began = server_start(database, clusters.readers(books)[0], clusters)
    clusters.api.reboot_db_instance(DBInstanceIdentifier=clusters.readers(books)[0])
    again = lambda: server_start(database, clusters.readers(books)[0], clusters) > began
    until(again, WITHIN_S, "the reader has restarted", quiet=database.ERRORS)
    clusters.wait_whole(books)


def server_start(database, instance, clusters):
    """When the server of one instance began."""
    own = type(database)(clusters.region, clusters.instance(instance))
    if isinstance(own, MysqlDatabase):
        return own.one(
            "select unix_timestamp() - variable_value from information_schema.global_status where variable_name = 'UPTIME'"
        )
    return own.one("select pg_postmaster_start_time()")


def test_snapshots_and_moments_come_back_as_clusters(clusters, books):
    database = clusters.database(books)
    kept = database.one("select count(*) from seen")
    clusters.api.create_db_cluster_snapshot(DBClusterSnapshotIdentifier=f"{books}-1", DBClusterIdentifier=books)

    def taken():
        found = clusters.api.describe_db_cluster_snapshots(DBClusterSnapshotIdentifier=f"{books}-1")
        return found["DBClusterSnapshots"][0]["Status"] == "available"

    until(taken, WITHIN_S, "the snapshot is taken")
    assert f"{books}-1" not in str(clusters.api.describe_db_snapshots()["DBSnapshots"])
    clusters.api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier=f"{books}-again",
        SnapshotIdentifier=f"{books}-1",
        Engine=clusters.ENGINE,
        DBClusterInstanceClass="db.m5d.large",
    )
    clusters.wait(f"{books}-again", lambda found: found["Status"] == "available", "restored")
    assert clusters.database(f"{books}-again").one("select count(*) from seen") == kept
    clusters.gone(f"{books}-again")
    clusters.api.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier=f"{books}-1")

    clusters.wait(books, lambda found: found.get("LatestRestorableTime"), "there are backups")
    clusters.api.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier=f"{books}-then",
        SourceDBClusterIdentifier=books,
        UseLatestRestorableTime=True,
        DBClusterInstanceClass="db.m5d.large",
    )
    clusters.wait(f"{books}-then", lambda found: found["Status"] == "available", "restored")
    clusters.gone(f"{books}-then")


def test_a_cluster_is_modified_renamed_and_tagged_as_a_whole(clusters, books):
    api = clusters.api
    api.modify_db_cluster(
        DBClusterIdentifier=books, DBClusterInstanceClass="db.m5d.xlarge", AllocatedStorage=150, ApplyImmediately=True
    )

    def settled(found):
        shape = (found["DBClusterInstanceClass"], found["AllocatedStorage"])
        return found["Status"] == "available" and shape == ("db.m5d.xlarge", 150)

    clusters.wait(books, settled, "modified")
    arn = clusters.describe(books)["DBClusterArn"]
    api.add_tags_to_resource(ResourceName=arn, Tags=[{"Key": "team", "Value": "a"}])
    assert clusters.describe(books)["TagList"] == [{"Key": "team", "Value": "a"}]
    api.modify_db_cluster(DBClusterIdentifier=books, NewDBClusterIdentifier=f"{books}-new", ApplyImmediately=True)
    until(lambda: f"{books}-new" in clusters.identifiers(), WITHIN_S, "renamed")
    clusters.wait(f"{books}-new", lambda found: found["Status"] == "available", "available")
    clusters.database(f"{books}-new", reader=True).serves()
    api.modify_db_cluster(DBClusterIdentifier=f"{books}-new", NewDBClusterIdentifier=books, ApplyImmediately=True)
    until(lambda: books in clusters.identifiers(), WITHIN_S, "renamed back")
    clusters.wait(books, lambda found: found["Status"] == "available", "available")


def test_what_such_clusters_do_not_have_is_refused_in_words_of_clusters(clusters, books):
    api = clusters.api
    asked = {"DBClusterIdentifier": "none", "Engine": clusters.ENGINE, "MasterUsername": "app", "AllocatedStorage": 100}
    asked["MasterUserPassword"] = "secret-123"
    code, _, why = error_of(api.create_db_cluster, **asked)
    assert (code, why) == ("InvalidParameterValue", "DBClusterInstanceClass is required.")
    code, _, _ = error_of(api.create_db_cluster, **{**asked, **SHAPE, "DBClusterIdentifier": books})
    assert code == "DBClusterAlreadyExistsFault"
    code, _, why = error_of(api.stop_db_cluster, DBClusterIdentifier=books)
    assert code == "InvalidDBClusterStateFault" and "Multi-AZ" in why
    instance = f"{books}-instance-1"
    code, _, why = error_of(api.delete_db_instance, DBInstanceIdentifier=instance, SkipFinalSnapshot=True)
    assert code == "InvalidDBInstanceState" and books in why
    code, _, why = error_of(
        api.create_db_instance,
        DBInstanceIdentifier="more",
        DBClusterIdentifier=books,
        Engine=clusters.ENGINE,
        DBInstanceClass="db.m5d.large",
    )
    assert "Use CreateDBCluster instead" in why
    code, _, _ = error_of(api.describe_db_instances, DBInstanceIdentifier=f"Cluster:{books}")
    assert code == "DBInstanceNotFound"


def test_a_cluster_goes_with_its_instances(clusters, books):
    assert clusters.events(books)
    last = {"DBClusterSnapshotIdentifier": f"{books}-last"}
    clusters.gone(books, FinalDBSnapshotIdentifier=last["DBClusterSnapshotIdentifier"])
    (snapshot,) = clusters.api.describe_db_cluster_snapshots(**last)["DBClusterSnapshots"]
    assert (snapshot["Status"], snapshot["DBClusterIdentifier"]) == ("available", books)
    left = [found["DBInstanceIdentifier"] for found in clusters.api.describe_db_instances()["DBInstances"]]
    assert not [instance for instance in left if instance.startswith(books)]
    # An instance can begin with what a cluster had.
    clusters.api.restore_db_instance_from_db_snapshot(
        DBInstanceIdentifier=f"one-{books}", DBInstanceClass="db.t3.micro", **last
    )
    clusters.wait_instance(f"one-{books}")
    assert clusters.instance(f"one-{books}")["MultiAZ"] is False
