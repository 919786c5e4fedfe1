"""A minor version goes to the replica, then to the standby, which takes over, then to the old primary.

The instances of an Aurora cluster restart together.
"""

import os
from pathlib import Path

import pytest
from harness import faults
from harness.aurora import Clusters
from harness.aws import Rds
from harness.database import Database
from harness.host_upgrade import POSTGRES_SAYS, beside
from harness.ledger import Ledger
from harness.mysql import MysqlClusters

from judge import engines

pytestmark = pytest.mark.rotates("upgrades running engines")


def test_every_server_restarts_in_its_turn_and_no_commit_is_lost(make_region):
    region = make_region()
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    newer = f"{programs.parent.name}.99"
    added = beside(region.folder / "newer", programs / "postgres", POSTGRES_SAYS.format(newer))
    region.config.write_text(region.config.read_text() + f'postgres_bin_dirs = ["{programs}", "{added}"]\n')
    region.start()
    rds = Rds(region)
    offered = rds.api.describe_db_engine_versions(Engine="postgres")["DBEngineVersions"]
    older = max(found["EngineVersion"] for found in offered if found["EngineVersion"] != newer)
    made = rds.create("shop", MultiAZ=True, EngineVersion=older, AutoMinorVersionUpgrade=False)
    shop, copy = Database(region, made), Database(region, rds.replica("copy", "shop", AutoMinorVersionUpgrade=False))
    began = shop.one("select now()")
    with Ledger(shop) as ledger:
        patched = rds.modify("shop", EngineVersion=newer)
        ledger.wait_for_more()
        ledger.check()
    assert patched["AvailabilityZone"] == made["SecondaryAvailabilityZone"]
    assert patched["EngineVersion"] == rds.describe("copy")["EngineVersion"] == newer
    assert began < copy.one("select pg_postmaster_start_time()") < shop.one("select pg_postmaster_start_time()")
    faults.wait_in_sync(region, "shop")


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse")
@pytest.mark.parametrize("kind", [Clusters, MysqlClusters], ids=lambda kind: kind.NAME)
def test_a_cluster_gets_the_minor_version_that_is_named_as_its_target(make_region, kind):
    region = make_region()
    engines.start(region)
    clusters = kind(region)
    offered = clusters.api.describe_db_engine_versions(Engine=kind.ENGINE)["DBEngineVersions"]
    older, newer = next(
        (found["EngineVersion"], target["EngineVersion"])
        for found in offered
        for target in found["ValidUpgradeTarget"]
        if not target["IsMajorVersionUpgrade"]
    )
    clusters.create("shop", members=2, EngineVersion=older)
    clusters.wait_running("shop")
    members = [clusters.of_instance(name) for name in ("shop-1", "shop-2")]
    # MariaDB's ids have the second of the server's start in their upper half.
    start = "select pg_postmaster_start_time()" if kind is Clusters else "select uuid_short() >> 24"
    before = [member.one(start) for member in members]
    with Ledger(clusters.database("shop")) as ledger:
        ledger.wait_for_more()
        clusters.api.modify_db_cluster(DBClusterIdentifier="shop", EngineVersion=newer, ApplyImmediately=True)
        clusters.wait("shop", lambda found: found["Status"] == "available", "available")
        clusters.wait_instance("shop-1")
        clusters.wait_instance("shop-2")
        clusters.wait_running("shop")
        ledger.wait_for_more()
        ledger.check()
    assert all(member.one(start) != began for member, began in zip(members, before, strict=True))
    # The writer would correct the version if it ran another one.
    assert clusters.describe("shop")["EngineVersion"] == clusters.instance("shop-2")["EngineVersion"] == newer
    region.close()
