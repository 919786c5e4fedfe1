"""Each engine in each form, through a cache's whole life. After each step every member holds the same as before."""

import json
import time
from contextlib import closing

import pytest
import redis
from redis.crc import key_slot

from harness import roots
from harness.caches import TOKEN, Caches, connect, members
from harness.poll import until

# A group begins with the first engine, and is upgraded to the second.
UPGRADES = ["redis-7.0-valkey-8.1", "valkey-8.1-valkey-9.1", "redis-7.0-redis-8.0", "redis-8.0-redis-8.8"]
PREFIXES = ("valkey-9.1", "redis-8.8")
CLUSTER = {"NumNodeGroups": 1, "ReplicasPerNodeGroup": 1, "ClusterMode": "enabled"}
BY_TOKEN = {"TransitEncryptionEnabled": True, "AuthToken": TOKEN}
BY_USERS = {"TransitEncryptionEnabled": True, "UserGroupIds": ["team"]}
FORMS = {
    "group-open": {},
    "group-token": BY_TOKEN,
    "group-users": BY_USERS,
    "cluster-open": CLUSTER,
    "cluster-token": CLUSTER | BY_TOKEN,
    "cluster-users": CLUSTER | BY_USERS,
    "durable-users": CLUSTER | BY_USERS | {"Durability": "sync"},
}
# Each engine lacks some of these, and would refuse all users for one of them.
ACCESS = "on ~* +@all -@json +json.get -commandlog -delifeq -hgetdel -hgetex -hsetex -msetex -script|show -client|capa"
LIBRARY = """#!lua name=app
redis.register_function{
  function_name='entry', flags={'no-writes'},
  callback=function(keys) return {redis.call('GET', keys[1]), redis.call('EXPIRETIME', keys[1])} end}"""
SCRIPT = "#!lua flags=no-writes\nreturn redis.call('GET', KEYS[1])"
TOMORROW = int(time.time()) + 86_400
ENTRIES = {f"key:{n}": [f"value {n}", TOMORROW + n] for n in range(60)}

pytestmark = [
    pytest.mark.timeout(720),
    pytest.mark.rotates("repeats its cases on each engine"),
    pytest.mark.takes_turns("upgrade"),
]


@pytest.fixture(scope="module", params=UPGRADES)
def upgrade(request):
    return request.param


@pytest.fixture(scope="module")
def caches(make_region, upgrade):
    region = make_region()
    folders = [str(roots.place_prefix(region, prefix)) for prefix in PREFIXES if prefix in upgrade]
    region.config.write_text(f"{region.config.read_text()}cache_bin_dirs = {json.dumps(folders)}\n")
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    region.start()
    caches = Caches(region)
    for user, access in {"default": "off -@all", "app": ACCESS}.items():
        caches.api.create_user(
            UserId=f"team-{user}", UserName=user, Engine="redis", Passwords=[TOKEN], AccessString=access
        )
    caches.api.create_user_group(UserGroupId="team", Engine="redis", UserIds=["team-default", "team-app"])
    yield caches
    region.stop()


def open_member(caches, group, member, password=TOKEN):
    ip, port = member["address"].rsplit(":", 1)
    login = {}
    if group["TransitEncryptionEnabled"]:
        login = {"ssl": True, "ssl_ca_certs": str(caches.region.ca_file()), "password": password}
        login["username"] = "app" if group.get("UserGroupIds") else None
    return closing(connect({"Address": ip, "Port": int(port)}, retry=None, single_connection_client=True, **login))


def entries_of(group, member):
    """The entries that belong to a member's shard."""
    [shard] = [shard for shard in group["NodeGroups"] if int(shard["NodeGroupId"]) == member["shard"]]
    ranges = [[int(end) for end in part.split("-")] for part in shard.get("Slots", "0-16383").split(",")]
    return {
        key: entry for key, entry in ENTRIES.items() if any(r[0] <= key_slot(key.encode()) <= r[-1] for r in ranges)
    }


def assert_whole(caches, name, shards=1):
    group = caches.wait_group(name, within=300)
    everyone = members(caches.region, name)
    assert len(everyone) == 2 * shards
    for member in everyone:
        wanted = entries_of(group, member)
        with open_member(caches, group, member) as client:
            if group["ClusterEnabled"]:
                client.readonly()
            wait_caught_up(client, wanted)
            assert {key: client.fcall_ro("entry", 1, key) for key in wanted} == wanted, member
            script = client.register_script(SCRIPT)
            assert all(script([key]) == value for key, (value, _) in wanted.items()), member
        if group["TransitEncryptionEnabled"]:
            with pytest.raises(redis.AuthenticationError), open_member(caches, group, member, "wrong") as client:
                client.ping()


def wait_caught_up(client, wanted):
    """A replica gets keys and news of its shard's slots a moment after its primary."""

    def has_its_keys():
        return set(client.keys()) == set(wanted) and all(client.exists(key) for key in wanted)

    until(has_its_keys, 20, "the member has its keys", quiet=(redis.exceptions.MovedError,))


def fail_over(caches, name):
    before = members(caches.region, name, "primary")[0]["id"]
    caches.api.test_failover(ReplicationGroupId=name, NodeGroupId="0001")
    until(lambda: members(caches.region, name, "primary")[0]["id"] != before, 60, "another member leads")


@pytest.mark.parametrize("form", FORMS)
def test_members_hold_the_same_after_each_step(caches, upgrade, form):
    engine, version, next_engine, next_version = upgrade.split("-")
    api, asked, shards = caches.api, FORMS[form], 1
    at_once = {"ReplicationGroupId": form, "ApplyImmediately": True}
    group = caches.create_group(form, replicas=1, Engine=engine, EngineVersion=version, **asked)
    with open_member(caches, group, members(caches.region, form, "primary")[0]) as client:
        client.function_load(LIBRARY)
        for key, (value, expiry) in ENTRIES.items():
            client.set(key, value, exat=expiry)
    assert_whole(caches, form)

    fail_over(caches, form)
    assert_whole(caches, form)

    if group["ClusterEnabled"] and (engine == "valkey" or "Durability" not in asked):
        shards = 2
        api.modify_replication_group_shard_configuration(NodeGroupCount=shards, **at_once)
        assert_whole(caches, form, shards)

    newer = {"Engine": next_engine, "EngineVersion": next_version}
    api.modify_replication_group(**newer, **at_once)
    assert_whole(caches, form, shards)
    for member in members(caches.region, form):
        with open_member(caches, group, member) as client:
            assert client.info("server")[f"{next_engine}_version"].startswith(next_version)

    # The copy has one shard again, so the newer engine reshards too.
    caches.delete_group(form, FinalSnapshotIdentifier=form)
    copy = f"copy-of-{form}"
    caches.create_group(copy, replicas=1, SnapshotName=form, wait=False, **newer, **asked)
    assert_whole(caches, copy)
    fail_over(caches, copy)
    assert_whole(caches, copy)
    caches.delete_group(copy)
