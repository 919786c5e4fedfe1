"""A region that stops, in order or not, comes back with its caches."""

import re
import shutil
import signal

import pytest
from redis.exceptions import RedisClusterException, RedisError

from harness import processes
from harness.caches import Caches, connect, follow_slots, memcached, primary_of
from harness.poll import holds, until

pytestmark = pytest.mark.rotates("plays rounds of faults")

KEYS = 200


@pytest.fixture(scope="module")
def caches(region):
    return Caches(region)


@pytest.fixture(scope="module")
def made(caches):
    caches.create_group("plain", wait=False)
    caches.create_group("slots", NumNodeGroups=3, ReplicasPerNodeGroup=1, replicas=1, wait=False)
    caches.create_memcached("pages", wait=False)
    plain, slots = caches.wait_group("plain"), caches.wait_group("slots")
    client = connect(primary_of(plain))
    for n in range(KEYS):
        client.set(f"k:{n}", n)
        follow_slots(slots).set(f"k:{n}", n) if n % 20 == 0 else None
    assert client.wait(2, 10_000) == 2
    return plain, slots, caches.wait_cluster("pages")


def all_serve(caches, made):
    plain, slots, pages = made
    caches.wait_group("plain")
    caches.wait_group("slots")
    caches.wait_cluster("pages")
    client = connect(primary_of(plain))
    until(lambda: client.info("replication")["connected_slaves"] == 2, 60, "both replicas follow")
    client.set("again", "1")
    assert follow_slots(slots).set("again", "1")
    assert memcached(pages["ConfigurationEndpoint"]).set("again", "1")


def test_a_region_that_stopped_in_order_has_everything(region, caches, made):
    region.stop()
    region.start()
    # The statuses are what the catalog last said: an answer of each cache counts.
    until(lambda: connect(primary_of(made[0]), socket_timeout=2).ping(), 60, "the group serves", quiet=(Exception,))
    until(lambda: follow_slots(made[1]).ping(), 60, "the cluster serves", quiet=(Exception,))
    all_serve(caches, made)
    client = connect(primary_of(made[0]))
    assert [client.get(f"k:{n}") for n in range(KEYS)] == [str(n) for n in range(KEYS)]
    cluster = follow_slots(made[1])
    assert [cluster.get(f"k:{n}") for n in range(0, KEYS, 20)] == [str(n) for n in range(0, KEYS, 20)]


def test_a_region_whose_nodes_are_all_killed_serves_again(region, caches, made):
    for zone in ("us-east-1a", "us-east-1b", "us-east-1c"):
        region.zone("kill", zone)
    for zone in ("us-east-1a", "us-east-1b", "us-east-1c"):
        region.zone("start", zone)
    # What nobody had on disk is gone, as in AWS; the groups are whole again.
    until(lambda: connect(primary_of(made[0]), socket_timeout=2).ping(), 90, "the group serves", quiet=(Exception,))
    until(lambda: follow_slots(made[1]).set("k", "v"), 90, "the cluster serves", quiet=(Exception,))
    all_serve(caches, made)


@pytest.mark.parametrize("moved", [False, True], ids=["known", "moved"])
def test_a_replica_follows_again_whose_file_of_the_cluster_is_of_the_past(region, caches, made, moved):
    """As a power cut leaves it: the replica has its data, and does not know that it is one; nor, perhaps, where its primary is."""
    region.stop()
    files = region.data.glob("regions/*/nodes/*/caches/*/data/nodes.conf")
    replica = next(file for file in files if "myself,slave" in file.read_text())

    def roles():
        return replica.read_text().replace(",nofailover", "")

    now = roles()
    primary = re.search(r"myself,slave (\S+)", now).group(1)
    past = re.sub(r"myself,slave \S+ (\d+) (\d+) \d+", r"myself,master - \1 \2 0", now)
    if moved:
        past = re.sub(rf"^({primary} [\d.]+):\d+@\d+", r"\1:1@2", past, flags=re.MULTILINE)
    assert past != now and (replica.parent / "dump.rdb").exists()
    replica.write_text(past)
    region.start()
    until(lambda: follow_slots(made[1]).ping(), 60, "the cluster serves", quiet=(Exception,))
    all_serve(caches, made)
    until(lambda: f"myself,slave {primary}" in roles(), 30, "it is a replica again")


def test_a_zone_that_is_paused_costs_a_cluster_no_confirmed_write(region, caches, made, whole):
    rows = region.json("status")["regions"][0]["resources"]
    zone = next(r["zone"] for r in rows if r["id"].startswith("slots-0001") and r["role"] == "primary")
    client = follow_slots(made[1])
    for n in range(50):
        client.set(f"p:{n}", n)
        node = client.get_node_from_key(f"p:{n}")
        assert client.get_redis_connection(node).wait(1, 10_000) == 1
    region.zone("pause", zone)

    def led_elsewhere():
        rows = region.json("status")["regions"][0]["resources"]
        mine = [r for r in rows if r["id"].startswith("slots-") and r["role"] == "primary"]
        return len(mine) == 3 and all(r["zone"] != zone for r in mine)

    until(led_elsewhere, 60, "all shards are led from other zones")
    region.zone("resume", zone)
    caches.wait_group("slots")

    def everything():
        client = follow_slots(made[1])
        return [client.get(f"p:{n}") for n in range(50)] == [str(n) for n in range(50)]

    # The engines that were paused are ended and begin again: who asks one of them meanwhile is turned away.
    until(everything, 60, "every confirmed write is there", quiet=(RedisError, RedisClusterException))


def test_hosts_that_restart_one_after_another_cost_no_write(region, caches, whole):
    """The replica comes back with what it had, before the primary does with all that came since."""
    group = caches.create_group("rolled", replicas=1)
    rows = region.json("status")["regions"][0]["resources"]
    zones = {r["role"]: r["zone"] for r in rows if r["id"].startswith("rolled-")}
    members = group["NodeGroups"][0]["NodeGroupMembers"]
    replica = next(m for m in members if m["CurrentRole"] == "replica")["ReadEndpoint"]
    client = connect(primary_of(group))
    client.set("early", "1")
    assert client.wait(1, 10_000) == 1
    stop_node(region, zones["replica"])
    for n in range(KEYS):
        client.set(f"late:{n}", n)
    stop_node(region, zones["primary"])
    region.zone("start", zones["replica"])
    role = lambda: connect(replica, socket_timeout=2).info("replication")["role"]
    until(role, 60, "the replica answers", quiet=(RedisError,))
    holds(lambda: role() == "slave", 8, "it lacks what came since, and does not lead")
    region.zone("start", zones["primary"])
    kept = lambda: connect(primary_of(group), socket_timeout=2).get(f"late:{KEYS - 1}")
    until(kept, 90, "the last write is there", quiet=(RedisError,))
    caches.wait_group("rolled")


def stop_node(region, zone):
    """In order, as when its host restarts."""
    node = next(row["node"] for row in region.zones() if row["zone"] == zone)
    pid = region.node_pid(node)
    processes.send(pid, signal.SIGTERM)
    until(lambda: not processes.runs(pid), 60, f"{node} has stopped")
    # `quorate up` would start it again after a second.
    region.zone("kill", zone)


def test_a_sentinel_that_lost_its_disk_is_found_again_and_is_not_ahead(region, caches, made, whole):
    """One with a later epoch would ignore the others' election, and win a second one."""

    def configurations():
        return [file.read_text() for file in region.data.glob("regions/*/nodes/*/caches/sentinel/**/*.conf")]

    def epochs():
        return [int(epoch) for epoch in re.findall(r'current-epoch"? "?(\d+)', "".join(configurations()))]

    caches.api.test_failover(ReplicationGroupId="slots", NodeGroupId="0001")
    caches.wait_group("slots")
    stop_node(region, "us-east-1c")
    (folder,) = region.data.glob("regions/*/nodes/us-east-1c-1/caches/sentinel")
    shutil.rmtree(folder)
    region.zone("start", "us-east-1c")

    def all_know_each_other():
        said = "".join(configurations())
        ports = re.findall(r'(?m)^port "?(\d+)', said)
        return len(ports) == 3 and sorted(re.findall(r"known-sentinel plain \S+ (\d+)", said)) == sorted(ports * 2)

    until(all_know_each_other, 60, "each Sentinel knows where the others are")
    assert sorted(epochs())[1] == max(epochs())
