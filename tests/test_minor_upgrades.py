"""A minor version goes to the replica, then to the standby, which takes over, then to the old primary."""

from pathlib import Path

from harness import faults
from harness.aws import Rds
from harness.database import Database
from harness.host_upgrade import POSTGRES_SAYS, beside
from harness.ledger import Ledger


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
