"""ElastiCache Serverless: its clients, its limits, its snapshots, and the loss of a zone."""

import datetime
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from botocore.awsrequest import AWSRequest
from pymemcache.exceptions import MemcacheError, MemcacheUnknownCommandError
from redis.cluster import LoadBalancingStrategy

from harness import roots
from harness.aws import error_of
from harness.caches import TOKEN, CacheLedger, connect, members, primary_of
from harness.poll import until
from harness.serverless_caches import ServerlessCaches
from harness.watch import Watch

pytestmark = pytest.mark.rotates("waits for metrics over time")

MIB = 1 << 20


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(scaling_minute_s=1)
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    region.start()
    return region


@pytest.fixture(scope="module")
def caches(region):
    return ServerlessCaches(region)


@pytest.fixture(scope="module")
def shop(caches):
    return caches.create("shop", "valkey")


@pytest.fixture(scope="module")
def pages(caches):
    return caches.create("pages", "memcached")


@pytest.fixture
def whole(whole):
    """The zone that the previous test took away has also joined again."""
    until(lambda: all(node["alive"] for node in whole.status()["nodes"]), 60, "all nodes are alive")
    return whole


def limits(gb=0, ecpus=0):
    return {"CacheUsageLimits": {"DataStorage": {"Maximum": gb, "Unit": "GB"}, "ECPUPerSecond": {"Maximum": ecpus}}}


def seconds(*calls):
    """The time that the calls take side by side."""
    began = time.monotonic()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda call: call(), calls))
    return time.monotonic() - began


@pytest.mark.parametrize("protocol", [2, 3])
def test_cluster_clients_and_plain_ones_see_one_shard_behind_one_name(caches, shop, protocol):
    host, ports = shop["Endpoint"]["Address"], [shop[at]["Port"] for at in ("Endpoint", "ReaderEndpoint")]
    assert shop["ReaderEndpoint"]["Address"] == host
    plain = caches.plain(shop, protocol=protocol)
    cluster = caches.clustered(
        shop, protocol=protocol, load_balancing_strategy=LoadBalancingStrategy.ROUND_ROBIN_REPLICAS
    )
    assert [(node.host, node.port) for node in cluster.get_primaries() + cluster.get_replicas()] == [
        (host, port) for port in ports
    ]
    assert set(cluster.cluster_nodes()) == {f"{host}:{port}" for port in ports}
    assert [len(shard["nodes"]) for shard in cluster.cluster_shards()] == [2]
    assert cluster.cluster_info()["cluster_state"] == "ok"
    assert cluster.cluster_keyslot("a{b}") == cluster.keyslot("b")
    assert plain.info()["cluster_enabled"] == 1 and "'cluster'" in str(plain.execute_command("HELLO"))

    cluster.set("a", protocol)
    assert plain.pipeline().get("a").set("b", protocol).execute() == [str(protocol), True]
    until(lambda: cluster.get("b") == str(protocol), 10, "the reader port has the write")
    reader = caches.plain(shop, "ReaderEndpoint", protocol=protocol)
    with pytest.raises(redis.ReadOnlyError):
        reader.set("a", 0)
    with pytest.raises(redis.exceptions.MovedError, match=f":{ports[0]}"):
        reader.publish("news", "lost")
    with reader.pubsub() as news:
        news.subscribe("news")
        assert news.get_message(timeout=10)["type"] == "subscribe"
        plain.publish("news", "hello")
        assert news.get_message(timeout=10)["data"] == "hello"


def test_what_aws_lacks_is_refused_in_its_place_among_the_replies(caches, shop):
    with pytest.raises(redis.ConnectionError):
        connect(shop["Endpoint"], retry=None).ping()
    client = caches.plain(shop)
    pipe = client.pipeline(transaction=False).keys().echo("1").client_list().mget(["k"] * 4000).select(1).echo("2")
    wanted = ["unknown command 'keys'", "1", "unknown subcommand 'list'", "3999 arguments", "out of range", "2"]
    for words, answer in zip(wanted, pipe.execute(raise_on_error=False), strict=True):
        assert words in str(answer)
    with pytest.raises(redis.ResponseError, match="unknown command 'wait'"):
        client.pipeline().set("aborted", 1).wait(1, 1).execute()
    assert client.mget(["aborted"] * 3999) == [None] * 3999


def test_all_members_share_one_limit_of_ecpus(caches, shop):
    main, reader = caches.plain(shop), caches.plain(shop, "ReaderEndpoint")
    main.set("large", "v" * 50 * 1024)
    until(lambda: reader.exists("large"), 10, "the replica has the value")
    # 2,500 ECPUs on each port. Members with a budget each would be done in 1.5 s.
    loads = [lambda client=client: [client.get("large") for _ in range(50)] for client in (main, reader)]
    caches.modify("shop", **limits(gb=1, ecpus=1000))
    assert main.info()["maxmemory"] <= 1024 * MIB
    watch = Watch(caches.region, "AWS/ElastiCache", clusterId="shop")
    limited = seconds(*loads)
    until(lambda: 5000 <= sum(watch.values("ElastiCacheProcessingUnits", "Sum")) <= 5500, 30, "the ECPUs are reported")
    watch.reaches("ThrottledCmds", 1, 100)
    caches.modify("shop", **limits())
    assert limited > 3 > seconds(*loads)


def test_users_log_in_by_password_or_by_iam(caches, shop):
    api, valkey = caches.api, {"Engine": "valkey"}
    api.create_user(
        UserId="ann", UserName="ann", AccessString="on ~* +@all", AuthenticationMode={"Type": "iam"}, **valkey
    )
    api.create_user(UserId="bob", UserName="bob", AccessString="on ~* +@read", Passwords=[TOKEN], **valkey)
    api.create_user_group(UserGroupId="team", UserIds=["ann", "bob"], **valkey)
    assert caches.modify("shop", UserGroupId="team")["UserGroupId"] == "team"
    (team,) = api.describe_user_groups()["UserGroups"]
    assert (team["ServerlessCaches"], team["ReplicationGroups"]) == (["shop"], [])
    assert error_of(api.delete_user_group, UserGroupId="team")[0] == "InvalidUserGroupState"

    request = AWSRequest(
        "GET", "https://shop/", params={"Action": "connect", "User": "ann", "ResourceType": "ServerlessCache"}
    )
    api._request_signer.sign("connect", request, signing_type="presign-url", expires_in=900)
    caches.clustered(shop, username="ann", password=request.prepare().url.removeprefix("https://")).set("by", "ann")
    bob = caches.plain(shop, username="bob", password=TOKEN)
    assert bob.get("by") == "ann"
    with pytest.raises(redis.exceptions.NoPermissionError):
        bob.execute_command("CLUSTER", "SLOTS")
    with pytest.raises(redis.AuthenticationError):
        caches.plain(shop, protocol=2).get("by")
    assert caches.plain(caches.modify("shop", RemoveUserGroup=True)).get("by") == "ann"


def test_a_daily_snapshot_is_copied_exported_and_restored(region, caches, shop):
    caches.plain(shop).set("saved", "yes")
    caches.modify("shop", SnapshotRetentionLimit=1, DailySnapshotTime=f"{datetime.datetime.now(datetime.UTC):%H:%M}")
    (daily,) = until(lambda: caches.snapshots(ServerlessCacheName="shop", SnapshotType="automated"), 60, "a snapshot")
    caches.api.copy_serverless_cache_snapshot(
        SourceServerlessCacheSnapshotName=daily["ServerlessCacheSnapshotName"], TargetServerlessCacheSnapshotName="kept"
    )
    kept = caches.wait_snapshot("kept")

    bucket = region.data / "archive/buckets/exports"
    bucket.mkdir(parents=True)
    for name, words in [("missing", "to the bucket missing failed"), ("exports", "was exported")]:
        caches.api.export_serverless_cache_snapshot(ServerlessCacheSnapshotName="kept", S3BucketName=name)
        caches.wait_event("shop", words)
    exported = (bucket / "kept-0001.rdb").read_bytes()
    assert b"saved" in exported and len(exported) == int(kept["BytesUsedForCache"])

    caches.create_group("nodes", replicas=0, wait=False, Engine="valkey", ServerlessCacheSnapshotName="kept")
    assert caches.plain(caches.create("again", "valkey", SnapshotArnsToRestore=[kept["ARN"]])).get("saved") == "yes"
    assert connect(primary_of(caches.wait_group("nodes"))).get("saved") == "yes"
    caches.delete("again")
    caches.delete_group("nodes")


def test_memcached_has_both_ports_and_limits_that_clients_cannot_lift(caches, pages):
    client = caches.memcached(caches.modify("pages", **limits(gb=1, ecpus=1000)))
    assert client.set("page", b"v" * 50 * 1024)
    assert client.stats()[b"limit_maxbytes"] <= 1024 * MIB
    with pytest.raises(MemcacheUnknownCommandError):
        client.cache_memlimit(4096)
    reader = caches.memcached(pages, "ReaderEndpoint")
    assert seconds(lambda: [len(reader.get("page")) for _ in range(50)]) > 1.3
    caches.modify("pages", **limits())


def test_a_final_snapshot_of_memcached_keeps_values_flags_and_expiry(caches):
    client = caches.memcached(caches.create("first", "memcached"))
    items = {f"k%/{n}": b"\r\nEND\r\n" * n for n in range(300)} | {"k" * 250: b"long"}
    assert client.set_many(items) == []
    assert client.raw_command("ms YSBi 1 b F7 T1000\r\nx") == b"HD"
    caches.delete("first", FinalSnapshotName="last")
    arn = caches.wait_snapshot("last")["ARN"]
    client = caches.memcached(caches.create("second", "memcached", SnapshotArnsToRestore=[arn]))
    assert client.get_many(list(items)) == items
    _, flags, left = client.raw_command("mg YSBi b f t").split()
    assert flags == b"f7" and 800 < int(left[1:]) <= 1002
    caches.delete("second")


def lose_zone_under_load(region, caches, cache, fault):
    name = cache["ServerlessCacheName"]
    cluster = caches.clustered(cache)
    assert len({row["zone"] for row in members(region, name)}) == 3
    with CacheLedger(cache["Endpoint"], wait=False, prefix=fault, **caches.tls()) as ledger:
        early = {key for key, _ in ledger.acknowledged}
        reader = caches.plain(cache, "ReaderEndpoint")
        until(lambda: reader.exists(*early) == len(early), 10, "a replica has the first writes")
        began = time.monotonic()
        region.zone(fault, caches.primary_zone(name))
        ledger.wait_for_more(100)
    lost = ledger.lost()
    print(f"{fault}: silent for {ledger.longest_silence(began):.1f} s, lost {len(lost)} of {len(ledger.acknowledged)}")
    assert not early & set(lost)
    assert cluster.set("after", fault)
    until(lambda: reader.get("after") == fault, 30, "the reader port follows", quiet=(redis.ConnectionError,))


def test_a_cache_outlives_the_zone_of_its_primary(whole, caches, shop):
    lose_zone_under_load(whole, caches, shop, "kill")


def test_memcached_comes_back_empty_in_another_zone(whole, caches, pages):
    client, gone = caches.memcached(pages), (OSError, MemcacheError)
    until(lambda: client.set("before", "1"), 30, "it serves", quiet=gone)
    (node,) = members(whole, "pages")
    whole.zone("kill", node["zone"])
    until(lambda: client.set("after", "2"), 30, "another zone serves", quiet=gone)
    assert client.get_many(["before", "after"]) == {"after": b"2"}


def test_sentinels_replace_a_silent_primary_through_the_fronts(whole, caches):
    lose_zone_under_load(whole, caches, caches.create("silent", **limits(ecpus=5000)), "pause")
    caches.delete("silent")


def test_redis_becomes_valkey_without_losing_a_write(caches):
    cache = caches.create("moving", MajorEngineVersion="7")
    with CacheLedger(cache["Endpoint"], wait=False, **caches.tls()) as ledger:
        cache = caches.modify("moving", Engine="valkey", MajorEngineVersion="8")
        ledger.wait_for_more()
    assert ledger.lost() == []
    assert (cache["Engine"], cache["FullEngineVersion"]) == ("valkey", caches.plain(cache).info()["valkey_version"])
    caches.delete("moving")


def test_a_full_cache_evicts_keys_that_expire_then_refuses_writes_until_it_may_grow(caches):
    client = caches.plain(caches.create("full", **limits(gb=1)))
    client.set("expires", 1, ex=1000)
    with pytest.raises(redis.OutOfMemoryError):
        for number in range(1100):
            client.setrange(f"k{number}", MIB - 100, "x")
    assert number > 900 and client.dbsize() == number and not client.exists("expires")
    caches.wait_event("full", "full at 1024 MiB: that is its maximum")
    caches.modify("full", **limits(gb=2))
    assert client.setrange("more", 100 * MIB, "x") and client.set("and", "more")
    caches.delete("full")


def test_a_full_memcached_shrinks_to_a_lowered_maximum(caches):
    client = caches.memcached(caches.create("shrinks", "memcached"))
    for number in range(3300):
        client.set(f"k{number}", b"v" * 390_000)
    assert client.stats()[b"bytes"] > 1200 * MIB
    caches.modify("shrinks", **limits(gb=1))
    until(lambda: client.stats()[b"bytes"] < 1088 * MIB, 60, "items are evicted")
    assert client.stats()[b"bytes"] > 700 * MIB and client.set("new", b"v" * 390_000)
    caches.delete("shrinks")
