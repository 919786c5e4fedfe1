"""An endpoint's address follows its primary, and no host answers at it beside the holder."""

import contextlib
import ipaddress
import select
import shutil
import socket
import ssl
import subprocess
import threading
import urllib.parse

import boto3
import botocore.exceptions
import psycopg
import pytest
import redis

from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, primary_of
from harness.database import Database
from harness.host_losses import (
    RESUMED_S,
    WaitingClient,
    cut_off,
    isolated,
    killed,
    lost,
    paused,
    plain,
    stopped,
    unplugged,
)
from harness.host_region import DATA, HOSTS
from harness.installed import is_direct
from harness.items import dynamodb, make_table
from harness.network import POOL, STRANGER, holders, network_region, watch_holders
from harness.page import CLIENT, NODES
from harness.poll import holds, until

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces"),
    pytest.mark.rotates("sets up hosts of its own"),
    pytest.mark.timeout(400),
]

ERRORS = (psycopg.Error, redis.RedisError, botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError)


class Application:
    """Writes again and again with its driver's defaults, and connects anew after an error."""

    def __init__(self, connect):
        self.writes, self._stop = 0, threading.Event()
        self._thread = threading.Thread(target=self._run, args=(connect,), daemon=True)
        self._thread.start()

    def _run(self, connect):
        while not self._stop.wait(0.05):
            with contextlib.suppress(*ERRORS):
                write = connect()
                while not self._stop.wait(0.05):
                    write()
                    self.writes += 1

    def close(self):
        self._stop.set()


def inserter(database):
    connection = psycopg.connect(**plain(database), autocommit=True)
    return lambda: connection.execute("insert into t default values")


def psql(database):
    words = ["psql", "-qX", psycopg.conninfo.make_conninfo(**plain(database)), "-c", "insert into t default values"]
    if subprocess.run(words, capture_output=True, check=False).returncode:
        raise psycopg.OperationalError


def wait_writes(applications):
    # One write may have been answered before.
    before = {name: application.writes + 1 for name, application in applications.items()}
    silent = []

    def all_write():
        silent[:] = [name for name, application in applications.items() if application.writes <= before[name]]
        return not silent

    with contextlib.suppress(AssertionError):
        until(all_write, RESUMED_S, "all write")
    assert not silent, f"no writes within {RESUMED_S} s: {silent}"


@pytest.fixture(scope="module")
def region():
    with network_region(options=f"--floating-addresses {POOL}") as region, watch_holders(region.hosts, POOL):
        yield region


@pytest.fixture(scope="module")
def orders(region):
    orders = Database(region, Rds(region).create("orders", MultiAZ=True))
    orders.ask("create table t (id serial)")
    region.wait_whole()
    return orders


@pytest.mark.always("an endpoint outlives its host")
def test_the_primarys_host_has_the_address_and_a_waiting_client_learns_of_its_loss(region, orders):
    assert ipaddress.ip_address(orders.host) in ipaddress.ip_network(POOL)
    assert orders.port == 5432
    assert region.warnings() == ""
    old = region.primary_host("orders")
    region.wait_held(orders.host, old)
    until(lambda: is_direct(orders), 10, "connections reach the engine directly")
    waiting = WaitingClient(orders)
    with lost(region, unplugged, old):
        assert waiting.is_woken()
        orders.wait("select pg_is_in_recovery()", False)
        region.wait_held(orders.host, region.primary_host("orders"))


@pytest.fixture(scope="module")
def applications(region, orders):
    cache = primary_of(Caches(region).create_group("carts"))
    clusters = Clusters(region)
    clusters.create("shop", members=2)
    shop = clusters.database("shop")
    shop.ask("create table t (id serial)")
    make_table(dynamodb(region), "items")
    env = region.env()
    keys = {"aws_access_key_id": env["AWS_ACCESS_KEY_ID"], "aws_secret_access_key": env["AWS_SECRET_ACCESS_KEY"]}
    items = boto3.client("dynamodb", "us-east-1", endpoint_url=env["AWS_ENDPOINT_URL"], **keys)
    carts = redis.Redis(cache["Address"], cache["Port"])
    region.wait_whole()
    connectors = {
        "psycopg": lambda: inserter(orders),
        "psql": lambda: lambda: psql(orders),
        "Aurora": lambda: inserter(shop),
        "redis-py": lambda: lambda: carts.incr("count"),
        "boto3": lambda: lambda: items.put_item(TableName="items", Item={"id": {"S": "one"}}),
    }
    with contextlib.ExitStack() as stack:
        yield {name: stack.enter_context(contextlib.closing(Application(it))) for name, it in connectors.items()}


@pytest.mark.parametrize("host", HOSTS)
@pytest.mark.parametrize("fault", [killed, unplugged])
def test_all_four_services_go_on_after_the_loss_of_any_host(region, applications, fault, host):
    wait_writes(applications)
    with lost(region, fault, host):
        wait_writes(applications)


@pytest.mark.parametrize("fault", [paused, cut_off, stopped, killed])
def test_a_former_holder_gives_up_the_address_and_its_clients(region, orders, applications, fault):
    old = region.primary_host("orders")
    waiting = WaitingClient(orders)
    with lost(region, fault, old):
        assert waiting.is_woken()
        wait_writes(applications)
    assert region.primary_host("orders") != old
    region.wait_held(orders.host, region.primary_host("orders"))
    wait_writes(applications)


@pytest.mark.parametrize("fault", [paused, cut_off, isolated])
def test_a_client_that_connects_to_a_holder_which_is_already_lost_is_woken(region, orders, fault):
    until(lambda: is_direct(orders), 10, "the primary's host has the address")
    with lost(region, fault, region.primary_host("orders")):
        late = socket.create_connection((orders.host, orders.port), 1)
        late.settimeout(RESUMED_S)
        with late, pytest.raises(ConnectionResetError):
            late.recv(1)


def test_a_client_behind_a_stateful_firewall_is_woken(region, orders):
    region.drop(CLIENT, "ct state invalid")
    try:
        waiting = WaitingClient(orders)
        with lost(region, unplugged, region.primary_host("orders")):
            assert waiting.is_woken()
    finally:
        region.drop(CLIENT)


def test_a_multi_az_clusters_reader_endpoint_leaves_a_silent_reader(region):
    clusters = Clusters(region)
    clusters.ENGINE = "postgres"
    clusters.create("books", members=0, DBClusterInstanceClass="db.m5d.large", AllocatedStorage=100, StorageType="gp3")
    region.wait_whole()
    reader = clusters.database("books", reader=True)
    readers = {NODES[clusters.zone(instance)] for instance in clusters.readers("books")}

    def session_on(host):
        session = psycopg.connect(**plain(reader), autocommit=True)
        server = session.execute("select host(inet_server_addr())").fetchone()[0]
        return (server == host or holders(region.hosts, server) == [host]) and session

    def is_in_sync(host):
        rows = [row for row in region.status()["resources"] if row["id"].startswith("books-")]
        return any(row["in_sync"] for row in rows if NODES[row["zone"]] == host)

    # Commits wait for one of the two, whose loss is noticed in another way.
    for silent in sorted(readers):
        session = until(lambda silent=silent: session_on(silent), 30, "a session reaches the reader")
        with lost(region, unplugged, silent):
            # Keepalives would end an idle connection, but not one with data on its way.
            session.pgconn.send_query(b"select 1")
            assert select.select([session.fileno()], [], [], RESUMED_S)[0]
            until(lambda silent=silent: not is_in_sync(silent), RESUMED_S, "status shows the loss")


def test_a_rehearsed_restore_does_not_share_the_originals_addresses(region, orders):
    shutil.copy(region.data(HOSTS[0]) / "archive.key", region.key)
    hosts = f"{STRANGER} 10.0.2.8 10.0.3.8"
    config = region.folder / "rehearsal.toml"
    config.write_text(f'floating_addresses = ["{POOL}"]\n{region.config.read_text()}')
    command = f"! timeout 30 quorate restore --key {region.key} --config {config} --hosts {hosts} {DATA} 2>&1"
    refusal = region.hosts.run(STRANGER, command)
    assert "the original region may still run" in refusal
    assert "Nothing was changed" in refusal


def test_a_stopped_host_leaves_nothing_in_its_kernel(region):
    until(lambda: "dup to" in region.hosts.run(HOSTS[0], "nft list ruleset 2>&1"), 10, "SYNs are copied")
    with lost(region, stopped, HOSTS[0]):
        assert "quorate" not in region.hosts.run(HOSTS[0], "nft list ruleset; ip address")


def test_a_planned_failover_takes_the_address_along(region, orders):
    old = region.primary_host("orders")
    Rds(region).api.reboot_db_instance(DBInstanceIdentifier="orders", ForceFailover=True)
    until(lambda: region.primary_host("orders") != old, 30, "another host has the primary")
    region.wait_held(orders.host, region.primary_host("orders"))
    orders.wait("select pg_is_in_recovery()", False)
    region.wait_whole()


def test_the_api_has_an_address_of_its_own_in_its_certificate(region):
    api = urllib.parse.urlsplit(region.env()["AWS_ENDPOINT_URL"])
    assert api.hostname == region.network()["api"]
    trusting = ssl.create_default_context(cafile=region.ca_file())
    with trusting.wrap_socket(socket.create_connection((api.hostname, api.port), 10), server_hostname=api.hostname):
        pass


def test_an_instance_without_a_standby_serves_without_a_quorum_and_after_a_restart(region):
    lone = Database(region, Rds(region).create("lone"))
    home = region.primary_host("lone")
    region.wait_held(lone.host, home)
    others = [host for host in HOSTS if host != home]
    waiting = WaitingClient(lone)
    region.kill(*others)
    holds(lambda: lone.one("select 1") == 1, 6, "the instance serves")
    region.start(*others)
    region.wait_whole()
    assert not waiting.is_woken(0)
    region.kill(home)
    region.start(home)
    assert waiting.is_woken()
    lone.serves()


# It comes last, since the applications keep the API's former address.
def test_a_machine_that_takes_an_address_in_silence_is_reported(region, orders):
    api = region.network()["api"]
    region.hosts.run(STRANGER, f"ip address add {api}/16 dev eth0")
    try:
        until(lambda: f"Another machine answers at: {api}" in region.warnings(), 30, "status warns")
        assert api in region.quorate("endpoints", "move", "api")
        assert region.network()["api"] != api
        until(lambda: region.warnings() == "", 10, "no warning is left")
        assert "orders" in Rds(region).identifiers()
    finally:
        region.hosts.run(STRANGER, f"ip address del {api}/16 dev eth0")
