"""A cache's front: TLS by choice, IAM logins, a first token by rotation, and Memcached with TLS."""

import socket
import ssl

import pytest
import redis
from botocore.awsrequest import AWSRequest
from pymemcache.client.base import Client as MemcachedClient

from harness import roots
from harness.access import User, allow, arn
from harness.aws import error_of
from harness.caches import TOKEN, Caches, connect, primary_of
from harness.poll import until

pytestmark = pytest.mark.rotates("details of caches, beyond the main path")


@pytest.fixture(scope="module")
def caches(make_region):
    region = make_region()
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    region.start()
    return Caches(region)


def tls(caches):
    return {"ssl": True, "ssl_ca_certs": str(caches.region.ca_file())}


def client_of(group, **more):
    if not group["ClusterEnabled"]:
        return connect(primary_of(group), retry=None, **more)
    at = group["ConfigurationEndpoint"]
    return redis.RedisCluster(at["Address"], at["Port"], decode_responses=True, socket_timeout=5, **more)


def takes(group, **more):
    try:
        return client_of(group, **more).get("k") == "kept"
    except (redis.ConnectionError, redis.TimeoutError, redis.exceptions.RedisClusterException):
        return False


def change(caches, name, **asked):
    caches.api.modify_replication_group(ReplicationGroupId=name, ApplyImmediately=True, **asked)
    return caches.wait_group(name, within=180)


@pytest.mark.parametrize(
    ("name", "form"),
    [("plain", {}), ("shards", {"Engine": "valkey", "NumNodeGroups": 2, "ReplicasPerNodeGroup": 1})],
)
def test_a_group_goes_through_all_modes_of_tls(caches, name, form):
    group = caches.create_group(name, replicas=1, **form)
    opened = client_of(group)
    opened.set("k", "kept")
    modify = caches.api.modify_replication_group
    assert "preferred first" in error_of(modify, ReplicationGroupId=name, TransitEncryptionEnabled=True)[2]

    group = change(caches, name, TransitEncryptionEnabled=True, TransitEncryptionMode="preferred")
    assert (takes(group), takes(group, **tls(caches)), opened.get("k")) == (True, True, "kept")
    group = change(caches, name, TransitEncryptionMode="required")
    assert group["TransitEncryptionMode"] == "required"
    assert (takes(group), takes(group, **tls(caches))) == (False, True)
    assert "preferred first" in error_of(modify, ReplicationGroupId=name, TransitEncryptionEnabled=False)[2]
    group = change(caches, name, TransitEncryptionMode="preferred")
    assert (takes(group), takes(group, **tls(caches))) == (True, True)
    group = change(caches, name, TransitEncryptionEnabled=False)
    assert (takes(group), takes(group, **tls(caches))) == (True, False)

    caches.api.test_failover(ReplicationGroupId=name, NodeGroupId="0001")
    assert takes(caches.wait_group(name))
    caches.delete_group(name, wait=False)


def test_a_client_is_killed_by_its_id_and_not_by_the_shared_address(caches):
    preferred = {"TransitEncryptionEnabled": True, "TransitEncryptionMode": "preferred"}
    group = caches.create_group("kills", replicas=0, **preferred)
    killer, victim = client_of(group), client_of(group)
    seen = victim.client_info()
    for form in ([seen["addr"]], ["SKIPME", "yes", "ADDR", seen["addr"]]):
        with pytest.raises(redis.ResponseError, match="use KILL ID"):
            killer.execute_command("CLIENT", "KILL", *form)
    assert killer.client_kill_filter(_id=seen["id"]) == 1
    caches.delete_group("kills", wait=False)


def token(caches, group, user, seconds=900, api=None):
    request = AWSRequest("GET", f"https://{group}/", params={"Action": "connect", "User": user})
    (api or caches.api)._request_signer.sign("connect", request, signing_type="presign-url", expires_in=seconds)
    return request.prepare().url.removeprefix("https://")


def test_a_user_that_logs_in_by_iam_joins_a_running_group(caches):
    api, rights = caches.api, {"Engine": "redis", "AccessString": "on ~* +@all"}
    by_iam = {"AuthenticationMode": {"Type": "iam"}, **rights}
    assert "must be same" in error_of(api.create_user, UserId="ann", UserName="Ann", **by_iam)[2]
    assert api.create_user(UserId="ann", UserName="ann", **by_iam)["Authentication"]["Type"] == "iam"
    api.create_user(UserId="main", UserName="default", Passwords=[TOKEN], **rights)
    api.create_user_group(UserGroupId="team", Engine="redis", UserIds=["main"])
    group = caches.create_group("iam", replicas=1, TransitEncryptionEnabled=True, UserGroupIds=["team"])
    client_of(group, password=TOKEN, **tls(caches)).set("k", "kept")

    api.modify_user_group(UserGroupId="team", UserIdsToAdd=["ann"])
    until(lambda: api.describe_user_groups()["UserGroups"][0]["Status"] == "active", 30, "the group is active")
    good = token(caches, "iam", "ann")
    for protocol in (2, 3):
        assert takes(group, username="ann", password=good, protocol=protocol, **tls(caches))
    for bad in (token(caches, "other", "ann"), token(caches, "iam", "bob"), good[:-1], TOKEN):
        with pytest.raises((redis.AuthenticationError, redis.ResponseError)):
            client_of(group, username="ann", password=bad, **tls(caches)).ping()

    both = [arn("elasticache", "replicationgroup:iam"), arn("elasticache", "user:ann")]
    users = [User(caches.region, allow("elasticache:Connect", resources)) for resources in (*both, both)]
    *halves, whole = (token(caches, "iam", "ann", api=user.temporary()("elasticache")) for user in users)
    assert takes(group, username="ann", password=whole, **tls(caches))
    for half in halves:
        with pytest.raises((redis.AuthenticationError, redis.ResponseError)):
            client_of(group, username="ann", password=half, **tls(caches)).ping()

    api.test_failover(ReplicationGroupId="iam", NodeGroupId="0001")
    group = caches.wait_group("iam")
    assert takes(group, username="ann", password=good, **tls(caches)) and takes(group, password=TOKEN, **tls(caches))
    caches.delete_group("iam", wait=False)


def test_a_first_token_by_rotation_locks_nobody_out_until_it_is_set(caches):
    group = caches.create_group("rotate", replicas=0, TransitEncryptionEnabled=True)
    client_of(group, **tls(caches)).set("k", "kept")
    change(caches, "rotate", AuthToken=TOKEN, AuthTokenUpdateStrategy="ROTATE")
    assert takes(group, password=TOKEN, **tls(caches)) and takes(group, **tls(caches))
    change(caches, "rotate", AuthToken=TOKEN, AuthTokenUpdateStrategy="SET")
    assert takes(group, password=TOKEN, **tls(caches)) and not takes(group, **tls(caches))
    caches.delete_group("rotate", wait=False)


def test_memcached_with_tls_tells_of_its_nodes(caches):
    cluster = caches.create_memcached("sealed", nodes=2, TransitEncryptionEnabled=True)
    assert cluster["TransitEncryptionEnabled"]
    context = ssl.create_default_context(cafile=caches.region.ca_file())
    at = cluster["ConfigurationEndpoint"]
    at = (at["Address"], at["Port"])

    def nodes():
        told = MemcachedClient(at, tls_context=context, timeout=5).raw_command("config get cluster", "END\r\n")
        found = [node.split("|") for node in told.decode().splitlines()[2].split()]
        return found if len(found) == 2 else None

    for _, ip, port in until(nodes, 10, "both nodes are told"):
        node = MemcachedClient((ip, int(port)), tls_context=context, timeout=5, default_noreply=False)
        assert node.set("k", b"x" * 500_000) and len(node.get("k")) == 500_000
    with socket.create_connection(at, timeout=5) as plain:
        plain.sendall(b"version\r\n")
        assert plain.recv(100) == b""
