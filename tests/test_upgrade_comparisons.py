"""A major upgrade is called off if its tool loses rows without a word, or the later version cannot run a program."""

import re

import pytest

from harness import roots
from harness.aws import Rds
from harness.blue_green import Aurora, Instance, open_region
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


@pytest.mark.parametrize(
    ("kind", "program", "earlier", "later", "word"),
    [(Instance, "mariadb", "10.11", "11.8", "vector"), (Aurora, "mysql", "8.0", "8.4", "qualify")],
    ids=["mariadb", "aurora-mysql"],
)
def test_a_program_with_a_reserved_word_is_named_before_any_downtime(make_region, kind, program, earlier, later, word):
    source = kind(open_region(make_region, program, [earlier, later]), program, series=earlier)
    shop = source.database
    shop.ask("create table sales (n int primary key)")
    shop.ask(f"create procedure report() select 1 as {word}")
    shop.ask(f"create trigger noted after insert on sales for each row set @n = (select 1 as {word})")
    shop.ask(f"create event sweep on schedule every 1 day disable do set @n = (select 1 as {word})")
    shop.ask(f"create procedure quoted() select 1 as `{word}`")
    target = {key.removeprefix("Target"): value for key, value in source.target(later).items()}

    def refusal():
        events = source.api.describe_events(SourceIdentifier="shop", SourceType=source_type)["Events"]
        return next((event["Message"] for event in events if "not upgraded" in event["Message"]), None)

    source_type = "db-cluster" if source.cluster else "db-instance"
    with shop.connect() as session:
        source.modify(**target, AllowMajorVersionUpgrade=True)
        event = until(refusal, 180, "the upgrade is called off", pause=0.5)
        session.execute("call report()")
    assert sorted(re.findall(r"\w+ shop\.\w+", event)) == [
        "event shop.sweep",
        "procedure shop.report",
        "trigger shop.noted",
    ]
