"""Clients of a DB proxy while its database changes or fails."""

import contextlib
import itertools
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import ClassVar

import pytest

from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds
from harness.database import Database
from harness.ledger import Ledger
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import until
from harness.proxies import Proxy, code_of, value
from judge import engines

pytestmark = [pytest.mark.rotates("plays failovers of six kinds of database"), pytest.mark.takes_turns("target")]

CLUSTER = {"DBClusterIdentifier": "shop"}
LARGER = "db.r6g.xlarge"
GRACE_S = 5


class Instance:
    """A Multi-AZ instance. Each change returns when it is complete."""

    cluster = None

    def __init__(self, region, engine):
        self.region, self.engine, self.rds = region, engine, Rds(region)
        self.api, self.is_postgres = self.rds.api, "postgres" in engine
        self.older, self.newer = next(
            (found["EngineVersion"], later["EngineVersion"])
            for found in self.api.describe_db_engine_versions(Engine=engine)["DBEngineVersions"]
            for later in found["ValidUpgradeTarget"]
            if not later["IsMajorVersionUpgrade"]
        )
        self.direct = self.create(Engine=engine, EngineVersion=self.older, AutoMinorVersionUpgrade=False)
        self.proxy = Proxy("front", self.direct, self.cluster)
        self.direct.ask("create table marks (n int)")

    def create(self, **more):
        made = self.rds.create("shop", MultiAZ=True, **more)
        return (Database if self.is_postgres else MysqlDatabase)(self.region, made)

    def writer(self):
        return "shop"

    def zone(self):
        return self.rds.describe(self.writer())["AvailabilityZone"]

    def settle(self):
        self.region.run("wait", "--timeout", "120", within=150)
        self.rds.wait_settled(self.writer())

    def ask_failover(self):
        self.api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)

    def failover(self):
        before = self.zone()
        self.ask_failover()
        until(lambda: self.zone() != before, 90, "another zone writes")

    def reboot(self):
        self.api.reboot_db_instance(DBInstanceIdentifier=self.writer())

    def resize(self):
        self.rds.modify(self.writer(), DBInstanceClass=LARGER)

    def upgrade(self):
        self.modify(EngineVersion=self.newer)

    def modify(self, **changes):
        return self.rds.modify("shop", **changes)


class Aurora(Instance):
    cluster = "shop"
    SHAPE: ClassVar = {"members": 2}

    def create(self, **more):
        self.clusters = (Clusters if self.is_postgres else MysqlClusters)(self.region)
        self.clusters.create("shop", **self.SHAPE, **more)
        return self.clusters.database("shop")

    def writer(self):
        return until(lambda: self.clusters.writer("shop"), 60, "the cluster has a writer")

    def settle(self):
        self.clusters.wait("shop", lambda found: found["Status"] == "available", "available")
        super().settle()
        self.clusters.wait_running("shop")

    def ask_failover(self):
        self.api.failover_db_cluster(**CLUSTER)

    def modify(self, **changes):
        return self.api.modify_db_cluster(**CLUSTER, ApplyImmediately=True, **changes)["DBCluster"]


class MultiAzCluster(Aurora):
    SHAPE: ClassVar = {
        "members": 0,
        "DBClusterInstanceClass": "db.m5d.large",
        "AllocatedStorage": 100,
        "StorageType": "io1",
        "Iops": 1000,
    }

    def reboot(self):
        self.api.reboot_db_cluster(**CLUSTER)

    def resize(self):
        self.modify(DBClusterInstanceClass="db.m5d.xlarge")


TARGETS = {
    "postgres": (Instance, "postgres"),
    "mariadb": (Instance, "mariadb"),
    "cluster-postgres": (MultiAzCluster, "postgres"),
    "cluster-mysql": (MultiAzCluster, "mysql"),
    "aurora-postgresql": (Aurora, "aurora-postgresql"),
    "aurora-mysql": (Aurora, "aurora-mysql"),
}


@pytest.fixture(scope="module", params=TARGETS)
def target(request, make_region):
    region, (kind, engine) = make_region(standby_replace_after_ms=120_000), TARGETS[request.param]
    engines.start(region)
    yield kind(region, engine)
    region.stop()


@pytest.fixture
def proxy(target):
    target.settle()
    return target.proxy


@pytest.fixture(scope="module")
def readers(target):
    return target.proxy.readers()


@contextlib.contextmanager
def idle_client(proxy):
    """It must keep its connection and its setting."""
    with proxy.database.connect() as idle:
        idle.execute(proxy.pick("set geqo_threshold = 7", "set div_precision_increment = 7"))
        read = proxy.pick("show geqo_threshold", "select @@div_precision_increment")
        assert int(value(idle, read)) == 7
        yield
        assert int(value(idle, read)) == 7


@contextlib.contextmanager
def repeating(database, *statements):
    """A client of which no statement may fail."""
    stop = threading.Event()

    def repeat(connection):
        for sql in itertools.cycle(statements):
            connection.execute(sql)
            if stop.wait(0.01):
                return

    with database.connect() as connection, ThreadPoolExecutor() as threads:
        running = threads.submit(repeat, connection)
        try:
            yield
        finally:
            stop.set()
        running.result()


@pytest.mark.always("README: a planned change fails no statement", only="postgres-failover")
@pytest.mark.parametrize("change", ["failover", "reboot", "resize", "upgrade"])
def test_a_planned_change_fails_no_statement(target, proxy, readers, change):
    # MariaDB's ids have the second of the server's start in their upper half.
    server = proxy.pick("select pg_postmaster_start_time()", "select concat(@@port, uuid_short() >> 24)")
    before = proxy.database.one(server)
    with (
        idle_client(proxy),
        repeating(proxy.database, "begin", "insert into marks values (0)", "commit"),
        repeating(readers if target.cluster else proxy.database, "begin", "select 1 as errors", "commit"),
        repeating(proxy.database, "select 1 as errors"),
        Ledger(proxy.database, writers=2, pause=0.02) as ledger,
    ):
        getattr(target, change)()
        until(lambda: proxy.database.one(server) != before, 60, "another server process writes", pause=0.3)
        target.settle()
        ledger.wait_for_more()
        print("the longest pause:", ledger.check().longest_silence_s)
        assert not ledger.errors()


def test_a_failover_ends_a_long_transaction_and_a_pinned_session(target, proxy):
    with proxy.database.connect() as slow, proxy.database.connect() as pinned, idle_client(proxy):
        pinned.execute("create temporary table scratch (n int)")
        slow.execute("begin")
        slow.execute("insert into marks values (1)")
        began = time.monotonic()
        target.failover()
        assert time.monotonic() - began >= GRACE_S
        with proxy.fails("rolled back"):
            slow.execute("commit")
        with proxy.fails("session state that cannot move"):
            pinned.execute("select n from scratch")
    assert proxy.database.one("select count(*) from marks where n = 1") == 0


def test_a_reader_endpoint_never_leads_to_the_writer_and_outlasts_reboots(target, proxy, readers):
    with proxy.fails("(?i)read.only"):
        readers.ask("insert into marks values (2)")
    if target.cluster:
        proxy.database.ask("insert into marks values (2)")
        readers.wait("select count(*) from marks where n = 2", 1)
        with repeating(readers, "begin", "select 1", "commit"):
            for reader in target.clusters.readers("shop"):
                target.api.reboot_db_instance(DBInstanceIdentifier=reader)
                target.clusters.wait_instance(reader)
                target.settle()


@pytest.mark.always("README: nothing is sent twice", only="postgres")
def test_a_killed_zone_fails_only_the_work_that_was_under_way(target, proxy):
    zone, connect = target.zone(), proxy.database.connect
    with (
        idle_client(proxy),
        connect() as open_transaction,
        connect() as busy,
        ThreadPoolExecutor() as threads,
        Ledger(proxy.database, writers=2) as ledger,
    ):
        open_transaction.execute("begin")
        open_transaction.execute("insert into marks values (3)")
        running = proxy.start_slow(threads, busy)
        faults.kill_zone(target.region, zone)
        assert code_of(running.exception()) == proxy.pick("08007", 1180)
        ledger.wait_for_more()
        with proxy.fails("rolled back") as raised:
            open_transaction.execute("commit")
        assert code_of(raised.value) == proxy.pick("08006", 1053)
        ledger.check()
        assert all("outcome is unknown" in error for error in ledger.errors())
    assert proxy.database.one("select count(*) from marks where n = 3") == 0
    target.region.zone("start", zone)


def test_a_managed_master_secret_rotates_under_its_clients(target, proxy):
    secret = target.modify(ManageMasterUserPassword=True)["MasterUserSecret"]["SecretArn"]
    proxy.api.modify_db_proxy(DBProxyName=proxy.name, Auth=[{"SecretArn": secret}])

    def take_new_password():
        def stored():
            return json.loads(proxy.secrets.get_secret_value(SecretId=secret)["SecretString"])["password"]

        until(lambda: stored() != proxy.direct.parameters["password"], 60, "the secret has another password")
        proxy.direct.parameters["password"] = proxy.database.parameters["password"] = stored()
        proxy.direct.serves()
        target.settle()

    take_new_password()
    with repeating(proxy.database, "select 1"):
        target.modify(RotateMasterUserPassword=True)
        take_new_password()
        assert proxy.database.one("select 1") == 1
