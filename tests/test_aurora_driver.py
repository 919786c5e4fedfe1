"""AWS's own driver finds a cluster's members by their names, and the new writer after a failover."""

import sys
from pathlib import Path

import pytest
from harness.aurora import Clusters
from harness.aws import MASTER, PASSWORD
from harness.own_host import Host
from harness.poll import until

pytestmark = pytest.mark.rotates("plays further failovers")

DRIVER = Path(__file__).with_name("aurora_driver.py")
TOLD_S = 20


@pytest.fixture(scope="module")
def host(make_region, tmp_path_factory):
    host = Host(make_region, tmp_path_factory.mktemp("etc"))
    host.dns("--install=hosts")
    return host


@pytest.mark.parametrize("plugin", ["failover", "failover_v2"])
def test_awss_driver_follows_a_failover(host, plugin):
    clusters = Clusters(host.region)
    name = plugin.replace("_", "-")
    clusters.create(name, members=2)
    told = lambda: clusters.describe(name)["Endpoint"]
    until(lambda: told().endswith(".rds.internal"), TOLD_S, "the name is told")
    clusters.wait_running(name)
    # The plugin only tries the readers that it saw before the failover.
    writer = clusters.database(name)
    writer.parameters["hostaddr"] = host.run("getent", "hosts", told()).split()[0]
    until(lambda: writer.one("select count(*) from aurora_replica_status()") == 2, TOLD_S, "the reader is listed")
    members = told().replace(f"{name}.cluster-", "?.")
    env = {**host.region.env(), "MASTER": MASTER, "PASSWORD": PASSWORD}
    ca_file = host.region.ca_file()
    before, after = host.run(sys.executable, DRIVER, told(), ca_file, members, plugin, within=120, **env).split()
    assert before != after == clusters.writer(name)
    clusters.delete(name)
