"""Security groups on a host whose kernel does not filter for Quorate."""

import pytest

from harness import faults
from harness.caches import Caches, memcached
from harness.host_region import DATA, HOSTS
from harness.network import network_region, served
from harness.page import CLIENT
from harness.poll import until

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces"),
    pytest.mark.rotates("sets up hosts of its own"),
    pytest.mark.timeout(400),
]

# The manual's promise. The command's own start comes before it.
HOLDS_S = 1


def test_the_relay_filters_without_privileges_and_one_setting_closes_by_default():
    with network_region("require_security_groups = true") as region:
        last = HOSTS[2]
        region.hosts.stop(last, 90)
        region.hosts.start(last, f"setpriv --bounding-set -net_admin quorate host {DATA}")
        region.wait_whole()
        at = Caches(region).create_memcached("pages", SecurityGroupIds=["sg-app"])["ConfigurationEndpoint"]
        places = {(host, at["Port"]) for host in HOSTS}
        assert not served(region, CLIENT, places)
        assert region.network()["open_to_all"] == []
        until(lambda: "do not protect the engines' own ports" in region.quorate("status"), 10, "status warns")
        region.quorate("security-group", "allow", "sg-app", "10.0.0.9/31")
        until(lambda: served(region, CLIENT, places) == places, HOLDS_S, "the client passes")
        client = memcached(at | {"Address": last})
        assert client.version()
        region.quorate("security-group", "allow", "sg-app", "10.0.0.1")
        region.quorate("security-group", "revoke", "sg-app", "10.0.0.8/31")
        with pytest.raises(Exception, match=r"reset|^$"):
            until(lambda: not client.version(), HOLDS_S, "the relay cuts the connection")
        assert not served(region, CLIENT, places)
