"""Aurora Global Database: switchovers, lost regions, and secondaries that were away."""

import datetime
import re

import pytest

from harness import global_clusters as world
from harness.aurora import Clusters, check_pages
from harness.aws import MASTER, PASSWORD, client, error_of
from harness.global_clusters import NAMED, WITHIN_S
from harness.global_tables import EU, US, links
from harness.ledger import Ledger
from harness.matrix import ENGINES, open_site
from harness.mysql import MysqlClusters
from harness.poll import until

pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.rotates("runs several regions"),
    pytest.mark.takes_turns("engine", "kind"),
]
ASIA = "ap-northeast-2"
each_kind = pytest.mark.parametrize("kind", [Clusters, MysqlClusters], ids=lambda kind: kind.NAME)


@pytest.fixture
def both(make_region):
    region = make_region(names=(US, EU))
    region.start()
    yield region
    region.close()


def each_zone(site, action):
    for letter in "abc":
        site.region.zone(action, site.name + letter)


def wait_value(database, query, expected):
    until(lambda: database.one(query) == expected, WITHIN_S, f"{query} is {expected}", quiet=database.ERRORS, pause=0.3)


def wait_ledger(ledger, database):
    until(lambda: not ledger.compare(database).lost, WITHIN_S, "it has all writes", quiet=database.ERRORS, pause=0.3)
    ledger.compare(database).assert_clean()


def assert_read_only(database):
    database.serves(WITHIN_S)
    with pytest.raises(database.ERRORS, match=r"(?i)read.only"):
        database.ask("create table intruder (n int)")


@pytest.mark.parametrize("engine", ENGINES, ids=str)
def test_switchovers_there_and_back_lose_nothing_and_need_no_new_copy(make_region, engine):
    site = open_site(make_region, engine, names=(US, EU))
    kind = Clusters if site.is_postgres else MysqlClusters
    us, eu = kind(site.region, US), kind(site.region, EU)
    offered = us.api.describe_db_engine_versions(Engine=kind.ENGINE)["DBEngineVersions"]
    world.create(
        us,
        eu,
        members=2,
        EngineVersion=next(it["EngineVersion"] for it in offered if site.version in it["EngineVersion"]),
    )
    endpoint = site.checked(world.writer_endpoint(us, eu))
    with Ledger(endpoint, writers=2, pause=0.1) as ledger, links(site.region, "delay 20ms", US, EU):
        for old, new in [(us, eu), (eu, us)]:
            assert world.ask_switchover(old, new)["FailoverState"]["ToDbClusterArn"] == world.arn(new)
            world.wait_primary(new, seen_by=old)
            world.wait_connected(us, eu)
            ledger.wait_for_more(10)
            assert_read_only(old.database("shop"))
            assert not endpoint.one(
                "select pg_is_in_recovery()" if site.is_postgres else "select @@innodb_read_only + 0"
            )
        ledger.check()
    for side in (us, eu):
        for instance in ("shop-1", "shop-2"):
            wait_ledger(ledger, side.of_instance(instance))
        assert "resynchronizing" not in str(side.events("shop"))
    if site.is_postgres:
        check_pages(us.database("shop"))
    site.region.close()


@each_kind
def test_a_lost_primary_returns_fenced_keeps_its_last_writes_and_joins_again(both, kind):
    us, eu = kind(both, US), kind(both, EU)
    world.create(us, eu)
    old, new = us.database("shop"), eu.database("shop")
    resource_id = us.describe("shop")["DbClusterResourceId"]
    old.ask("create table t as select 1 as n")
    wait_value(new, "select sum(n) from t", 1)
    with links(both, "cut", US, EU):
        until(lambda: "pending-resync" in world.states(us), 60, "the cut is shown")
        world.event(eu, "is interrupted")
        old.ask("insert into t values (10)")
        each_zone(us, "kill")
        world.fail_over(eu)
        assert "has every commit up to 20" in world.event(eu, "completed")
        # The gateway follows the catalog a moment after the API.
        world.writer_endpoint(eu, us).serves()
        world.writer_endpoint(eu, us).ask("insert into t values (100)")
        each_zone(us, "start")
    message = world.event(us, "the global failover lost")
    world.wait_connected(us, eu)
    assert_read_only(old)
    world.writer_endpoint(us, eu).ask("insert into t values (1000)")
    wait_value(old, "select sum(n) from t", 1101)
    assert us.describe("shop")["DbClusterResourceId"] == resource_id

    snapshot = re.search(r"rds:unplanned-global-failover-shop-[\d-]+", message)[0]
    us.api.restore_db_cluster_from_snapshot(DBClusterIdentifier="kept", SnapshotIdentifier=snapshot, Engine=kind.ENGINE)
    assert us.begin("kept").one("select sum(n) from t") == 11
    us.api.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier=snapshot)
    world.ask_switchover(eu, us)
    world.wait_primary(us)
    old.ask("insert into t values (10000)")
    wait_value(new, "select sum(n) from t", 11101)


def test_a_third_region_follows_a_switchover_and_a_failover_and_the_old_primary_acknowledges_nothing(make_region):
    region = make_region(names=(US, EU, ASIA))
    region.start()
    us, eu, asia = (Clusters(region, name) for name in (US, EU, ASIA))
    world.create(us, eu, asia)
    world.ask_switchover(us, eu)
    world.wait_primary(eu, seen_by=asia)
    world.wait_connected(us, eu, asia)
    assert "resynchronizing" not in str(asia.events("shop"))
    with Ledger(eu.database("shop"), writers=1, pause=0.1) as stale:
        stale.wait_for_more(10)
        each_zone(eu, "kill")
        world.fail_over(us)
        acknowledged = stale.acknowledged()
        each_zone(eu, "start")
        world.wait_connected(us, eu, asia)
        assert stale.acknowledged() == acknowledged
    world.writer_endpoint(asia, us).ask("create table t as select 7 as n")
    for site in (eu, asia):
        wait_value(site.database("shop"), "select n from t", 7)
    region.close()


@each_kind
def test_an_interrupted_switchover_ends_with_one_primary_that_has_every_write(both, kind):
    us, eu = kind(both, US), kind(both, EU)
    world.create(us, eu)

    def begin(old, new):
        world.ask_switchover(old, new)
        until(
            lambda: world.describe(old).get("FailoverState", {}).get("Status") != "pending",
            WITHIN_S,
            "writes stop",
            pause=0.01,
        )

    def settle():
        until(lambda: all(world.describe(it)["Status"] == "available" for it in (us, eu)), WITHIN_S, "it is over")
        world.wait_connected(us, eu)
        ledger.wait_for_more(10)
        (primary,) = (it["DBClusterArn"] for it in world.describe(us)["GlobalClusterMembers"] if it["IsWriter"])
        sides = (us, eu) if primary == world.arn(us) else (eu, us)
        assert_read_only(sides[1].database("shop"))
        return sides

    with Ledger(world.writer_endpoint(us, eu), writers=2, pause=0.1) as ledger:
        with links(both, "delay 500ms", US, EU):
            begin(us, eu)
            with links(both, "cut", US, EU):
                world.event(us, "was cancelled")
                ledger.wait_for_more(10)
        sides = settle()
        for victim in (0, 1):
            zone = sides[victim].zone("shop-1")
            begin(*sides)
            both.zone("kill", zone)
            sides = settle()
            both.zone("start", zone)
        ledger.check()
    wait_ledger(ledger, sides[1].database("shop"))


def test_a_secondary_whose_log_is_gone_catches_up_by_itself_and_can_leave_a_lost_primary(both):
    us, eu = Clusters(both, US), Clusters(both, EU)
    family = us.api.describe_db_engine_versions(Engine=us.ENGINE, DefaultOnly=True)["DBEngineVersions"][0]
    group = {"DBClusterParameterGroupName": "forgetful"}
    us.api.create_db_cluster_parameter_group(
        **group, DBParameterGroupFamily=family["DBParameterGroupFamily"], Description="-"
    )
    short = {"ParameterName": "wal_keep_size", "ParameterValue": "0", "ApplyMethod": "immediate"}
    us.api.modify_db_cluster_parameter_group(**group, Parameters=[short])
    # A new copy needs the log since its snapshot, so the primary stays idle meanwhile.
    world.create(us, eu, **group)
    primary, secondary = us.database("shop"), eu.database("shop")
    with links(both, "cut", US, EU):
        wait_value(primary, "select count(*) from pg_stat_replication", 0)
        primary.ask("create table t as select generate_series(1, 300000) as n")
        primary.ask("checkpoint")
    world.event(eu, "cannot get or apply the log")
    wait_value(secondary, "select count(*) from t", 300_000)
    world.wait_connected(us, eu)

    def lags():
        now, hour = datetime.datetime.now(datetime.UTC), datetime.timedelta(hours=1)
        found = client(both, "cloudwatch", name=EU).get_metric_statistics(
            Namespace="AWS/RDS",
            MetricName="AuroraGlobalDBReplicationLag",
            Dimensions=[{"Name": "DBClusterIdentifier", "Value": "shop"}],
            StartTime=now - hour,
            EndTime=now + hour,
            Period=60,
            Statistics=["Minimum", "Maximum"],
        )
        return [point[name] for point in found["Datapoints"] for name in ("Minimum", "Maximum")]

    until(
        lambda: (seen := lags()) and min(seen) < 1_000 and max(seen) > 30_000, WITHIN_S, "the lag is a metric", pause=1
    )
    each_zone(us, "kill")
    eu.api.remove_from_global_cluster(**NAMED, DbClusterIdentifier=world.arn(eu))
    eu.wait("shop", lambda found: found["Status"] == "available", "promoted")
    secondary.ask("delete from t where n = 1")
    each_zone(us, "start")
    world.wait_connected(us)


@pytest.mark.always("README: global databases")
def test_clusters_join_and_leave_by_the_rules_of_aws(both):
    us, eu = Clusters(both, US), Clusters(both, EU)
    assert "engineName" in error_of(eu.api.create_global_cluster, **NAMED)[-1]
    own = eu.api.create_global_cluster(**NAMED, Engine=us.ENGINE, DeletionProtection=True)["GlobalCluster"][
        "GlobalClusterArn"
    ]
    assert error_of(us.api.create_global_cluster, **NAMED, Engine=us.ENGINE)[0] == "GlobalClusterAlreadyExistsFault"
    tags = [{"Key": "team", "Value": "shop"}]
    us.api.add_tags_to_resource(ResourceName=own, Tags=tags)
    assert eu.api.list_tags_for_resource(ResourceName=own)["TagList"] == tags
    assert us.create("shop", **NAMED)["GlobalClusterIdentifier"] == "world"
    secondary = {**NAMED, "DBClusterIdentifier": "shop", "Engine": us.ENGINE}
    assert (
        "Cannot specify user name"
        in error_of(eu.api.create_db_cluster, **secondary, MasterUsername=MASTER, MasterUserPassword=PASSWORD)[-1]
    )
    code, _, message = error_of(eu.api.create_db_cluster, **secondary | {"Engine": "aurora-mysql"})
    assert code == "InvalidParameterValue" and "should match setting for global cluster world" in message
    eu.api.create_db_cluster(**secondary)
    for target, code in [
        (world.arn(us), "InvalidParameterCombination"),
        (world.arn(eu) + "-none", "DBClusterNotFoundFault"),
    ]:
        assert error_of(us.api.switchover_global_cluster, **NAMED, TargetDbClusterIdentifier=target)[0] == code
    assert (
        error_of(us.api.switchover_global_cluster, **NAMED, TargetDbClusterIdentifier=world.arn(eu))[0]
        == "InvalidDBClusterStateFault"
    )
    eu.add("shop", "shop-1")
    for call in (eu.api.delete_db_cluster, eu.api.stop_db_cluster, eu.api.promote_read_replica_db_cluster):
        assert "part of a global cluster" in error_of(call, DBClusterIdentifier="shop")[-1]

    us.database("shop").ask("create table t as select 1 as n")
    world.ask_switchover(us, eu)
    world.wait_primary(eu, seen_by=us)
    assert world.writer_endpoint(us, eu).one("update t set n = n + 1 returning n") == 2
    wait_value(us.database("shop"), "select n from t", 2)

    assert "protected" in error_of(us.api.delete_global_cluster, **NAMED)[-1]
    us.api.modify_global_cluster(**NAMED, NewGlobalClusterIdentifier="earth", DeletionProtection=False)
    renamed = {"GlobalClusterIdentifier": "earth"}
    assert "is not empty" in error_of(us.api.delete_global_cluster, **renamed)[-1]
    assert "writer" in error_of(us.api.remove_from_global_cluster, **renamed, DbClusterIdentifier=world.arn(eu))[-1]
    for site in (us, eu):
        us.api.remove_from_global_cluster(**renamed, DbClusterIdentifier=world.arn(site))
        site.wait(
            "shop", lambda found: found["Status"] == "available" and "GlobalClusterIdentifier" not in found, "alone"
        )
        assert site.database("shop").one("delete from t returning n") == 2
    us.api.delete_global_cluster(**renamed)
    assert eu.api.describe_global_clusters()["GlobalClusters"] == []


def test_a_new_version_is_taken_by_an_empty_global_cluster_and_else_left_to_its_members(make_region):
    region = make_region()
    region.start()
    site = Clusters(region, region.names[0])
    (offered,) = site.api.describe_db_engine_versions(Engine=site.ENGINE, DefaultOnly=True)["DBEngineVersions"]
    major = int(offered["EngineVersion"].split(".")[0])
    modify = site.api.modify_global_cluster
    site.api.create_global_cluster(**NAMED, Engine=site.ENGINE, EngineVersion=f"{major}.1")
    assert "Cannot find version" in error_of(modify, **NAMED, EngineVersion="99.1")[-1]
    assert modify(**NAMED, EngineVersion=f"{major}.2")["GlobalCluster"]["EngineVersion"] == f"{major}.2"
    assert site.create("shop", **NAMED)["EngineVersion"] == f"{major}.2"

    upgrade = {**NAMED, "AllowMajorVersionUpgrade": True}
    assert "Remove the secondaries" in error_of(modify, **upgrade, EngineVersion=f"{major + 1}.1")[-1]
    # Terraform goes on to the members only after this code and these words.
    code, _, message = error_of(modify, **upgrade, EngineVersion=f"{major}.3")
    assert code == "InvalidParameterValue" and "only supports Major Version Upgrades" in message
    assert "doesn't support minor version upgrades" in message
    site.api.modify_db_cluster(DBClusterIdentifier="shop", EngineVersion=f"{major}.3", ApplyImmediately=True)
    until(lambda: world.describe(site)["EngineVersion"] == f"{major}.3", WITHIN_S, "it has its primary's version")


def test_ten_global_clusters_switch_over_at_once(both):
    us, eu = Clusters(both, US), Clusters(both, EU)
    names = [f"shop{number}" for number in range(10)]

    def wait_all(condition, what):
        def holds():
            return all(map(condition, eu.api.describe_global_clusters()["GlobalClusters"]))

        until(holds, 2 * WITHIN_S, what, pause=1)

    def is_connected(found):
        return [it["SynchronizationStatus"] for it in found["GlobalClusterMembers"]] == ["connected"] * 2

    for name in names:
        source = us.create(name)["DBClusterArn"]
        us.api.create_global_cluster(GlobalClusterIdentifier=name, SourceDBClusterIdentifier=source)
        eu.api.create_db_cluster(GlobalClusterIdentifier=name, DBClusterIdentifier=name, Engine=eu.ENGINE)
        eu.add(name, f"{name}-1", wait=False)
    wait_all(is_connected, "all follow")
    for name in names:
        us.database(name).ask(f"create table t as select '{name}' as own")
        target = eu.describe(name)["DBClusterArn"]
        us.api.switchover_global_cluster(GlobalClusterIdentifier=name, TargetDbClusterIdentifier=target)
    wait_all(lambda found: found["Status"] == "available" and is_connected(found), "all have switched")
    for name in names:
        eu.database(name).ask("update t set own = upper(own)")
        wait_value(us.database(name), "select own from t", name.upper())
        assert_read_only(us.database(name))
