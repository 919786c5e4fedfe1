"""Connections that reach an engine without a relay, where the kernel hands them over, and the same through the relay."""

import os
import socket
import threading
import time

import psycopg
import pytest
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, connect, primary_of
from harness.database import Database
from harness.faults import member, wait_in_sync
from harness.poll import holds, until

pytestmark = pytest.mark.rotates("details of connections, beyond the main path")

CUT_S = 20


def is_direct(region):
    return region.json("status")["direct_connections"]


def reaches(connection):
    """Whether the server sees the client's own socket."""
    port = connection.execute("select inet_client_port()").fetchone()[0]
    with socket.socket(fileno=os.dup(connection.fileno())) as own:
        return port == own.getsockname()[1]


def wait_for_the_end(connection):
    with pytest.raises(psycopg.OperationalError):
        until(lambda: connection.execute("select false").fetchone()[0], CUT_S, "the connection ends")


@pytest.fixture(scope="module")
def steered(region):
    if not is_direct(region):
        pytest.skip("this kernel, or this user's rights, let nobody hand connections over")
    return region


def test_a_paused_primarys_clients_are_cut_and_find_the_new_one(steered):
    """The primary does nothing any more: it is the kernel that ends its connections."""
    rds = Rds(steered)
    database = Database(steered, rds.create("orders", MultiAZ=True))
    wait_in_sync(steered, "orders")
    with database.connect() as connection:
        assert reaches(connection)
        zone = member(steered, "orders", "primary")["zone"]
        steered.run("zone", "pause", zone)
        began = time.monotonic()
        with pytest.raises(psycopg.OperationalError):
            connection.execute("select 1")
        assert time.monotonic() - began < CUT_S
    database.serves()
    steered.run("zone", "resume", zone)
    wait_in_sync(steered, "orders")
    # Whoever comes now is led to the new primary.
    with database.connect() as connection:
        assert reaches(connection)


def test_a_server_that_starts_again_is_reached_again(steered):
    """Its clients wait at the relay meanwhile; later ones need none."""
    rds = Rds(steered)
    database = Database(steered, rds.create("lone"))

    def direct():
        with database.connect() as connection:
            return reaches(connection)

    until(direct, CUT_S, "connections are direct", quiet=psycopg.Error)
    with database.connect() as connection:
        rds.api.reboot_db_instance(DBInstanceIdentifier="lone")
        wait_for_the_end(connection)
    database.serves()
    until(direct, CUT_S, "connections are direct again", quiet=psycopg.Error)


def test_a_program_that_has_an_endpoints_address_keeps_its_clients(region):
    """It came while the region was away. Nobody takes its connections or cuts them; the database waits for the address."""
    database = Database(region, Rds(region).create("late"))
    region.stop()
    with socket.create_server((database.host, database.port)) as server:
        server.settimeout(CUT_S)
        before = socket.create_connection((database.host, database.port), timeout=CUT_S)
        taken, _ = server.accept()
        region.start()
        until(lambda: member(region, "late", "primary")["engine"] == "leading", CUT_S, "its engine runs")

        def goes_there():
            with socket.create_connection((database.host, database.port), timeout=CUT_S):
                server.accept()[0].close()
            return True

        holds(goes_there, 2, "connections reach the program", pause=0.1)
        taken.sendall(b"x")
        assert before.recv(1) == b"x"
        before.close()
        taken.close()
    database.serves(within=CUT_S)


def test_caches_are_reached_too(steered):
    group = Caches(steered).create_group("carts", replicas=1)

    def direct():
        with connect(primary_of(group)) as client:
            seen = client.client_info()["addr"]
            address, port = client.connection_pool.get_connection()._sock.getsockname()
            return seen == f"{address}:{port}"

    # The first clients of a new server may come through the relay.
    until(direct, CUT_S, "connections are direct")


@pytest.mark.parametrize("direct", [True, False])
def test_a_statement_on_a_cluster_is_cancelled(make_region, direct):
    region = make_region(direct_connections=direct)
    region.start()
    assert is_direct(region) in (False, direct)
    clusters = Clusters(region)
    clusters.create("shelf", members=1)
    database = clusters.database("shelf")

    def as_the_region_says():
        with database.connect() as connection:
            return reaches(connection) == is_direct(region)

    # The first clients of a new server may come through the relay.
    until(as_the_region_says, CUT_S, "connections go the way that the region tells")
    with database.connect() as connection:
        threading.Timer(0.5, connection.cancel).start()
        with pytest.raises(psycopg.errors.QueryCanceled):
            connection.execute("select pg_sleep(30)")
