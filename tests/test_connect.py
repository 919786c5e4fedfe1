"""`quorate connect` with the engines' own clients, and what `quorate status` says of the same resources."""

import os
import re
import subprocess

import pytest

from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches

pytestmark = pytest.mark.rotates("details of connections, beyond the main path")

MANAGED = {"MasterUsername": "app", "ManageMasterUserPassword": True}


def connect(region, *words, **variables):
    command = [region.binary, "connect", "--data", region.data, *words]
    ran = subprocess.run(
        command, env=os.environ | variables, input="", capture_output=True, text=True, timeout=60, check=False
    )
    return ran.returncode, (ran.stderr if ran.returncode else ran.stdout).strip()


def test_each_client_gets_endpoint_certificate_and_password(region):
    rds, caches, token = Rds(region), Caches(region), "a-token-of-sixteen"
    for name, engine in [("shop", "postgres"), ("maria", "mariadb")]:
        rds.api.create_db_instance(
            DBInstanceIdentifier=name,
            Engine=engine,
            DBInstanceClass="db.t3.micro",
            AllocatedStorage=20,
            DBName="own",
            **MANAGED,
        )
    caches.create_group("shop", replicas=1, TransitEncryptionEnabled=True, AuthToken=token)
    region.run("wait", within=200)
    assert connect(region, "db:shop", "--", "-Atc", "select user, current_database()") == (0, "app|own")
    assert connect(region, "maria", "--", "-Ne", "select database()") == (0, "own")
    for words, role in [([], "master"), (["--reader"], "slave")]:
        assert connect(region, "cache:shop", *words, "--", "role", REDISCLI_AUTH=token)[1].startswith(role)
    for words, said in [
        (["shop"], "say db:shop or cache:shop"),
        (["no_such"], "has no database or cache"),
        (["maria", "--reader"], "no reader endpoint"),
        ([""], "is empty"),
    ]:
        status, sentence = connect(region, *words)
        assert status == 1 and said in sentence
    assert "mariadb-client" in connect(region, "maria", PATH="/nowhere")[1]

    rows = [line for line in region.run("status").stdout.splitlines() if " primary " in line]
    assert len(rows) == 3 and all(" no " not in row and re.search(r"\.\d+:\d+", row) for row in rows), rows


@pytest.mark.skipif(not os.access("/dev/fuse", os.R_OK | os.W_OK), reason="needs /dev/fuse")
def test_a_cluster_and_its_member_share_the_password(region):
    clusters = Clusters(region)
    clusters.api.create_db_cluster(DBClusterIdentifier="books", Engine=clusters.ENGINE, **MANAGED)
    clusters.add("books", "one")
    for words in (["books"], ["books", "--reader"], ["one"]):
        assert connect(region, *words, "--", "-Atc", "select user") == (0, "app")
    region.run("wait", within=200)
    clusters.api.stop_db_cluster(DBClusterIdentifier="books")
    clusters.wait("books", lambda found: found["Status"] == "stopped", "stopped")
    assert connect(region, "books") == (1, "quorate: books is stopped")
