"""Upgrades of DB instances to another major version: what comes along, what is refused, and the way back."""

import datetime
import re

import pytest
from harness import faults, roots
from harness.aurora import endpoint_of
from harness.aws import MASTER, PASSWORD, error_of
from harness.blue_green import Instance
from harness.damage import flip
from harness.damage_steps import assert_both_copies_have_all, data_of, make_shop, open_retired, table_file, wait_rebuilt
from harness.database import Database
from harness.faults import wait_in_sync
from harness.mysql import MysqlDatabase, check_tables
from harness.upgrades import failing_after_the_check
from harness.poll import until
from harness.region import OUTSIDE_TMP

pytestmark = pytest.mark.rotates("upgrades running engines")

POSTGRES = "/usr/lib/postgresql/17/bin/postgres"
UPGRADED_S = 90


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(below=OUTSIDE_TMP)
    region.start()
    return region


@pytest.fixture(scope="module")
def later(region, rds):
    """The version that is added in a root, beside the host's own."""
    version = re.search(r"\d+\.\d+", roots.version(POSTGRES)).group()
    region.run("engine", "add", "--no-trial", "--root", roots.trixie())
    targets = lambda: version in [target["EngineVersion"] for target in upgrade_targets(rds)]
    until(targets, 20, "the added version is a target of upgrades")
    return version


def upgrade_targets(rds):
    earlier = rds.api.describe_db_engine_versions(Engine="postgres", EngineVersion="15")["DBEngineVersions"]
    return [target for found in earlier for target in found["ValidUpgradeTarget"]]


def upgrade(rds, name, version, **more):
    return rds.api.modify_db_instance(
        DBInstanceIdentifier=name,
        EngineVersion=version,
        AllowMajorVersionUpgrade=True,
        ApplyImmediately=True,
        **more,
    )


def make(region, rds, name, **more):
    return Database(region, rds.create(name, EngineVersion="15", **more))


def fill(database):
    """What an application has: data, an index by text, a role with rights, an extension."""
    database.ask("create extension hstore")
    database.ask("create table kept (n int primary key, name text, more hstore)")
    database.ask("insert into kept select n, 'é' || n, hstore('n', n::text) from generate_series(1, 5000) n")
    database.ask("create index kept_name on kept (name)")
    database.ask('create table sorted (name text collate "de_DE")')
    database.ask("create role reader login password 'reader-pass-1'")
    database.ask("grant select on kept to reader")


def check(database):
    assert database.ask("select count(*), sum(n), max(more -> 'n') from kept") == [(5000, 12502500, "999")]
    with database.connect() as connection:
        connection.execute("set enable_seqscan = off")
        plan = connection.execute("explain select n from kept where name = 'é77'").fetchall()
        assert "kept_name" in str(plan)
        assert connection.execute("select n from kept where name = 'é77'").fetchall() == [(77,)]
    assert database.one("select count(*) from kept", user="reader", password="reader-pass-1") == 5000


def test_an_instance_gets_another_major_version_with_all_that_it_has(region, rds, later):
    assert all(
        target["IsMajorVersionUpgrade"] == (not target["EngineVersion"].startswith("15."))
        for target in upgrade_targets(rds)
    )
    orders = make(region, rds, "orders", MultiAZ=True)
    before = rds.wait("orders", lambda found: found.get("LatestRestorableTime"), "it has a backup")["EngineVersion"]
    fill(orders)
    refused = error_of(rds.api.modify_db_instance, DBInstanceIdentifier="orders", EngineVersion=later)
    assert "AllowMajorVersionUpgrade" in refused[2]
    moment = datetime.datetime.now(datetime.timezone.utc)
    restorable = lambda found: found.get("LatestRestorableTime") and found["LatestRestorableTime"] > moment
    rds.wait("orders", restorable, "what it has is archived")

    upgrade(rds, "orders", later)
    described = rds.wait("orders", lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
    assert described["DBParameterGroups"][0]["DBParameterGroupName"] == "default.postgres17"
    orders.serves()
    assert orders.one("show server_version").split()[0] == later
    check(orders)
    rds.wait_available("orders", UPGRADED_S)
    wait_in_sync(region, "orders")

    # What the master user may do, and what a server of this version has.
    orders.ask("alter role reader password 'reader-pass-1'")
    orders.ask("create extension pg_trgm")
    assert orders.one("show data_checksums") == "on"
    assert orders.one("select datcollversion = pg_database_collation_actual_version(oid) from pg_database where datname = 'shop'")
    assert orders.one("select count(*) from pg_roles where rolsuper") == 1
    libraries = orders.one("select setting from pg_settings where name = 'shared_preload_libraries'")
    assert "commit_guard" in libraries and "master_user" in libraries and "pg_stat_statements" in libraries
    orders.wait("select count(*) > 0 from pg_stats where tablename = 'kept'", True)
    saved = rds.api.describe_db_snapshots(DBInstanceIdentifier="orders", SnapshotType="automated")["DBSnapshots"]
    versions = {found["DBSnapshotIdentifier"]: found["EngineVersion"] for found in saved}
    assert any(name.startswith("rds:preupgrade-orders-15-") and versions[name] == before for name in versions)

    # Backups of before the upgrade are restored with the version of then, later ones with that of now.
    source = {"SourceDBInstanceIdentifier": "orders"}
    rds.api.restore_db_instance_to_point_in_time(**source, TargetDBInstanceIdentifier="then", RestoreTime=moment)
    then = Database(region, rds.wait_available("then"))
    assert then.one("show server_version").split()[0] == before
    check(then)
    upgraded = datetime.datetime.now(datetime.timezone.utc)
    restorable = lambda found: found.get("LatestRestorableTime") and found["LatestRestorableTime"] > upgraded
    rds.wait("orders", restorable, "there are backups of the later version")
    rds.api.restore_db_instance_to_point_in_time(
        **source, TargetDBInstanceIdentifier="now", UseLatestRestorableTime=True
    )
    now = Database(region, rds.wait_available("now"))
    assert now.one("show server_version").split()[0] == later
    check(now)


def test_the_master_user_keeps_what_only_superusers_own_elsewhere(region, rds, later):
    database = make(region, rds, "owner")
    for statement in (
        "create extension postgres_fdw",
        "create extension dblink",
        "create server far foreign data wrapper postgres_fdw",
        "create role clerk",
        "grant usage on foreign data wrapper postgres_fdw to clerk",
        "create publication everything for all tables",
        "create publication some_schema for tables in schema public",
        "create table seen (who name)",
        """create function note() returns event_trigger language plpgsql
            as 'begin insert into public.seen values (current_user); end'""",
        "create event trigger note on ddl_command_end execute function note()",
        # Its statistics cannot be gathered without a search_path, which must not keep them from later tables.
        "create function inner_one(n int) returns int immutable language plpgsql as 'begin return n; end'",
        "create function outer_one(n int) returns int immutable language plpgsql as 'begin return inner_one(n); end'",
        "create table nested as select 1 as n",
        "create index on nested (outer_one(n))",
        "create table plain as select 1 as n",
    ):
        database.ask(statement)
    upgrade(rds, "owner", later)
    rds.wait("owner", lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
    database.serves()
    owners = """select fdwowner::regrole::text from pg_foreign_data_wrapper
        union all select evtowner::regrole::text from pg_event_trigger
        union all select pubowner::regrole::text from pg_publication"""
    assert database.ask(owners) == [(MASTER,)] * 5
    assert database.one("select has_foreign_data_wrapper_privilege('clerk', 'postgres_fdw', 'usage')")
    database.wait("select count(*) from pg_stats where tablename = 'plain'", 1)
    database.ask("create table later (n int)")
    assert database.ask("select distinct who::text from seen") == [(MASTER,)]
    rds.ask_delete("owner")


@pytest.mark.parametrize("change", ["nocreaterole", "rename to former"])
def test_what_was_taken_from_the_master_user_comes_back_only_with_a_new_password(region, rds, later, change):
    name = change.split()[0]
    database = make(region, rds, name)
    database.ask("create role boss login createrole password 'boss-pass-1' in role rds_superuser")
    database.ask("drop database postgres")
    boss = {"user": "boss", "password": "boss-pass-1"}
    database.ask(f"revoke rds_superuser from {MASTER}; alter role {MASTER} {change}", **boss)
    members = "select member::regrole::text from pg_auth_members where roleid in ('boss'::regrole, 'rds_superuser'::regrole)"
    state = f"{members} union all select datname from pg_database order by 1"
    before = database.ask(state, **boss)

    upgrade(rds, name, later)
    rds.wait(name, lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
    rds.wait_available(name, UPGRADED_S)
    assert database.ask(state, **boss) == before

    rds.modify(name, MasterUserPassword="fresh-pass-1")
    assert database.one("select pg_has_role('rds_superuser', 'usage')", password="fresh-pass-1")
    rds.ask_delete(name)


def test_subscriptions_and_a_databases_own_settings_go_on_as_they_were(region, rds, later):
    publisher = Instance(region, "postgres", "publisher", series="15").database
    subscriber = make(region, rds, "subscriber")
    login = f"host={publisher.host} port={publisher.port} user={MASTER} password={PASSWORD} dbname=shop"
    for name in ("running", "paused"):
        for side in (publisher, subscriber):
            side.ask(f"create table {name} (n int primary key)")
        publisher.ask(f"create publication {name} for table {name}")
        subscriber.ask(f"create subscription {name} connection '{login}' publication {name}")
    subscriber.wait("select count(*) from pg_subscription_rel where srsubstate = 'r'", 2)
    publisher.ask("insert into running values (1); insert into paused values (1)")
    subscriber.wait("select count(*) from running, paused", 1)
    subscriber.ask("alter subscription paused disable")
    subscriber.ask("create database archive")
    subscriber.ask("create role clerk")
    subscriber.ask(f"grant clerk to {MASTER}")
    for setting in ("default_transaction_read_only = on", "role = clerk", "statement_timeout = 1"):
        subscriber.ask(f"alter database archive set {setting}")

    upgrade(rds, "subscriber", later)
    publisher.ask("insert into running values (2); insert into paused values (2)")
    rds.wait("subscriber", lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
    publisher.ask("insert into running values (3); insert into paused values (3)")
    subscriber.wait("select count(*) from running", 3)
    assert subscriber.one("select count(*) from paused") == 1
    subscriber.ask("alter subscription paused enable")
    subscriber.wait("select count(*) from paused", 3)
    settings = "select setconfig from pg_db_role_setting join pg_database d on d.oid = setdatabase where datname = 'archive'"
    assert len(subscriber.one(settings)) == 3
    for name in ("subscriber", "publisher"):
        rds.ask_delete(name)


def test_an_upgrade_that_cannot_be_leaves_the_instance_as_it_was(region, rds, later):
    books = make(region, rds, "books", BackupRetentionPeriod=0)
    fill(books)
    version = rds.describe("books")["EngineVersion"]

    # The check finds this, while the instance serves.
    books.ask("create table odd (what regproc)")
    started = books.one("select pg_postmaster_start_time()")
    upgrade(rds, "books", later)
    assert "odd" in rds.wait_event("books", f"is not upgraded to version {later}", UPGRADED_S)
    rds.wait_available("books")
    assert books.one("select pg_postmaster_start_time()") == started
    books.ask("drop table odd")

    with failing_after_the_check(books):
        upgrade(rds, "books", later)
    rds.wait_event("books", "buffers_backend", UPGRADED_S)
    assert rds.wait_available("books")["EngineVersion"] == version
    assert books.one("select pg_postmaster_start_time()") > started
    check(books)
    books.ask("drop view odd")

    # A group of the earlier family cannot come along.
    rds.api.create_db_parameter_group(
        DBParameterGroupName="own", DBParameterGroupFamily="postgres15", Description="of the earlier version"
    )
    rds.modify("books", DBParameterGroupName="own")
    refused = error_of(upgrade, rds=rds, name="books", version=later)
    assert "parameter group own is custom" in refused[2]


@pytest.mark.parametrize("multi_az", [False, True], ids=["alone", "multi-az"])
def test_a_zone_that_dies_meanwhile_leaves_one_version_or_the_other(region, rds, later, multi_az):
    """Alone the instance goes on where it was; with Multi-AZ its standby does, before the zone is back."""
    name = f"tills-{multi_az}".lower()
    tills = make(region, rds, name, BackupRetentionPeriod=0, MultiAZ=multi_az)
    fill(tills)
    upgrade(rds, name, later)
    rds.wait_event(name, "The downtime started", UPGRADED_S)
    zone = faults.zone_of(region, name, "primary")
    faults.kill_zone(region, zone)
    if multi_az:
        rds.wait_event(name, "failover completed", UPGRADED_S)
    else:
        region.zone("start", zone)
    rds.wait(name, lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
    tills.serves()
    check(tills)
    if multi_az:
        region.zone("start", zone)
    rds.wait_available(name, UPGRADED_S)
    check(tills)


def test_mariadb_gets_another_major_version_too(region, rds, later):
    version = re.search(r"\d+\.\d+\.\d+", roots.version("/usr/sbin/mariadbd")).group()
    till = MysqlDatabase(region, rds.create("till", Engine="mariadb", EngineVersion="10.11", MultiAZ=True))
    wait_in_sync(region, "till")
    till.ask("create table kept (n int primary key, name varchar(20), key (name))")
    till.ask("insert into kept values (1, 'é'), (2, 'b')")
    till.ask("create procedure shout() select 'ah'")
    till.ask("create table prices (n int primary key) with system versioning as select 1 as n")
    till.ask("set password = password('rotated-by-sql')")
    till.parameters["password"] = "rotated-by-sql"
    upgrade(rds, "till", version)
    described = rds.wait("till", lambda found: found["EngineVersion"] == version, "it has the version", UPGRADED_S)
    assert described["DBParameterGroups"][0]["DBParameterGroupName"] == f"default.mariadb{version.rsplit('.', 1)[0]}"
    till.serves()
    assert till.one("select version()").startswith(version)
    assert till.ask("select n from kept where name = 'é'") == [(1,)]
    assert till.ask("call shout()") == [("ah",)]
    assert till.one("select count(*) from prices") == 1
    till.ask("set password = password(%s)", PASSWORD)
    till.parameters["password"] = PASSWORD
    assert (data_of(till, "primary") / "mariadb_upgrade_info").read_text().startswith(version)
    before = open_retired(till, "an upgrade", "till-before")
    assert (before.one("select left(version(), 5)"), before.one("select count(*) from kept")) == ("10.11", 2)
    rds.delete("till-before")
    check_tables(till)
    wait_in_sync(region, "till")


def test_replicas_get_another_major_version_with_their_source(region, rds, later):
    shop = make(region, rds, "shop")
    fill(shop)
    copy = Database(region, rds.replica("shop-copy", "shop"))
    rds.modify("shop-copy", BackupRetentionPeriod=1)
    second = Database(region, rds.replica("shop-second", "shop-copy"))
    second.wait("select count(*) from kept", 5000)
    refused = error_of(upgrade, rds=rds, name="shop-second", version=later)
    assert "together with its source: upgrade shop." in refused[2]

    upgrade(rds, "shop", later)
    rds.wait_event("shop-second", "Waiting for the DB engine version upgrade to finish on the primary", UPGRADED_S)
    assert rds.status("shop-second") == "upgrading"
    # What is there serves on until there is another copy.
    assert second.one("select count(*) from kept") == 5000
    rds.wait("shop", lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
    shop.serves()
    shop.ask("create table since (n int); insert into since values (1)")
    for name, replica in (("shop-copy", copy), ("shop-second", second)):
        described = rds.wait(name, lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
        assert described["DBParameterGroups"][0]["DBParameterGroupName"] == "default.postgres17"
        rds.wait_available(name, UPGRADED_S)
        replica.wait("select n from since", 1)
        assert replica.one("show server_version").split()[0] == later
        check(replica)
    shop.ask("insert into since values (2)")
    second.wait("select count(*) from since", 2)


def test_a_replicas_zone_that_dies_meanwhile_comes_back_with_the_later_version(region, rds, later):
    bulb = make(region, rds, "bulb", AvailabilityZone="us-east-1a")
    fill(bulb)
    copy = Database(region, rds.replica("bulb-copy", "bulb", AvailabilityZone="us-east-1b"))
    copy.wait("select count(*) from kept", 5000)
    upgrade(rds, "bulb", later)
    rds.wait("bulb", lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
    faults.kill_zone(region, "us-east-1b")
    region.zone("start", "us-east-1b")
    rds.wait("bulb-copy", lambda found: found["EngineVersion"] == later, "it has the version", UPGRADED_S)
    rds.wait_available("bulb-copy", UPGRADED_S)
    bulb.serves()
    bulb.ask("create table since (n int); insert into since values (1)")
    copy.wait("select n from since", 1, within=60)
    check(copy)


def test_replicas_keep_their_version_when_their_source_does(region, rds, later):
    lamp = make(region, rds, "lamp")
    copy = Database(region, rds.replica("lamp-copy", "lamp"))
    with failing_after_the_check(lamp):
        upgrade(rds, "lamp", later)
    rds.wait_event("lamp-copy", "keeps its version", UPGRADED_S)
    version = rds.wait_available("lamp")["EngineVersion"]
    assert rds.wait_available("lamp-copy")["EngineVersion"] == version != later
    lamp.serves()
    lamp.ask("create table since (n int); insert into since values (1)")
    copy.wait("select n from since", 1)


def test_a_replica_of_mariadb_is_upgraded_before_its_source(region, rds, later):
    version = re.search(r"\d+\.\d+\.\d+", roots.version("/usr/sbin/mariadbd")).group()
    desk = MysqlDatabase(region, rds.create("desk", Engine="mariadb", EngineVersion="10.11"))
    desk.ask("create table kept (n int primary key, name varchar(20), key (name))")
    desk.ask("insert into kept values (1, 'é')")
    copy = MysqlDatabase(region, rds.replica("desk-copy", "desk"))
    copy.wait("select count(*) from kept", 1)
    # With backups it may have replicas, and a snapshot is taken of it, too.
    rds.modify("desk-copy", BackupRetentionPeriod=1)
    refused = error_of(upgrade, rds=rds, name="desk", version=version)
    assert "upgrade desk-copy first" in refused[2]

    for number, name in enumerate(("desk-copy", "desk"), start=2):
        # Written while the copy is made: whoever follows must not pass over any of it.
        upgrade(rds, name, version)
        rds.wait_event(name, "The downtime started", UPGRADED_S)
        if name == "desk-copy":
            for n in range(100, 120):
                desk.ask(f"insert into kept values ({n}, 'meanwhile')")
        rds.wait(name, lambda found: found["EngineVersion"] == version, "it has the version", UPGRADED_S)
        rds.wait_available(name, UPGRADED_S)
        desk.serves()
        desk.ask(f"insert into kept values ({number}, 'b')")
        copy.wait("select count(*) from kept", 20 + number, within=60)
        assert copy.one("select version()").startswith(version)
        check_tables(copy)
    assert desk.one("select version()").startswith(version)


def test_a_multi_az_cluster_is_upgraded_with_its_readers(region, rds, later):
    rds.api.create_db_cluster(
        DBClusterIdentifier="trio",
        Engine="postgres",
        EngineVersion="15",
        DBClusterInstanceClass="db.m5d.large",
        AllocatedStorage=100,
        MasterUsername=MASTER,
        MasterUserPassword=PASSWORD,
        DatabaseName="shop",
    )

    def wait(condition, what):
        def described():
            (found,) = rds.api.describe_db_clusters(DBClusterIdentifier="trio")["DBClusters"]
            return found if found["Status"] == "available" and condition(found) else None

        return until(described, UPGRADED_S, what)

    def database(found, reader):
        return Database(region, {"DBInstanceIdentifier": "trio", "Endpoint": endpoint_of(found, reader)})

    found = wait(lambda found: len(found["DBClusterMembers"]) == 3, "it has its members")
    fill(database(found, reader=False))
    rds.api.modify_db_cluster(
        DBClusterIdentifier="trio", EngineVersion=later, AllowMajorVersionUpgrade=True, ApplyImmediately=True
    )
    is_later = lambda found: found["EngineVersion"] == later and len(found["DBClusterMembers"]) == 3
    found = wait(is_later, "it has the version")
    assert found["DBClusterParameterGroup"] == "default.postgres17"
    check(database(found, reader=False))
    database(found, reader=True).wait("select count(*) from kept", 5000, UPGRADED_S)


def test_a_primary_with_a_bad_page_is_mended_and_not_upgraded(region, rds, later):
    database = make_shop(rds, "flawed", EngineVersion="15", BackupRetentionPeriod=0)
    region.run("scrub", "flawed")
    flip(table_file(database, "primary"), 100)
    upgrade(rds, "flawed", later)
    rds.wait_event("flawed", "is not upgraded")
    wait_rebuilt(database)
    assert_both_copies_have_all(database)
    rds.delete("flawed")
