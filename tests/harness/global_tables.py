"""What the tests of global tables do again and again."""

from contextlib import contextmanager

from .aws import error_of
from .dynamodb import items_of, make_table, wait_active
from .poll import until

US, EU, AP = REGIONS = ("us-east-1", "eu-west-1", "ap-northeast-2")
AGREED_S = 90


def updates(verb, *regions, **more):
    return [{verb: {"RegionName": region, **more}} for region in regions]


def change_replica(api, table, verb, region, **more):
    """Returns the description once the change is done."""
    api.update_table(TableName=table, ReplicaUpdates=updates(verb, region, **more))
    return wait_active(api, table, AGREED_S)


def make_global(table, first, *others, **more):
    """A table in the regions of these clients."""
    make_table(first, table, **more)
    for other in others:
        change_replica(first, table, "Create", other.meta.region_name)
    for other in others:
        wait_active(other, table)


def described(api, table):
    return api.describe_table(TableName=table)["Table"]


def replicas(api, table):
    return {found["RegionName"]: found["ReplicaStatus"] for found in described(api, table).get("Replicas", [])}


def values(api, table):
    """Each item's `v` by its key."""
    return {key: item["v"]["S"] for key, item in items_of(api, table).items()}


def all_hold(apis, table, expected):
    for api in apis:
        what = f"{api.meta.region_name} has the expected items"

        def has_them(api=api):
            assert not set(values(api, table).items()) ^ set(expected.items())
            return True

        until(has_them, AGREED_S, what, quiet=(AssertionError, api.exceptions.InternalServerError))


def refusal(call, **arguments):
    """The words of a `ValidationException`."""
    code, _, words = error_of(call, **arguments)
    assert code == "ValidationException", words
    return words


@contextmanager
def links(region, action, one, *others):
    """`action`, as in "cut --one-way", holds meanwhile between one region and others."""
    try:
        for other in others:
            region.run("link", *action.split(), one, other)
        yield
    finally:
        for other in others:
            region.run("link", "restore", one, other)
