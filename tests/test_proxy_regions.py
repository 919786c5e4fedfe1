"""DB proxies in regions of their own: a cluster that pauses, a dead reader, a crowd, several gateways."""

import contextlib
import resource
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds
from harness.database import Database
from harness.host_region import HOSTS, needs_hosts, three_hosts
from harness.ledger import Ledger
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.page import CLIENT, NODES
from harness.poll import until
from harness.proxies import Proxy, value

pytestmark = pytest.mark.rotates("sets up regions of its own")


@pytest.mark.takes_turns("kind")
@pytest.mark.parametrize("kind", [Clusters, MysqlClusters], ids=lambda kind: kind.NAME)
def test_a_cluster_pauses_under_an_idle_client_and_wakes_for_it(make_region, kind):
    region = make_region(scaling_minute_s=1)
    region.start()
    clusters = kind(region)
    clusters.create("shop", members=0, ServerlessV2ScalingConfiguration={"MinCapacity": 0, "MaxCapacity": 2})
    clusters.add("shop", "shop-1", DBInstanceClass="db.serverless")
    with Proxy("front", clusters.database("shop"), "shop").database.connect(connect_timeout=60) as idle:
        idle.execute("create table marks as select 7 as n")
        until(lambda: not region.mounts(), 120, "the cluster is paused")
        assert value(idle, "select n from marks") == 7


def test_the_only_instance_of_a_replica_cluster_serves_the_read_only_endpoint(make_region):
    region = make_region()
    region.start()
    clusters = Clusters(region)
    arn = clusters.create("shop")["DBClusterArn"]
    clusters.api.create_db_cluster(DBClusterIdentifier="copy", Engine=clusters.ENGINE, ReplicationSourceIdentifier=arn)
    clusters.add("copy", "copy-1")
    Proxy("front", clusters.database("copy"), "copy").readers().wait("select pg_is_in_recovery()", True)


def test_readers_avoid_a_dead_zone(make_region):
    region = make_region(standby_replace_after_ms=120_000)
    region.start()
    clusters = Clusters(region)
    clusters.create("shop", members=0, Engine="postgres", DBClusterInstanceClass="db.m5d.large", AllocatedStorage=100)
    clusters.wait_running("shop")
    readers = Proxy("front", clusters.database("shop"), "shop", pool={"ConnectionBorrowTimeout": 20}).readers()
    faults.kill_zone(region, clusters.zone(clusters.readers("shop")[0]))
    with contextlib.ExitStack() as stack:
        for _ in range(4):
            connection = stack.enter_context(readers.connect())
            connection.execute("begin")
            assert value(connection, "select pg_is_in_recovery()")


def test_5000_clients_fit_a_limit_of_20000_open_files(make_region):
    region = make_region(wrapper=["prlimit", "--nofile=20000"])
    region.start()
    direct = Database(region, Rds(region).create("shop"))
    # With MD5 and without TLS, the logins take seconds instead of minutes.
    proxy = Proxy("front", direct, auth={"ClientPasswordAuthType": "POSTGRES_MD5"}).wait_available()
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(20) as threads:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, (soft, hard))
        clients = [stack.enter_context(proxy.database.connect(sslmode="disable")) for _ in range(5_000)]
        backends = set(threads.map(lambda client: value(client, "select pg_backend_pid()"), clients))
        assert len(backends) <= 50
        assert direct.one("select pg_backend_pid()") not in backends


@pytest.mark.parametrize(("engine", "kind"), [("postgres", Database), ("mariadb", MysqlDatabase)])
def test_a_client_beyond_the_limit_is_told_why(make_region, engine, kind):
    # This leaves an endpoint 128 clients.
    region = make_region(wrapper=["prlimit", "--nofile=1024"])
    region.start()
    database = Proxy("front", kind(region, Rds(region).create("shop", Engine=engine))).wait_available().database
    plain = {"sslmode": "disable"} if kind is Database else {}
    with contextlib.ExitStack() as stack:
        for _ in range(130):
            stack.enter_context(socket.create_connection((database.host, database.port)))
        with pytest.raises(database.ERRORS, match="too many client connections"):
            database.connect(**plain)
    database.serves()
    region.close()


@needs_hosts
def test_the_clients_of_all_gateways_live_through_both_kinds_of_failover():
    with three_hosts() as region, contextlib.ExitStack() as stack:
        rds = Rds(region.create())
        proxy = Proxy("front", Database(region, rds.create("shop", MultiAZ=True))).wait_available()
        _, standby = faults.wait_in_sync(region, "shop")
        ledgers, idle = {}, {}
        for number, host in enumerate((CLIENT, *HOSTS)):
            database = proxy.at(f"{host}:{proxy.database.port}")
            database.serves()
            idle[host] = stack.enter_context(database.connect())
            ledgers[host] = stack.enter_context(Ledger(database, writers=1, table=f"ledger_{number}", pause=0.02))
        rds.api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)
        faults.wait_primary(region, "shop", standby)
        faults.wait_in_sync(region, "shop")
        for ledger in ledgers.values():
            ledger.wait_for_more()
            assert not ledger.errors()
        ledgers.pop(NODES[standby]).check()
        region.kill(NODES[standby])
        for host, ledger in ledgers.items():
            ledger.wait_for_more()
            ledger.check()
            assert all("outcome is unknown" in error for error in ledger.errors())
            assert value(idle[host], "select 1") == 1
