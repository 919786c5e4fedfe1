"""Aurora Serverless v2: capacity follows load, and idle members pause. Five seconds stand for five minutes."""

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest

from harness import disasters
from harness.aurora import Clusters
from harness.aws import PASSWORD, Rds, client, error_of
from harness.mysql import MysqlClusters, OwnMysqlClusters
from harness.poll import holds, until
from harness.watch import Watch

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse"),
    pytest.mark.timeout(600),
    pytest.mark.rotates("waits for metrics over time"),
    pytest.mark.takes_turns("clusters"),
]

SERVERLESS = {"DBInstanceClass": "db.serverless"}
CAPACITY = "ServerlessDatabaseCapacity"
SHOP = {"DBClusterIdentifier": "shop"}


def bounds(low, high, **more):
    return {"ServerlessV2ScalingConfiguration": {"MinCapacity": low, "MaxCapacity": high, **more}}


@pytest.fixture(scope="module", params=[Clusters, MysqlClusters, OwnMysqlClusters], ids=lambda kind: kind.NAME)
def clusters(request, make_region):
    region = make_region(scaling_minute_s=1, aurora_backup_every_ms=1000)
    region.start()
    clusters = request.param(region)
    clusters.create("shop", members=0, **bounds(0, 4))
    clusters.add("shop", "shop-1", **SERVERLESS)
    ask(clusters, "create table marks (n int)")
    yield clusters
    region.stop()


def ask(clusters, sql, cluster="shop", **more):
    return clusters.database(cluster, **more).ask(sql, connect_timeout=60)


def count(clusters, cluster="shop", **more):
    return ask(clusters, "select count(*) from marks", cluster, **more)[0][0]


def mark(clusters):
    ask(clusters, "insert into marks values (1)")
    return count(clusters)


def awake(clusters):
    rows = clusters.region.status()["resources"]
    return {row["id"] for row in rows if row["state"] != "paused" or row["engine"] not in ("down", None)}


def wait_asleep(clusters, but=()):
    until(lambda: awake(clusters) == set(but), 120, f"all are paused but {but}", pause=0.5)


def watch(clusters):
    return Watch(clusters.region, "AWS/RDS", DBInstanceIdentifier=clusters.writer("shop"))


def test_bad_bounds_are_refused(clusters):
    for asked in (bounds(2, 1), bounds(0, 0.5), bounds(0.3, 1), bounds(0, 257), bounds(0, 1, SecondsUntilAutoPause=9)):
        assert error_of(clusters.api.modify_db_cluster, **SHOP, **asked)[0].startswith("InvalidParameter")
    assert clusters.describe("shop").items() >= bounds(0, 4, SecondsUntilAutoPause=300).items()
    clusters.create("plain", members=0)
    assert error_of(clusters.add, cluster="plain", instance="x", **SERVERLESS)[0] == "InvalidDBClusterStateFault"
    assert "Invalid DB Instance class" in error_of(Rds(clusters.region).ask_create, identifier="x", **SERVERLESS)[2]
    clusters.delete("plain")


def test_capacity_follows_load_and_bounds_under_one_session(clusters):
    is_postgres = clusters.NAME == "postgresql"
    # MySQL's idle memory alone can need a whole unit.
    floor = 0.5 if is_postgres else 1
    busy = (
        "select count(md5(n::text)) from generate_series(1, 500000) n"
        if is_postgres
        else "do benchmark(1000000, sha2(1, 256))"
    )
    with clusters.database("shop").connect(connect_timeout=60) as session:

        def pool_is(mib):
            return is_postgres or session.execute("select @@innodb_buffer_pool_size")[0][0] == mib << 20

        watch(clusters).reaches(CAPACITY, 0.5, floor, within=90)
        rising = watch(clusters)
        with ThreadPoolExecutor(8) as pool:
            until(
                lambda: list(pool.map(ask, [clusters] * 8, [busy] * 8)) and max([0, *rising.values(CAPACITY)]) > floor,
                60,
                "it grows",
                pause=0,
            )
        clusters.api.modify_db_cluster(**SHOP, **bounds(2, 2))
        watch(clusters).reaches("ACUUtilization", 100)
        until(lambda: pool_is(1024), 60, "the pool has a quarter of the memory")
        clusters.api.modify_db_cluster(**SHOP, **bounds(1, 1))
        until(lambda: pool_is(512), 60, "the pool has shrunk")
        if is_postgres:
            clusters.api.modify_db_cluster(**SHOP, **bounds(256, 256))
            Rds(clusters.region).wait_event("shop-1", "its host has no more memory")
        clusters.api.modify_db_cluster(**SHOP, **bounds(0, 4))
        assert list(session.execute("select 1")) == [(1,)]
    assert 0 not in rising.values(CAPACITY)
    rising.reaches("FreeLocalStorage", 1 << 20, 20 << 30)
    Watch(clusters.region, "AWS/RDS", **SHOP).reaches(
        "AuroraVolumeBytesLeftTotal", (128 << 40) - (1 << 30), (128 << 40) - 1
    )


def test_an_idle_instance_pauses_and_connections_wake_it(clusters):
    marks = mark(clusters)
    wait_asleep(clusters)
    assert clusters.instance("shop-1")["DBInstanceStatus"] == "available" and not clusters.region.mounts()
    watch(clusters).reaches(CAPACITY, 0)
    asleep = datetime.now(UTC)
    clusters.wait("shop", lambda found: found.get("LatestRestorableTime", asleep) > asleep, "its last log is archived")
    with ThreadPoolExecutor(5) as pool:
        assert list(pool.map(count, [clusters] * 5)) == [marks] * 5
    Rds(clusters.region).wait_event("shop-1", "Successfully resumed")
    assert not [event for event in clusters.events("shop") if "failover" in event]


def test_a_paused_cluster_is_backed_up_cloned_and_restored(clusters):
    api = clusters.api
    clusters.wait("shop", lambda found: "LatestRestorableTime" in found, "restorable")
    marks = mark(clusters)
    wait_asleep(clusters)
    api.create_db_cluster_snapshot(**SHOP, DBClusterSnapshotIdentifier="asleep")
    api.get_waiter("db_cluster_snapshot_available").wait(
        DBClusterSnapshotIdentifier="asleep", WaiterConfig={"Delay": 1}
    )
    moment, source = datetime.now(UTC), {"SourceDBClusterIdentifier": "shop"}
    clusters.wait(
        "shop",
        lambda found: found["LatestRestorableTime"] > moment and found["Status"] == "available",
        "restorable to now",
    )
    api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier="restored", SnapshotIdentifier="asleep", Engine=clusters.ENGINE
    )
    api.restore_db_cluster_to_point_in_time(DBClusterIdentifier="timed", **source, RestoreToTime=moment)
    api.restore_db_cluster_to_point_in_time(
        DBClusterIdentifier="clone", **source, RestoreType="copy-on-write", UseLatestRestorableTime=True
    )
    for copy in ("restored", "timed", "clone"):
        clusters.begin(copy)
        assert count(clusters, copy) == marks and "shop-1" not in awake(clusters)
        clusters.delete(copy)
    first = clusters.describe("shop")["EarliestRestorableTime"]
    assert mark(clusters) == marks + 1
    later = datetime.now(UTC)
    assert (
        clusters.wait("shop", lambda found: found["LatestRestorableTime"] > later, "the log goes on")[
            "EarliestRestorableTime"
        ]
        == first
    )


def test_no_connection_is_cut_by_a_pause_that_it_meets(clusters):
    chance, marks = random.Random(41), count(clusters)
    for round_ in range(1, 11):
        # The pause begins five to eight seconds after the last client. This aims at it.
        time.sleep(chance.uniform(5.5, 8.5))
        with clusters.database("shop").connect(connect_timeout=60) as session:
            holds(lambda session=session: session.execute("select 1"), 2, "the session lives")
        assert mark(clusters) == marks + round_


def test_a_paused_cluster_is_changed_stopped_and_asked_through_the_data_api(clusters):
    api = clusters.api
    for change, status in (
        (lambda: api.reboot_db_instance(DBInstanceIdentifier="shop-1"), "available"),
        (lambda: api.stop_db_cluster(**SHOP), "stopped"),
    ):
        wait_asleep(clusters)
        change()
        clusters.wait_instance("shop-1", status)
    api.start_db_cluster(**SHOP)
    wait_asleep(clusters)
    changed = api.modify_db_cluster(
        **SHOP, ManageMasterUserPassword=True, EnableHttpEndpoint=True, ApplyImmediately=True
    )["DBCluster"]
    clusters.wait("shop", lambda found: found["Status"] == "available", "changed")
    wait_asleep(clusters)
    at = {"resourceArn": changed["DBClusterArn"], "secretArn": changed["MasterUserSecret"]["SecretArn"]}
    data = client(clusters.region, "rds-data", retries={"total_max_attempts": 5})
    assert data.execute_statement(**at, sql="select 7")["records"] == [[{"longValue": 7}]]
    api.modify_db_cluster(**SHOP, ManageMasterUserPassword=False, MasterUserPassword=PASSWORD, ApplyImmediately=True)
    clusters.wait("shop", lambda found: found["Status"] == "available", "changed back")


def test_a_paused_volume_gets_lost_segments_back(clusters):
    region, marks = clusters.region, mark(clusters)
    wait_asleep(clusters)
    first, second = sorted({row["zone"] for row in region.zones()} - {clusters.zone("shop-1")})
    region.zone("kill", first)
    region.empty_node(f"{first}-1")
    region.zone("start", first)

    def is_repaired():
        (group,) = region.json("volume", "show", "shop")["groups"]
        new = [segment for segment in group["segments"] if segment["zone"] == first]
        return not group["replacement"] and all(it["health"] == "sound" and it["copy"] > 5 for it in new)

    until(is_repaired, 120, "two segments are replaced", pause=1)
    wait_asleep(clusters)
    region.zone("kill", second)
    assert mark(clusters) == marks + 1
    region.zone("start", second)
    region.run("wait")


def test_readers_pause_by_tier_and_a_paused_cluster_outlives_faults(clusters):
    region = clusters.region
    wait_asleep(clusters)
    clusters.add("shop", "shop-2", PromotionTier=5, **SERVERLESS)
    with clusters.database("shop").connect(connect_timeout=60):
        wait_asleep(clusters, but=["shop-1"])
        marks = mark(clusters)
        assert count(clusters, reader=True) == marks and "shop-2" in awake(clusters)
    wait_asleep(clusters)
    clusters.api.failover_db_cluster(**SHOP)
    clusters.wait_writer("shop", "shop-2")
    wait_asleep(clusters)
    region.zone("kill", zone := clusters.zone("shop-2"))
    holds(lambda: not awake(clusters), 4, "a lost zone wakes nobody", pause=1)
    assert mark(clusters) == marks + 1 and clusters.writer("shop") == "shop-1"
    region.zone("start", zone)
    wait_asleep(clusters)
    disasters.cut_power(region)
    region.start()
    assert not awake(clusters)
    clusters.api = client(region)
    assert count(clusters) == marks + 1
    wait_asleep(clusters)
    clusters.api.modify_db_instance(
        DBInstanceIdentifier="shop-2", DBInstanceClass="db.r6g.large", ApplyImmediately=True
    )
    until(lambda: len(awake(clusters)) == 2, 60, "a provisioned reader wakes its writer")
    holds(lambda: len(awake(clusters)) == 2, 12, "both stay awake", pause=1)
    clusters.api.delete_db_instance(DBInstanceIdentifier="shop-2")
    wait_asleep(clusters)
    clusters.delete("shop", FinalDBSnapshotIdentifier="last")
