"""Replica clusters: one follows another's writer, over failovers on both sides, until it is promoted and stands alone."""

import os

import pytest
from harness import faults
from harness.aurora import Clusters
from harness.ledger import Ledger
from harness.mysql import MysqlClusters, OwnMysqlClusters
from harness.poll import until

SOURCE, REPLICA = "origin", "replica"
ROWS = "select count(*) from kept"
BACK_S = 120

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.rotates("plays further failovers"),
    pytest.mark.takes_turns("clusters"),
]


@pytest.fixture(scope="module", params=[Clusters, MysqlClusters, OwnMysqlClusters], ids=lambda kind: kind.NAME)
def clusters(make_region, request):
    region = make_region()
    region.start()
    yield request.param(region)
    region.stop()


@pytest.fixture(scope="module")
def source(clusters):
    clusters.create(SOURCE, members=2)
    database = clusters.database(SOURCE)
    database.ask("create table kept (n int primary key)")
    return database


@pytest.fixture(scope="module")
def replica(clusters, source):
    """The replica's two endpoints: of its writer, which writes nothing of its own, and of its reader."""
    source.ask("insert into kept values (1)")
    arn = clusters.describe(SOURCE)["DBClusterArn"]
    create = clusters.api.create_db_cluster
    create(DBClusterIdentifier=REPLICA, Engine=clusters.ENGINE, ReplicationSourceIdentifier=arn)
    for number in (1, 2):
        clusters.add(REPLICA, f"{REPLICA}-{number}")
    return clusters.database(REPLICA), clusters.database(REPLICA, reader=True)


def hand_over(clusters, cluster):
    clusters.wait_running(cluster)
    (to,) = clusters.readers(cluster)
    clusters.api.failover_db_cluster(DBClusterIdentifier=cluster, TargetDBInstanceIdentifier=to)
    clusters.wait_writer(cluster, to)


def refuses_writes(database):
    with pytest.raises(database.ERRORS) as refused:
        database.ask("insert into kept values (1000)")
    return database.is_refusal(refused.value)


def test_a_replica_cluster_follows_its_source_over_failovers_of_both(clusters, source, replica):
    described = clusters.describe(REPLICA)
    assert described["ReplicationSourceIdentifier"] == clusters.describe(SOURCE)["DBClusterArn"]
    assert clusters.describe(SOURCE)["ReadReplicaIdentifiers"] == [described["DBClusterArn"]]
    for number, change in enumerate((None, SOURCE, REPLICA, SOURCE), start=2):
        if change:
            hand_over(clusters, change)
        source.ask(f"insert into kept values ({number})")
        for endpoint in replica:
            endpoint.wait(ROWS, number, within=60)
            assert refuses_writes(endpoint)


def test_a_replica_cluster_has_every_row_after_all_nodes_were_killed(clusters, source, replica):
    with Ledger(source) as ledger:
        ledger.wait_for_more(50)
        faults.kill_all_nodes_and_start_them(clusters.region)
        ledger.wait_for_more(20, within=BACK_S)
        ledger.check()
    rows = "select count(*) from ledger"
    for endpoint in replica:
        endpoint.wait(rows, source.one(rows), within=BACK_S)


def test_a_replica_cluster_says_that_its_source_is_stopped_and_goes_on_with_it(clusters, source, replica):
    def detail():
        rows = clusters.region.status()["resources"]
        return next(row["detail"] for row in rows if row["id"] == clusters.writer(REPLICA))

    before = source.one(ROWS)
    clusters.api.stop_db_cluster(DBClusterIdentifier=SOURCE)
    until(lambda: "replication source has no writer" in (detail() or ""), BACK_S, "the replica says so")
    assert replica[0].one(ROWS) == before
    clusters.wait(SOURCE, lambda found: found["Status"] == "stopped", "stopped")
    clusters.api.start_db_cluster(DBClusterIdentifier=SOURCE)
    source.serves(BACK_S)
    clusters.wait(SOURCE, lambda found: found["Status"] == "available", "available")
    source.ask("insert into kept values (50)")
    replica[0].wait(ROWS, before + 1, within=60)
    until(lambda: not detail(), BACK_S, "nothing is the matter any more")


@pytest.mark.always("README: replica clusters", only="postgresql")
def test_a_promoted_replica_cluster_takes_writes_and_stands_alone(clusters, source, replica):
    writer, reader = replica
    with pytest.raises(clusters.api.exceptions.InvalidDBClusterStateFault, match="replication source of replica"):
        clusters.api.delete_db_cluster(DBClusterIdentifier=SOURCE, SkipFinalSnapshot=True)
    events = {"awake": "enable", "asleep": "disable"} if isinstance(clusters, MysqlClusters) else {}
    for name, status in events.items():
        source.ask(f"create event {name} on schedule every 1 year {status} do set @ran = 1")
    if events:
        writer.wait("select group_concat(name) from mysql.rds_disabled_events", "asleep")
    before = source.one(ROWS)
    writer.wait(ROWS, before)
    promoted = clusters.api.promote_read_replica_db_cluster(DBClusterIdentifier=REPLICA)
    assert promoted["DBCluster"]["Status"] == "promoting"
    described = clusters.wait(REPLICA, lambda found: found["Status"] == "available", "promoted")
    assert "ReplicationSourceIdentifier" not in described
    writer.ask("insert into kept values (100)")
    for name, status in events.items():
        asked = f"select status from information_schema.events where event_name = '{name}'"
        assert writer.one(asked) == f"{status.upper()}D"
    source.ask("insert into kept values (200)")
    reader.wait(ROWS, before + 1)
    hand_over(clusters, REPLICA)
    writer.ask("insert into kept values (101)")
    reader.wait(ROWS, before + 2, within=60)
    assert source.one(ROWS) == before + 1
    assert writer.one("select count(*) from kept where n = 200") == 0
