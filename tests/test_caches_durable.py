"""Durable caches: no acknowledged write is lost, and no client reads one that can still be."""

import os
import signal

import pytest
import redis

from harness import roots
from harness.aws import error_of
from harness.caches import Caches, ClusterLedger, connect, engine_pids, follow_slots, members
from harness.poll import until

pytestmark = pytest.mark.rotates("plays rounds of faults")

ONE_SHARD = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 1, "ClusterMode": "enabled"}


@pytest.fixture(scope="module")
def caches(make_region):
    region = make_region()
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    region.start()
    return Caches(region)


def wait_effective(caches, name, durability="sync"):
    def is_in_force():
        group = caches.group(name)
        return group if (group["Status"], group["EffectiveDurability"]) == ("available", durability) else None

    return until(is_in_force, 120, f"{name} is {durability}")


def own_client(caches, name, role, **more):
    ip, port = members(caches.region, name, role)[0]["address"].rsplit(":", 1)
    return connect({"Address": ip, "Port": int(port)}, retry=None, **more)


def test_no_write_is_lost_with_a_zone_or_with_all_processes(caches):
    region, form = caches.region, {"NumNodeGroups": 2, "ReplicasPerNodeGroup": 1}
    group = caches.create_group("ledger", Engine="valkey", Durability="sync", **form)
    assert (group["Durability"], group["EffectiveDurability"]) == ("sync", "sync")
    with ClusterLedger(group, wait=False, pause=0) as ledger:
        for fault, repair in (("kill", "start"), ("pause", "resume")):
            zone = caches.primary_zone("ledger")
            ledger.wait_for_more(100)
            region.zone(fault, zone)
            until(lambda gone=zone: all(m["zone"] != gone for m in members(region, "ledger", "primary")), 60, "it left")
            ledger.wait_for_more(100)
            assert caches.group("ledger")["EffectiveDurability"] == "disabled"
            region.zone(repair, zone)
            wait_effective(caches, "ledger")

        before = [row["id"] for row in members(region, "ledger", "primary")]
        caches.api.test_failover(ReplicationGroupId="ledger", NodeGroupId="0001")
        until(lambda: [row["id"] for row in members(region, "ledger", "primary")] != before, 60, "it handed over")
        wait_effective(caches, "ledger")

        ledger.wait_for_more(100)
        for pid in engine_pids(region, "ledger"):
            os.kill(pid, signal.SIGKILL)
        ledger.wait_for_more(100)
        wait_effective(caches, "ledger")
    assert ledger.lost() == []
    assert any("one zone only" in told for told in caches.events("ledger"))
    caches.delete_group("ledger")


def test_a_write_that_no_replica_has_is_neither_acknowledged_nor_read(caches):
    caches.create_group("held", Durability="sync", **ONE_SHARD)
    writer, reader = (own_client(caches, "held", "primary", socket_timeout=0.5) for _ in range(2))
    patient = own_client(caches, "held", "primary")
    assert patient.set("k", "safe") and reader.get("k") == "safe"
    replica = own_client(caches, "held", "replica", single_connection_client=True)
    assert replica.execute_command("READONLY") and replica.get("k") == "safe"

    [pid] = engine_pids(caches.region, "held", "replica")
    os.kill(pid, signal.SIGSTOP)
    try:
        with pytest.raises(redis.TimeoutError):
            writer.set("k", "at risk")
        with pytest.raises(redis.TimeoutError):
            reader.get("k")
        # The primary goes on alone once nobody could be promoted, and says so.
        assert patient.get("k") == "at risk"
        assert caches.group("held")["EffectiveDurability"] == "disabled"
        assert not members(caches.region, "held", "replica")[0]["in_sync"]
    finally:
        os.kill(pid, signal.SIGCONT)
    wait_effective(caches, "held")
    caches.delete_group("held")


def test_durability_is_switched_and_restored_with_all_data(caches):
    api = caches.api
    group = caches.create_group("later", **ONE_SHARD)
    follow_slots(group).set("first", 1, ex=3_600)
    for durability in ("sync", "async", "disabled"):
        api.modify_replication_group(ReplicationGroupId="later", Durability=durability, ApplyImmediately=True)
        follow_slots(wait_effective(caches, "later", durability)).set(durability, 1)
    api.create_snapshot(ReplicationGroupId="later", SnapshotName="later")
    caches.wait_group("later")
    caches.delete_group("later", wait=False)

    copy = caches.create_group("copy", SnapshotName="later", Durability="async", **ONE_SHARD)
    wider = {"ReplicationGroupId": "copy", "NodeGroupCount": 2, "ApplyImmediately": True}
    assert "only on Valkey 8" in error_of(api.modify_replication_group_shard_configuration, **wider)[2]
    follow_slots(copy).set("last", 1)
    pids = engine_pids(caches.region, "copy")
    for pid in pids:
        os.kill(pid, signal.SIGKILL)

    def keys():
        return sorted(follow_slots(copy).keys())

    quiet = (redis.RedisError, redis.exceptions.RedisClusterException)
    assert until(keys, 60, "it answers", quiet=quiet) == ["async", "disabled", "first", "last", "sync"]
    caches.delete_group("copy")


def test_durability_needs_cluster_mode_and_a_replica(caches):
    for form in ({}, {**ONE_SHARD, "ReplicasPerNodeGroup": 0, "MultiAZEnabled": False}):
        code, _, message = error_of(caches.create_group, identifier="odd", Durability="sync", **form)
        assert code == "InvalidParameterCombination" and "Durability needs" in message
