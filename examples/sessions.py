"""Sessions and recommendations on Redis: visitors log in and browse while the primary's zone dies."""

import random
import secrets
from collections import Counter

import boto3
import redis
from outage import check, retry, work_through_outage

PRODUCTS = ["kettle", "lamp", "mug", "radio", "rug", "teapot"]
SESSION_S = 3_600


def visit(primary: redis.Redis, session: str, user: str, viewed: list[str]) -> None:
    """Each command can be repeated: sets count a visitor once, where a counter would count each try."""
    with primary.pipeline(transaction=False) as pipe:
        pipe.set(f"session:{session}", user, ex=SESSION_S)
        for product in viewed:
            pipe.sadd(f"viewers:{product}", user)
        # Redis answers before it replicates. WAIT covers the writes of its own connection, so it is in the pipeline.
        pipe.wait(1, 1_000)
        if pipe.execute()[-1] < 1:
            raise redis.TimeoutError("no replica confirmed the visit")


def also_viewed(server: redis.Redis, product: str) -> Counter[str]:
    """How many of this product's viewers have viewed each other one."""
    others = [other for other in PRODUCTS if other != product]
    with server.pipeline(transaction=False) as pipe:
        for other in others:
            pipe.sintercard(2, [f"viewers:{product}", f"viewers:{other}"])
        return Counter(dict(zip(others, pipe.execute(), strict=True)))


def run(primary: redis.Redis, replicas: redis.Redis) -> None:
    users: dict[str, str] = {}
    with_teapot: Counter[str] = Counter()
    errors = (redis.ConnectionError, redis.TimeoutError, redis.ReadOnlyError)

    def visitor(number: int) -> None:
        session, user, viewed = secrets.token_urlsafe(), f"user-{number}", random.sample(PRODUCTS, 3)
        retry(lambda: visit(primary, session, user, viewed), *errors)
        users[f"session:{session}"] = user
        if "teapot" in viewed:
            with_teapot.update(set(viewed) - {"teapot"})

    def product_page(_step: int) -> None:
        # A recommendation may be a moment old, so replicas serve it.
        retry(lambda: also_viewed(replicas, random.choice(PRODUCTS)), *errors)

    def primary_zone() -> str:
        (shard,) = caches.describe_replication_groups(ReplicationGroupId=name)["ReplicationGroups"][0]["NodeGroups"]
        return next(m["PreferredAvailabilityZone"] for m in shard["NodeGroupMembers"] if m["CurrentRole"] == "primary")

    work_through_outage(primary_zone, visitor, product_page)
    advice = also_viewed(primary, "teapot")
    print("viewers of the teapot also viewed:", ", ".join(product for product, _ in advice.most_common(3)))
    check(primary.mget(list(users)) == list(users.values()), f"all {len(users)} confirmed sessions are still logged in")
    check(advice == with_teapot, "the recommendations count each visit once")


caches = boto3.client("elasticache")
name = f"sessions-{secrets.token_hex(3)}"
caches.create_replication_group(
    ReplicationGroupId=name,
    ReplicationGroupDescription="Sessions and recommendations",
    Engine="redis",
    CacheNodeType="cache.t3.micro",
    NumCacheClusters=3,
    AutomaticFailoverEnabled=True,
    MultiAZEnabled=True,
)
try:
    available = caches.get_waiter("replication_group_available")
    available.wait(ReplicationGroupId=name, WaiterConfig={"Delay": 1, "MaxAttempts": 180})
    (group,) = caches.describe_replication_groups(ReplicationGroupId=name)["ReplicationGroups"][0]["NodeGroups"]
    endpoints = group["PrimaryEndpoint"], group["ReaderEndpoint"]
    run(*(redis.Redis(at["Address"], at["Port"], socket_timeout=5, decode_responses=True) for at in endpoints))
finally:
    caches.delete_replication_group(ReplicationGroupId=name)
