"""Parameter groups take what they took before their lists came from the engines."""

import itertools
import tomllib
from pathlib import Path

import pytest

from harness.aws import client

pytestmark = pytest.mark.rotates("repeats its cases on each engine")

RELEASED = tomllib.loads((Path(__file__).parent / "stored" / "parameters.toml").read_text())
AT_ONCE = 20


def requests_for(released):
    """Lists of parameters, short enough for one request, that together have every value."""
    for values in itertools.zip_longest(*released.values()):
        pairs = zip(released, values, strict=True)
        asked = [{"ParameterName": name, "ParameterValue": value} for name, value in pairs if value]
        yield from (asked[at : at + AT_ONCE] for at in range(0, len(asked), AT_ONCE))


def require(family, offered):
    if family not in offered:
        pytest.skip(f"{family} is a family of Debian 12, and this host has another")


@pytest.mark.parametrize(
    ("family", "like"),
    [
        ("postgres15", "postgres15"),
        ("aurora-postgresql15", "postgres15"),
        ("mariadb10.11", "mysql8.0"),
        ("aurora-mysql8.0", "mysql8.0"),
    ],
)
def test_a_family_of_sql_engines_takes_them(rds, family, like):
    require(
        family, {found["DBParameterGroupFamily"] for found in rds.api.describe_db_engine_versions()["DBEngineVersions"]}
    )
    group = {"DBParameterGroupName": family.replace(".", "-")}
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description="unused")
    for asked in requests_for(RELEASED[like]):
        rds.api.modify_db_parameter_group(**group, Parameters=[p | {"ApplyMethod": "pending-reboot"} for p in asked])
    shown = rds.api.get_paginator("describe_db_parameters").paginate(**group, Source="user")
    assert set(shown.search("Parameters[].ParameterName")) == set(RELEASED[like])


@pytest.mark.parametrize("family", ["redis7", "memcached1.6"])
def test_a_family_of_caches_takes_them(region, family):
    api, group = client(region, "elasticache"), {"CacheParameterGroupName": family.replace(".", "-")}
    require(
        family,
        {found["CacheParameterGroupFamily"] for found in api.describe_cache_engine_versions()["CacheEngineVersions"]},
    )
    api.create_cache_parameter_group(**group, CacheParameterGroupFamily=family, Description="unused")
    for asked in requests_for(RELEASED[family]):
        api.modify_cache_parameter_group(**group, ParameterNameValues=asked)
    shown = api.get_paginator("describe_cache_parameters").paginate(**group, Source="user")
    assert set(shown.search("Parameters[].ParameterName")) == set(RELEASED[family])
