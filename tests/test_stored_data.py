"""Data folders that earlier versions stored open whole.

Each archive in `stored/` is the data folder of a region that was stopped in order: a Multi-AZ PostgreSQL instance, an Aurora
cluster of each engine, a table with an index, a Redis group, Memcached, and snapshots. A version that changes a stored format
adds the archive that the version before it made.
"""

from pathlib import Path

import psycopg
import pymysql
import pytest
import redis
from harness.aws import client
from harness.disasters import cut_power, warnings
from harness.poll import until
from harness.sealing import files_with

pytestmark = [
    pytest.mark.always("stored data opens", only="format-1-today"),
    pytest.mark.rotates("opens the same data a year later"),
]

STORED = sorted((Path(__file__).parent / "stored").glob("format-*.tar.zst"))
LOGIN = {"user": "app", "password": "secret-123", "connect_timeout": 10}
ROWS = 1000
OPEN_S = 90
# Bytes that each store shows while it is not sealed.
PLAIN = {"raft": b"SCRAM-SHA-256", "dynamodb": b"\x04game\x00\x02g", "segments": b"pg_catalog"}


def unsealed_stores(region):
    nodes = list(region.data.glob("regions/*/nodes/*"))
    return {store for store, plain in PLAIN.items() for node in nodes if files_with(region, node / store, plain)}


@pytest.fixture(scope="module", params=STORED, ids=lambda archive: archive.name.partition(".")[0])
def opened(request, open_stored):
    # The volumes store the user id that the engines' account had on another host. No host gives `nobody` that id.
    region = open_stored(request.param, engine_account="nobody")
    assert unsealed_stores(region) == PLAIN.keys()
    region.start()
    return region


def eventually(expected, ask):
    """Engines that are not up yet refuse connections, each client with an error of its own."""

    def is_right():
        assert ask() == expected
        return True

    errors = (psycopg.Error, pymysql.Error, redis.RedisError, AssertionError)
    until(is_right, OPEN_S, f"the answer {expected!r}", quiet=errors)


def test_the_instance_has_its_rows_and_its_parameters(opened):
    found = client(opened).describe_db_instances(DBInstanceIdentifier="orders")["DBInstances"][0]
    assert found["MultiAZ"]
    assert found["DBParameterGroups"][0]["DBParameterGroupName"] == "tuned"
    where = {"host": found["Endpoint"]["Address"], "port": found["Endpoint"]["Port"], "dbname": "app", **LOGIN}

    def rows_and_memory():
        with psycopg.connect(**where) as connection:
            return connection.execute("select count(*), current_setting('work_mem') from t").fetchone()

    eventually((ROWS, "8MB"), rows_and_memory)


def test_the_clusters_have_their_rows(opened):
    def endpoint(name):
        found = client(opened).describe_db_clusters(DBClusterIdentifier=name)["DBClusters"][0]
        return {"host": found["Endpoint"], "port": found["Port"], **LOGIN}

    def rows(connection):
        with connection, connection.cursor() as cursor:
            cursor.execute("select count(*) from t")
            return cursor.fetchone()[0]

    eventually(ROWS, lambda: rows(psycopg.connect(dbname="app", **endpoint("books"))))
    eventually(ROWS, lambda: rows(pymysql.connect(database="app", **endpoint("carts"))))


def test_the_table_has_its_items_and_its_index(opened):
    api = client(opened, "dynamodb")
    assert api.scan(TableName="scores", ConsistentRead=True)["Count"] == 100
    one_game = {"KeyConditionExpression": "game = :g", "ExpressionAttributeValues": {":g": {"S": "g1"}}}
    assert api.query(TableName="scores", IndexName="by-game", **one_game)["Count"] == 20


def test_the_caches_are_there(opened):
    api = client(opened, "elasticache")
    group = api.describe_replication_groups(ReplicationGroupId="sessions")["ReplicationGroups"][0]
    primary = group["NodeGroups"][0]["PrimaryEndpoint"]
    server = redis.Redis(host=primary["Address"], port=primary["Port"], socket_timeout=5)
    eventually(ROWS, server.dbsize)
    pages = api.describe_cache_clusters(CacheClusterId="pages", ShowCacheNodeInfo=True)["CacheClusters"][0]
    assert len(pages["CacheNodes"]) == 2


def test_the_snapshots_are_there(opened):
    rds, caches = client(opened), client(opened, "elasticache")
    of_cluster = rds.describe_db_cluster_snapshots(DBClusterSnapshotIdentifier="b1")["DBClusterSnapshots"]
    of_group = caches.describe_snapshots(SnapshotName="s1")["Snapshots"]
    assert (of_cluster[0]["Status"], of_group[0]["SnapshotStatus"]) == ("available", "available")


def test_it_gets_sealed_in_the_background(opened):
    until(lambda: not warnings(opened), 240, "no node has unsealed data", pause=1)
    cut_power(opened)
    assert unsealed_stores(opened) == set()
    opened.start()
    test_the_clusters_have_their_rows(opened)
    test_the_table_has_its_items_and_its_index(opened)
