"""Damaged and hung members of caches."""

import shutil
import signal

import pytest
import redis

from harness import processes
from harness.caches import TOKEN, Caches, connect, engine_pids, follow_slots, primary_of
from harness.damage import content, flip
from harness.damage_steps import copies
from harness.poll import until

pytestmark = pytest.mark.rotates("damages caches")

CLUSTER = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 1, "ClusterMode": "enabled"}
NO_FAILOVER = {"AutomaticFailoverEnabled": False, "MultiAZEnabled": False}
ERRORS = (redis.RedisError, redis.exceptions.RedisClusterException, OSError)


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region()
    region.start()
    return region


@pytest.fixture
def caches(region, whole):
    caches = Caches(region)
    yield caches
    for group in caches.api.describe_replication_groups()["ReplicationGroups"]:
        caches.delete_group(group["ReplicationGroupId"])


def client(group, **more):
    return follow_slots(group) if group["ClusterEnabled"] else connect(primary_of(group), **more)


def wait_cart(group, expected="full", within=60):
    until(lambda: client(group).get("cart") == expected, within, f"the key is {expected}", quiet=ERRORS)


def filled(caches, name, **shape):
    group = caches.create_group(name, **{"replicas": 1, **shape})
    client(group).set("cart", "full")
    until(lambda: len({row["position"] for row in copies(caches.region, name)}) == 1, 30, "all copies have the key")
    return group


def node_of(region, name, role):
    return next(row["node"] for row in copies(region, name) if row["role"].startswith(role))


def primarys_folder(region, name):
    (folder,) = region.node_folder(node_of(region, name, "primary")).glob("caches/*-0001-*")
    return folder


def open_retired(caches, name):
    (copy,) = until(lambda: [row for row in copies(caches.region, name) if row["id"]], 60, "a copy is retired")
    caches.region.run("copies", name, "--open", str(copy["id"]), "--as", f"old-{name}")
    return caches.wait_group(f"old-{name}")


def save_all(region):
    region.stop()
    region.start()
    region.run("wait", within=120)


def test_replicas_keep_their_keys_when_the_primary_comes_back_empty(region, caches):
    group = filled(caches, "emptied", **NO_FAILOVER)
    processes.kill(*engine_pids(region, "emptied", "primary"))
    wait_cart(group, None)
    caches.wait_group("emptied")
    caches.delete_group("emptied", wait=False, FinalSnapshotIdentifier="last")
    until(lambda: any("is not deleted" in event for event in caches.events("emptied")), 30, "the deletion is refused")
    wait_cart(open_retired(caches, "emptied"))


def test_a_replica_takes_over_for_the_final_snapshot(region, caches):
    filled(caches, "closing", **CLUSTER)
    (primary,) = engine_pids(region, "closing", "primary")
    processes.send(primary, signal.SIGSTOP)
    caches.delete_group("closing", wait=False, FinalSnapshotIdentifier="closed")
    processes.kill(primary)
    until(lambda: not caches.exists("closing"), 60, "the cache is gone")
    wait_cart(caches.create_group("reopened", SnapshotName="closed", **CLUSTER))


@pytest.mark.parametrize(("name", "shape"), [("sentinel", {}), ("cluster", CLUSTER), ("wiped", {})])
def test_a_replicas_save_wins_over_the_primarys_damaged_one(region, caches, name, shape):
    group = filled(caches, name, **shape)
    save_all(region)
    file = primarys_folder(region, name) / "data/dump.rdb"
    engines = engine_pids(region, name)
    for pid in engines:
        processes.send(pid, signal.SIGSTOP)
    if name == "wiped":
        shutil.rmtree(file.parents[1])
    else:
        flip(file, content(file).index(b"full"))
    for pid in engines:
        processes.kill(pid)
    wait_cart(group, within=100)
    region.run("wait", within=120)


def test_a_durable_shard_goes_on_from_a_replica_that_is_behind_if_the_operator_says_so(region, caches):
    group = filled(caches, "behind", **CLUSTER, Durability="sync")
    replica, folder = node_of(region, "behind", "replica"), primarys_folder(region, "behind")
    zone = replica.removesuffix("-1")
    region.zone("kill", zone)
    until(lambda: client(group).set("later", "lost"), 60, "the primary goes on alone", quiet=ERRORS)
    file, recorded = max(folder.glob("data/appendonlydir/*.incr.aof")), folder / "extent.json"
    until(lambda: recorded.stat().st_mtime >= file.stat().st_mtime, 20, "its log is recorded")
    region.stop()
    flip(file, content(file).index(b"full"))
    region.start()
    until(lambda: any("damaged" in event for event in caches.events("behind")), 60, "an event names the file")
    tool = ("copies", "behind", "--continue-from", replica, "--accept-loss")
    until(lambda: region.run(*tool, check=False).returncode == 0, 30, "the replica has started", pause=1)
    wait_cart(group)
    region.run("wait", within=120)


def test_a_finding_ends_when_the_files_are_written_anew(region, caches):
    filled(caches, "mended")
    save_all(region)
    file = primarys_folder(region, "mended") / "data/dump.rdb"
    flip(file, content(file).index(b"full"))
    scrub = region.run("scrub", "mended", check=False)
    assert scrub.returncode != 0 and "dump.rdb" in scrub.stdout, scrub
    until(
        lambda: {row["health"] for row in copies(region, "mended")} == {"running", "in sync"}, 60, "no copy is damaged"
    )


def test_a_lost_marker_costs_no_keys(region, caches):
    group = filled(caches, "marker", replicas=0)
    marker = primarys_folder(region, "marker") / "member.json"
    region.stop()
    flip(marker, 5)
    region.start()
    wait_cart(group)


@pytest.mark.parametrize("file", ["dump.rdb", "nodes.conf"])
def test_an_only_copy_that_does_not_start_goes_on_empty_if_the_operator_says_so(region, caches, file):
    name = file.replace(".", "-")
    group = filled(caches, name, **{**CLUSTER, "ReplicasPerNodeGroup": 0, "MultiAZEnabled": False})
    node, path = node_of(region, name, "primary"), primarys_folder(region, name) / "data" / file
    region.stop()
    flip(path, content(path).index(b"full" if file == "dump.rdb" else b"myself"))
    region.start()
    tool = ("copies", name, "--continue-from", node)
    until(lambda: "EMPTY" in region.run(*tool, check=False).stdout, 60, "the loss is named", pause=1)
    region.run(*tool, "--accept-loss")
    wait_cart(group, None)


def test_an_opened_copy_has_what_was_in_memory_and_asks_for_the_token(region, caches):
    login = {"ssl": True, "ssl_ca_certs": region.env()["AWS_CA_BUNDLE"]}
    group = caches.create_group("guarded", replicas=1, TransitEncryptionEnabled=True, AuthToken=TOKEN)
    carts = client(group, password=TOKEN, **login)
    assert (carts.set("cart", "full"), carts.execute_command("WAIT", 1, 5000)) == (True, 1)
    region.run("copies", "guarded", "--rebuild", node_of(region, "guarded", "replica"))
    opened = open_retired(caches, "guarded")
    assert client(opened, password=TOKEN, **login).get("cart") == "full"
    with pytest.raises(redis.AuthenticationError):
        client(opened, **login).get("cart")


def test_a_hung_replica_is_killed_and_so_is_a_hung_primary_that_is_rebooted(region, caches):
    filled(caches, "pair")
    lone = filled(caches, "lone", replicas=0)
    hung = engine_pids(region, "pair", "replica") + engine_pids(region, "lone")
    for pid in hung:
        processes.send(pid, signal.SIGSTOP)
    caches.api.reboot_cache_cluster(CacheClusterId="lone-001", CacheNodeIdsToReboot=["0001"])
    until(lambda: not any(map(processes.runs, hung)), 90, "both engines have ended")
    until(lambda: client(lone).ping(), 30, "the rebooted one answers", quiet=ERRORS)
    region.run("wait", within=120)
