"""A blue/green deployment names what logical replication would miss, and does not switch over then."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.aws import MASTER, error_of
from harness.blue_green import Aurora, Deployment, Instance, once_available, open_region, takes_writes
from harness.poll import until
from judge.compare import contents, differences

pytestmark = [pytest.mark.rotates("makes a deployment for each case"), pytest.mark.timeout(500)]

# A statement, the words that name it, and the statement that undoes it.
CHANGES = [
    ("drop view owed", "view public.owed", "create view owed as  select id from ledger where amount > 15"),
    ("alter table ledger add note text", "table public.ledger in shop", "alter table ledger drop note"),
    ("create table later (n int primary key)", "public.later in shop is newer", "drop table later"),
    ("create index extra on ledger (id)", "index public.extra", "drop index extra"),
    ("create function one() returns int return 1", "function public.one()", "drop function one"),
    ("create role clerk", "role clerk", "drop role clerk"),
    ("create database other", "database other", "drop database other"),
    ("select lo_from_bytea(4711, 'x')", "the large objects in shop", "select lo_unlink(4711)"),
    ("grant select on ledger to public", "table public.ledger in shop", "revoke select on ledger from public"),
]
# More of them, which change only an option of an object, or a catalog that all databases share.
DETAILS = [
    ("select lo_put(77, 0, 'x')", "the large objects", "select lo_put(77, 0, 'a')"),
    ("revoke admin option for team from lead", "memberships of role lead", "grant team to lead with admin option"),
    (
        "revoke set on parameter log_statement from lead",
        "parameter log_statement",
        "grant set on parameter log_statement to lead",
    ),
    ("comment on role lead is 'x'", "comment on role lead", "comment on role lead is null"),
    (
        "alter table ledger alter amount set statistics 7",
        "table public.ledger",
        "alter table ledger alter amount set statistics -1",
    ),
    (
        "create or replace aggregate added (int) (sfunc = int4mul, stype = int)",
        "aggregate public.added",
        "create or replace aggregate added (int) (sfunc = int4pl, stype = int)",
    ),
    (
        "alter publication own add tables in schema public",
        "in publication own",
        "alter publication own drop tables in schema public",
    ),
]


def create_source(make_region, program="postgres", kind=Instance, series=None, **more):
    source = kind(open_region(make_region, program, [series]), program, series=series, **more)
    source.database.ask("create table ledger (id int primary key, amount int)")
    source.database.ask("insert into ledger values (1, 10), (2, 20)")
    return source


def check_invalid(source, *parts):
    deployment = Deployment(source)
    status, details = deployment.after("PROVISIONING")
    assert status == "INVALID_CONFIGURATION"
    assert [part for part in parts if part not in details] == []
    assert takes_writes(source.database)
    deployment.delete(DeleteTarget=True)


def check_canceled(deployment, part, **more):
    status, details = deployment.try_switchover(**more)
    assert status == "SWITCHOVER_FAILED"
    assert part in details
    until(lambda: takes_writes(deployment.source.database), 10, "the blue side takes writes")
    assert not takes_writes(deployment.database("Target"))


def test_a_source_that_cannot_be_replicated_is_named(make_region):
    source = create_source(make_region, series="18", DBParameterGroupName="default.postgres18")
    source.database.ask("create table heap (n int); create unlogged table scratch (n int primary key)")
    source.database.ask("create table notes (body json[]); alter table notes replica identity full")
    source.database.ask("create table sums (n int, twice int generated always as (2 * n) stored primary key)")
    check_invalid(
        source,
        "rds.logical_replication",
        "heap in shop has no key",
        "scratch in shop is unlogged",
        "notes in shop has no key, and a column whose values cannot be compared",
        "sums in shop has a generated column",
    )


def test_each_unreplicated_change_is_named_until_it_is_undone(make_region):
    source = create_source(make_region)
    shop = source.database
    shop.ask("create materialized view total as select sum(amount) from ledger")
    shop.ask("create materialized view doubled as select 2 * sum from total with no data")
    shop.ask("create view owed as select id from ledger where amount > 15")
    shop.ask("create table lines (a varchar(9), b int[], c int4range); alter table lines replica identity full")
    deployment = Deployment(source).provisioned()
    for change, words, undo in CHANGES:
        shop.ask(change)
        found = deployment.wait(lambda found, words=words: words in found.get("StatusDetails", ""), words, 60)
        assert found["Status"] == "INVALID_CONFIGURATION"
        assert words in error_of(source.api.switchover_blue_green_deployment, **deployment.named)[2]
        shop.ask(undo)
    with shop.connect() as session:
        session.execute("create temporary table scratch (id serial primary key, note text default 'x')")
        for harmless in ("truncate ledger", "insert into ledger values (3, 7)", "vacuum full ledger", "analyze"):
            session.execute(harmless)
        session.execute("reindex table concurrently ledger")
        session.execute("refresh materialized view total; refresh materialized view doubled")
        deployment.switch_over()
        with pytest.raises(shop.ERRORS):
            session.execute("select 1")
    assert shop.one("table doubled") == 14


@pytest.mark.parametrize("series", [None, "18"])
def test_changes_of_options_and_of_shared_catalogs_are_named_too(make_region, series):
    source = create_source(make_region, series=series)
    shop = source.database
    shop.ask("select lo_from_bytea(77, 'abc'); create role team; create role lead")
    shop.ask("create schema empty; create publication own for tables in schema empty")
    for _, _, undo in DETAILS[:-1]:
        shop.ask(undo)
    deployment = Deployment(source).provisioned()
    for change, words, undo in DETAILS:
        shop.ask(change)
        deployment.wait(lambda found, words=words: words in found.get("StatusDetails", ""), words, 60)
        shop.ask(undo)
    deployment.switch_over()


def test_row_security_late_refreshes_and_a_rotated_password_arrive_on_the_green_side(make_region):
    source = create_source(make_region, series="18")
    shop, shown = source.database, []
    shop.ask("create table secrets (n int primary key)")
    shop.ask("alter table secrets enable row level security, force row level security")
    shop.ask("create policy own on secrets using (current_user = session_user and n > 0)")
    shop.ask("create materialized view total as select count(*) as n from ledger; create unique index on total (n)")
    shop.ask("create materialized view emptied as select 1")
    shop.ask("create table lists (n int primary key, words text[], part xml)")
    shop.ask("alter database shop set array_nulls = off; alter database shop set xmloption = document")
    deployment = Deployment(source).provisioned()
    shop.ask("insert into lists values (1, array['a', null], xmlparse(content 'text'))")
    shop.ask("insert into secrets values (1)")
    shop.ask("refresh materialized view emptied with no data")

    def refresh(session):
        with contextlib.suppress(*shop.ERRORS):
            while True:
                session.execute("insert into ledger select max(id) + 1, 0 from ledger")
                session.execute("refresh materialized view concurrently total")
                shown.append(session.execute("select n, pg_sleep(0.02) from total").fetchone()[0])

    with shop.connect() as session, ThreadPoolExecutor() as threads:
        session.execute(f"alter role {MASTER} password 'rotated-by-sql'")
        threads.submit(refresh, session)
        deployment.switch_over()
    shop.parameters["password"] = "rotated-by-sql"
    shop.wait("select count(*) from secrets", 1)
    assert shop.one("table total") >= shown[-1]
    assert shop.one("select ispopulated from pg_matviews where matviewname = 'emptied'") is False


@pytest.mark.parametrize(("program", "series"), [("mariadb", None), ("mysql", "8.4")])
def test_large_rows_and_statements_that_mean_their_user_arrive_on_the_green_side(make_region, program, series):
    source = create_source(make_region, program, series=series)
    guarded = source.target(sql_safe_updates="1", sql_select_limit="1")
    shop = source.database
    limit = shop.one("select @@max_allowed_packet")
    shop.ask("create table files (n int primary key, name text, content longblob)")
    shop.ask(f"insert into files values (1, 'a', repeat('x', {limit * 2 // 5}))")
    shop.ask("create event tick on schedule every 1 hour disable do delete from ledger where id < 0")
    shop.ask("create table tickets (n int auto_increment primary key)")
    for statement in ("create user analyst", "create user intern", "create role earlier"):
        shop.ask(statement)
    deployment = Deployment(source, **guarded).provisioned()
    for statement in (
        "update files set name = 'b'",
        "alter event tick enable",
        "create role later",
        "grant later to intern",
        "grant earlier to intern",
    ):
        shop.ask(statement)
    with shop.connect() as session:
        for statement in ("begin", "insert into tickets values (41)", "rollback"):
            session.execute(statement)
    deployment.switch_over()
    shop.wait("select name from files", "b")
    shop.ask("insert into tickets values (null)")
    assert shop.one("select n from tickets") == 42
    assert shop.one("select @@max_allowed_packet") == limit
    assert shop.one("select definer from information_schema.events") == f"{MASTER}@%"
    shop.ask("grant later to analyst")


@pytest.mark.parametrize(("program", "series"), [("mariadb", "11.8"), ("mysql", "8.4")])
def test_a_migration_arrives_on_the_green_side_and_one_that_cannot_ends_the_switchover(make_region, program, series):
    source = create_source(make_region, program, series=series)
    deployment = Deployment(source).provisioned()
    mariadb = [
        "set system_versioning_alter_history = keep, binlog_alter_two_phase = on",
        "create table audited (n int primary key) with system versioning",
        "alter table audited add note text",
    ]
    with source.database.connect() as session:
        for statement in (
            *(mariadb if program == "mariadb" else ()),
            "create table parts (n int primary key) partition by hash (n) partitions 1",
            "create table whole (n int primary key)",
            "insert into whole values (1)",
            "alter table parts exchange partition p0 with table whole",
            "create table plain (n int) engine = myisam",
            *(f"insert into {table} values ({n})" for n in range(200) for table in ("whole", "plain")),
            "create view seen as select 1",
            "create user intern",
        ):
            session.execute(statement)
        for halfway in ("drop table whole, missing", "drop view seen, missing", "create user clerk, clerk"):
            with pytest.raises(source.database.ERRORS):
                session.execute(halfway)
    before = contents(source.database)
    deployment.switch_over()
    deployment.delete()
    assert differences(before, contents(source.database)) == []

    source.rds.wait_available(source.name)
    deployment = Deployment(source).provisioned()
    source.database.ask("grant select on shop.* to intern")
    source.database.ask("update mysql.db set Select_priv = 'N' where user = 'intern'")
    # The switchover is refused if the green side has been quick to report it.
    with contextlib.suppress(source.api.exceptions.InvalidBlueGreenDeploymentStateFault):
        source.api.switchover_blue_green_deployment(**deployment.named, SwitchoverTimeout=3600)
    ended = ("SWITCHOVER_FAILED", "INVALID_CONFIGURATION")
    assert "mysql.db" in deployment.wait(lambda it: it["Status"] in ended, "it ends", 60)["StatusDetails"]


def test_versioned_rows_arrive_on_a_mariadb_whose_timestamps_end_later(make_region):
    source = Instance(open_region(make_region, "mariadb", ["11.8"]), "mariadb", series="10.11")
    shop, last = source.database, "2038-01-19 03:14:07.999999"
    shop.ask("create table prices (n int primary key, note text, until timestamp(6) null) with system versioning")
    shop.ask("""create table rates (ended timestamp(6) as row end, began timestamp(6) as row start, n int,
        period for system_time (began, ended)) with system versioning""")
    shop.ask("insert into prices values (1, 'a', %s), (2, null, null)", last)
    shop.ask("insert into rates (n) values (1), (2)")
    deployment = Deployment(source, **source.target("11.8")).provisioned()
    for table in ("prices", "rates"):
        shop.ask(f"update {table} set n = 3 where n = 1")
        shop.ask(f"delete from {table} where n = 2")
        shop.ask(f"insert into {table} (n) values (4)")
    shop.ask("set statement system_versioning_alter_history = keep for alter table prices add more decimal(9, 2)")
    shop.ask("insert into prices values (5, 'b', %s, 1.5)", last)
    deployment.switch_over()
    shop.wait("select version() like '11.8%%'", 1)
    assert shop.one("select group_concat(n order by n) from prices where until = %s", last) == "3,5"
    assert shop.one("select group_concat(n order by n) from rates") == "3,4"
    assert shop.one("select count(*) from prices for system_time all") == 5


def test_a_replicas_delay_goes_along_and_its_filters_must(make_region):
    source = create_source(make_region, "mariadb")
    own = source.group("own", source.offered(), {"replicate-ignore-db": "hr", "read_only": "0"})
    source.reader().ask("call mysql.rds_set_source_delay(3600)")
    source.rds.modify("shop-2", **own)
    deployment = Deployment(source, **source.target()).provisioned()
    refusal = error_of(source.api.switchover_blue_green_deployment, **deployment.named)[2]
    assert "shop-2 has read_only = 0, replicate_ignore_db" in refusal
    successor = deployment.name("Target").replace("shop", "shop-2")
    source.rds.wait_available(successor)
    source.rds.modify(successor, **own)
    deployment.switch_over()
    with source.connect("shop-2").connect() as session:
        assert session.row("show replica status")["SQL_Delay"] == 3600
    assert "Writes to the read replica shop-2 were not copied" in str(source.api.describe_events()["Events"])


def test_a_write_to_the_green_side_stops_the_switchover(make_region):
    source = create_source(make_region)
    deployment = Deployment(source).provisioned()
    deployment.write_to_green("update ledger set amount = 11 where id = 1")
    check_canceled(deployment, "public.ledger in shop differs")
    source.rds.wait_event("shop", "Switchover canceled")
    deployment.write_to_green("update ledger set amount = 10 where id = 1")

    with deployment.stalled_comparison():
        check_canceled(deployment, "SwitchoverTimeout", SwitchoverTimeout=30)
    source.database.ask("insert into ledger values (0)")
    deployment.wait(lambda found: "No changes are applied to shop" in found["StatusDetails"], "a conflict", 60)
    deployment.write_to_green("delete from ledger where id = 0")
    deployment.switch_over()
    assert source.database.ask("table ledger order by id") == [(0, None), (1, 10), (2, 20)]


def test_no_trigger_fires_twice_and_no_constraint_runs_as_a_superuser_on_the_green_side(make_region):
    source = create_source(make_region)
    shop, modes = source.database, "select string_agg(tgenabled::text, '' order by oid) from pg_trigger"
    shop.ask(
        """create function is_superuser() returns bool
            return (select rolsuper from pg_roles where rolname = current_user);
        alter table ledger add check (not is_superuser());
        create table audit (n serial primary key, id int) partition by hash (n);
        create table audit_0 partition of audit for values with (modulus 1, remainder 0);
        create function note() returns trigger language plpgsql
            as 'begin insert into public.audit (id) values (new.id); return new; end';
        create trigger always after insert on ledger for each row execute function note();
        create trigger "in part" after insert on audit for each row when (new.id > 0) execute function note();
        alter table ledger enable always trigger always;
        alter table audit_0 enable replica trigger "in part";"""
    )
    before = shop.one(modes)
    deployment = Deployment(source).provisioned()
    shop.ask("insert into ledger values (3, 30)")
    deployment.switch_over()
    shop.wait(modes, before)
    shop.ask("insert into ledger values (4, 40)")
    assert shop.ask("select id from audit order by n") == [(3,), (4,)]


@pytest.mark.parametrize("kind", [Instance, Aurora])
def test_a_copy_of_the_green_side_has_no_subscription(make_region, kind):
    source = create_source(make_region, kind=kind)
    green = Deployment(source).provisioned().name("Target")
    assert source.leftovers(source.connect(green))
    if source.cluster:
        clone = {"RestoreType": "copy-on-write", "UseLatestRestorableTime": True}
        source.api.restore_db_cluster_to_point_in_time(
            SourceDBClusterIdentifier=green, DBClusterIdentifier="copy", **clone
        )
        source.clusters.begin("copy")
    else:
        named = {"DBSnapshotIdentifier": "copy"}
        once_available(source.api, source.api.create_db_snapshot, DBInstanceIdentifier=green, **named)
        source.api.get_waiter("db_snapshot_available").wait(**named, WaiterConfig={"Delay": 1})
        source.api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="copy", **named)
        source.rds.wait_available("copy")
    assert takes_writes(source.connect("copy"))
    assert not source.leftovers(source.connect("copy"))


@pytest.mark.parametrize(("program", "series"), [("mariadb", None), ("mysql", "8.4")])
def test_mysql_names_a_memory_table_and_a_difference(make_region, program, series):
    source = create_source(make_region, program, series=series)
    shop = source.database
    shop.ask("create table scratch (n int) engine = memory")
    check_invalid(source, "shop.scratch is a MEMORY table")
    shop.ask("alter table scratch engine = myisam")
    deployment = Deployment(source).provisioned()
    shop.ask("alter table scratch engine = memory")
    shop.ask("insert into scratch values (1)")
    deployment.database("Target").wait("select count(*) from scratch", 1)
    once_available(source.api, source.api.reboot_db_instance, DBInstanceIdentifier=deployment.name("Target"))
    source.rds.wait_available(deployment.name("Target"))
    shop.ask("alter table scratch engine = myisam")
    check_canceled(deployment, "`scratch` in shop differs (1 rows on the blue side, 0 on the green one)")
    shop.ask("truncate scratch")
    deployment.switch_over()
