"""An instance with a table of rows, and the steps of tests that damage or replace its copies."""

import contextlib
import functools
import itertools

from . import faults
from .aws import Rds
from .database import Database
from .mysql import MysqlDatabase
from .poll import until

ROWS = 500
_NUMBERS = itertools.count(1)


def make_shop(rds, name, engine="postgres", **more):
    described = rds.create(name, Engine=engine, **{"MultiAZ": True, **more})
    database = (Database if engine == "postgres" else MysqlDatabase)(rds.region, described)
    database.ask("create table sales (n int primary key, note varchar(300))")
    database.ask("insert into sales values " + ", ".join(f"({n}, repeat('x', 300))" for n in range(ROWS)))
    return database


@contextlib.contextmanager
def shops(rds):
    """Yields a function that makes the instance. Events outlast it, so each has a name of its own."""
    name = f"shop-{next(_NUMBERS)}"
    yield functools.partial(make_shop, rds, name)
    rds.delete(name)
    assert not list(rds.region.data.glob("regions/*/nodes/*/retired/*/files"))


def data_of(database, role):
    region = database.region
    node = region.node_folder(faults.member(region, database.identifier, role)["node"])
    return node / "members" / Rds(region).describe(database.identifier)["DbiResourceId"] / "data"


def table_file(database, role):
    is_postgres = type(database) is Database
    name = database.one("select pg_relation_filepath('sales')") if is_postgres else "shop/sales.ibd"
    return data_of(database, role) / name


def copies(region, name):
    return region.json("copies", name)


def retired(database):
    return [row for row in copies(database.region, database.identifier) if row["role"] == "retired"]


def scrub_cleanly(database):
    scrub = database.region.run("scrub", database.identifier, check=False)
    assert scrub.returncode == 0, scrub.stdout + scrub.stderr


def wait_rebuilt(database):
    until(lambda: any("fresh copy" in row["health"] for row in retired(database)), 90, "the old copy is retired")
    faults.wait_in_sync(database.region, database.identifier)
    scrub_cleanly(database)


def assert_both_copies_have_all(database):
    database.wait("select count(note) from sales", ROWS, 60)
    _, standby = faults.wait_in_sync(database.region, database.identifier)
    rds = Rds(database.region)
    rds.wait_available(database.identifier)
    rds.api.reboot_db_instance(DBInstanceIdentifier=database.identifier, ForceFailover=True)
    faults.wait_primary(database.region, database.identifier, standby)
    database.wait("select count(note) from sales", ROWS, 60)


def open_retired(database, why, name):
    """The instance that the operator makes of a retired copy."""
    (copy,) = until(lambda: [row for row in retired(database) if why in row["health"]], 90, "a copy is retired")
    database.region.run("copies", database.identifier, "--open", str(copy["id"]), "--as", name, within=120)
    rds = Rds(database.region)
    return type(database)(database.region, rds.wait_available(name), database.parameters["password"])
