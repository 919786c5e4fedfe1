"""Where endpoints are: at the usual port, each database at an address that leads to it alone."""

import socket
import time

import pytest
from harness import ports
from harness.aurora import Clusters
from harness.aws import Rds, error_of
from harness.caches import Caches, connect, primary_of, reader_of
from harness.database import Database
from harness.poll import until

pytestmark = pytest.mark.rotates("details of connections, beyond the main path")

PORTS = 24


def at(endpoint):
    return endpoint["Address"], endpoint["Port"]


def test_databases_have_the_usual_port_each(region, rds):
    """The second one, too; certificates hold their addresses, and nothing moves when the region starts again."""
    for name in ("one", "two"):
        rds.ask_create(name, DBName=name)
    both = [Database(region, rds.wait_available(name), name=name) for name in ("one", "two")]
    assert [database.port for database in both] == [5432, 5432]
    assert both[0].host != both[1].host
    # Programs that know the port alone reach the first one.
    assert "127.0.0.1" in [database.host for database in both]
    region.stop()
    region.start()
    for database in both:
        database.wait("select current_database()", database.identifier)
        assert at(rds.describe(database.identifier)["Endpoint"]) == (database.host, 5432)


def test_an_instance_moves_to_a_port_that_another_one_has(region, rds):
    with socket.create_server(("127.0.0.1", 0)) as busy:
        port = busy.getsockname()[1]
        first = Database(region, rds.modify("one", DBPortNumber=port), name="one")
        second = Database(region, rds.modify("two", DBPortNumber=port), name="two")
        assert (first.port, second.port) == (port, port) and first.host != second.host
        for database in (first, second):
            database.wait("select current_database()", database.identifier)


def test_caches_have_the_usual_port_each(region):
    caches = Caches(region)
    for name in ("jobs", "pages"):
        caches.create_group(name, replicas=1, wait=False)
    groups = [caches.wait_group(name) for name in ("jobs", "pages")]
    members = [member["ReadEndpoint"] for group in groups for member in group["NodeGroups"][0]["NodeGroupMembers"]]
    endpoints = [at(endpoint) for endpoint in [*map(primary_of, groups), *map(reader_of, groups), *members]]
    assert {port for _, port in endpoints} == {6379}
    assert len(set(endpoints)) == len(endpoints) == 8
    for group in groups:
        connect(primary_of(group)).set("name", group["ReplicationGroupId"])
        assert connect(primary_of(group)).get("name") == group["ReplicationGroupId"]
    nodes = caches.create_memcached("sessions", nodes=2)["CacheNodes"]
    assert [node["Endpoint"]["Port"] for node in nodes] == [11211, 11211]


def test_a_reader_endpoint_is_a_plain_host(region):
    """As people put it into a connection string, with the cluster's port."""
    clusters = Clusters(region)
    found = clusters.create("shelf", members=0)
    assert found["Port"] == 5432
    hosts = {found["Endpoint"], found["ReaderEndpoint"]}
    assert len(hosts) == 2 and not any(":" in host for host in hosts)
    made = clusters.api.create_db_cluster_endpoint(
        DBClusterIdentifier="shelf", DBClusterEndpointIdentifier="reports", EndpointType="ANY"
    )
    assert ":" not in made["Endpoint"] and made["Endpoint"] not in hosts


# One address for all, where a configuration says so.


@pytest.fixture(scope="module")
def narrow(make_region):
    first = ports.free_run(PORTS)
    region = make_region(endpoint_ports=[first, first + PORTS - 1])
    region.start()
    return region


def test_ports_are_given_as_asked_and_never_twice(narrow):
    """The port asked for when it is free; one of the range when another program or instance has it."""
    rds, first = Rds(narrow), narrow.settings["endpoint_ports"][0]
    free, taken = ports.free_port(), ports.free_port()
    with socket.create_server(("127.0.0.1", taken)):
        rds.ask_create("port-1", Port=free)
        rds.ask_create("port-2", Port=free)
        rds.ask_create("port-3", Port=taken)
        given = [at(rds.wait_available(f"port-{n}")["Endpoint"]) for n in (1, 2, 3)]
    assert given[0] == ("127.0.0.1", free)
    assert len(set(given)) == 3 and all(host == "127.0.0.1" and port >= first for host, port in given[1:])


def test_a_port_is_not_taken_from_another_instance(narrow):
    """Whoever comes to a port must find the same database there."""
    rds = Rds(narrow)
    own, other = (rds.describe(name)["Endpoint"]["Port"] for name in ("port-1", "port-2"))
    code, status, message = error_of(rds.api.modify_db_instance, DBInstanceIdentifier="port-2", DBPortNumber=own)
    assert (code, status) == ("InvalidParameterValue", 400) and str(own) in message
    free = ports.free_port()
    with socket.create_server(("127.0.0.1", 0)) as busy:
        port = busy.getsockname()[1]
        code, _, _ = error_of(rds.api.modify_db_instance, DBInstanceIdentifier="port-2", DBPortNumber=port)
        assert code == "InvalidParameterValue"
    # A port changes at once, and takes no pending change along.
    window = "{0}:01:00-{0}:02:00".format(time.strftime("%a", time.gmtime(time.time() + 3 * 86_400)))
    pending = {"AllocatedStorage": 50, "CACertificateIdentifier": "rds-ca-rsa4096-g1"}
    later = {**pending, "PreferredMaintenanceWindow": window, "PreferredBackupWindow": "05:00-06:00"}
    rds.api.modify_db_instance(DBInstanceIdentifier="port-2", DBPortNumber=free, **later)
    until(lambda: rds.describe("port-2")["Endpoint"]["Port"] != other, 60, "the instance has moved")
    moved = rds.wait_available("port-2")
    assert moved["PendingModifiedValues"] == pending
    assert pending.items() <= rds.modify("port-2").items()
    assert moved["Endpoint"]["Port"] == free != other
    assert Database(narrow, rds.describe("port-1")).one("select current_database()") == "shop"
