"""Users that come into Aurora clusters with tokens, by each endpoint."""

import os

import pytest
from harness.access import User, allow, arn
from harness.aurora import Clusters
from harness.mysql import MysqlClusters, OwnMysqlClusters
from harness.poll import until

ON = {"EnableIAMDatabaseAuthentication": True}
# How a user is made that comes in with a token.
MAKE = {
    "aurora-postgresql": ["create role jane login", "grant rds_iam to jane"],
    "aurora-mysql": [
        "create user jane identified with AWSAuthenticationPlugin as 'RDS'",
        "grant select on shop.* to jane",
    ],
}

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse"),
    pytest.mark.rotates("details of clusters, beyond the main path"),
    pytest.mark.takes_turns("kind"),
]


def comes_in(api, database):
    """Whether a token for the endpoint lets its user in there, now."""
    token = api.generate_db_auth_token(DBHostname=database.host, Port=database.port, DBUsername="jane")
    try:
        return database.one("select 1", user="jane", password=token) == 1
    except database.ERRORS:
        return False


@pytest.mark.parametrize("kind", [Clusters, MysqlClusters, OwnMysqlClusters], ids=lambda kind: kind.NAME)
def test_a_token_lets_its_user_into_every_member(region, kind):
    clusters = kind(region)
    name = kind.NAME
    described = clusters.create(name, members=2, **ON)
    assert described["IAMDatabaseAuthenticationEnabled"] is True
    assert clusters.instance(f"{name}-1")["IAMDatabaseAuthenticationEnabled"] is True
    jane = arn("rds-db", f"dbuser:{described['DbClusterResourceId']}/jane")
    api = User(region, allow("rds-db:connect", jane)).temporary()("rds")
    writer = clusters.database(name)
    for statement in MAKE[kind.ENGINE]:
        writer.ask(statement)
    reader = clusters.database(name, reader=True)
    assert comes_in(api, writer)
    until(lambda: comes_in(api, reader), 30, "the reader knows the user")

    clusters.wait_running(name)
    clusters.api.failover_db_cluster(DBClusterIdentifier=name, TargetDBInstanceIdentifier=f"{name}-2")
    clusters.wait_writer(name, f"{name}-2")
    until(lambda: comes_in(api, writer), 30, "a token holds at the new writer")

    change = clusters.api.modify_db_cluster
    change(DBClusterIdentifier=name, ApplyImmediately=True, EnableIAMDatabaseAuthentication=False)
    until(lambda: not comes_in(api, writer), 30, "tokens are refused")
    assert clusters.describe(name)["IAMDatabaseAuthenticationEnabled"] is False
    change(DBClusterIdentifier=name, ApplyImmediately=True, **ON)
    until(lambda: comes_in(api, writer), 30, "tokens are taken again")
    clusters.delete(name)
