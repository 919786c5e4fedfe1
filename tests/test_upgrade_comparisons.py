"""A major upgrade whose tool loses rows without a word is called off."""

import re

import pytest

from harness import roots
from harness.aws import Rds
from harness.database import Database
from harness.mysql import MysqlDatabase
from harness.poll import until
from harness.region import OUTSIDE_TMP

pytestmark = [pytest.mark.rotates("adds engines of its own"), pytest.mark.timeout(420)]

LOSING_PG_UPGRADE = """#!/bin/sh
"$0.real" "$@" || exit
case "$*" in *--check*) exit ;; esac
while [ "$1" != --new-datadir ]; do shift; done
: >"$2/{file}"
"""


@pytest.fixture
def rds(make_region):
    region = make_region(below=OUTSIDE_TMP)
    region.start()
    yield Rds(region)
    region.close()


def upgrade_with(rds, server, tool, script):
    """Asks for the version of `server`, whose `tool` is replaced. Returns the event that calls it off."""
    root = rds.region.folder / "root"
    roots.copy(roots.trixie(), root)
    (root / tool).rename(root / f"{tool}.real")
    (root / tool).write_text(script)
    (root / tool).chmod(0o755)
    rds.region.run("engine", "add", "--no-trial", "--root", root)
    version = re.search(r" (\d+(\.\d+)+)", roots.version(server))[1]
    engine = {"Engine": rds.wait_available("shop")["Engine"], "EngineVersion": version}
    until(lambda: rds.api.describe_db_engine_versions(**engine)["DBEngineVersions"], 20, "the version is offered")
    asked = {"EngineVersion": version, "AllowMajorVersionUpgrade": True, "ApplyImmediately": True}
    lacking = (rds.api.exceptions.InsufficientDBInstanceCapacityFault,)
    until(lambda: rds.api.modify_db_instance(DBInstanceIdentifier="shop", **asked), 20, "it is accepted", quiet=lacking)
    event = rds.wait_event("shop", "is not upgraded", 180)
    assert rds.wait_available("shop")["EngineVersion"] != version
    return event


def test_postgres_keeps_its_version_if_a_table_comes_out_empty(rds):
    shop = Database(rds.region, rds.create("shop", EngineVersion="15"))
    shop.ask("create table prices as select 1 n; create unlogged table carts as select 1 n")
    script = LOSING_PG_UPGRADE.format(file=shop.one("select pg_relation_filepath('prices')"))
    event = upgrade_with(rds, "/usr/lib/postgresql/17/bin/postgres", "usr/lib/postgresql/17/bin/pg_upgrade", script)
    assert event.endswith("differs in: rows of shop.public.prices")
    assert shop.ask("table prices union all table carts") == [(1,), (1,)]


def test_mariadb_keeps_its_version_if_versioned_rows_come_out_hidden(rds):
    shop = MysqlDatabase(rds.region, rds.create("shop", Engine="mariadb", EngineVersion="10.11"))
    shop.ask("create table prices (n int primary key) with system versioning as select 1 as n")
    assert "rows of shop.prices" in upgrade_with(rds, "/usr/sbin/mariadbd", "usr/bin/mariadb-upgrade", "#!/bin/sh\n")
    assert shop.one("select count(*) from prices") == 1
