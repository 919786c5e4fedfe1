"""Logical replication slots of a Multi-AZ instance go on after a failover, and their consumers miss nothing."""

import contextlib
import itertools
import signal
import threading

import psycopg
import pytest

from harness import faults, processes, roots
from harness.aws import Rds
from harness.consumer import Consumer, inserted
from harness.database import Database
from harness.faults import wait_in_sync, wait_primary
from harness.poll import until

pytestmark = [
    pytest.mark.rotates("repeats its cases on each engine"),
    pytest.mark.takes_turns("prepared"),
]

NAME = "shop"
ROOTS = {"15": None, "17": "trixie", "18": "sid-postgres"}
SLOTS = "select slot_name from pg_replication_slots where slot_type = 'logical' and database = 'shop' order by 1"
HOLDS = "select slot_name from pg_replication_slots where slot_name like 'rds_failover%'"


class Site:
    """A region with one Multi-AZ instance that keeps no more log than it must."""

    def __init__(self, region, major):
        self.region, self.major, self.rds = region, major, Rds(region)
        offered = self.rds.api.describe_db_engine_versions(Engine="postgres")["DBEngineVersions"]
        found = next((found for found in offered if found["EngineVersion"].startswith(f"{major}.")), None)
        if found is None and ROOTS[major] is None:
            pytest.skip(f"PostgreSQL {major} is that of Debian 12, and this host has another")
        group = {"DBParameterGroupName": NAME}
        family = found["DBParameterGroupFamily"]
        self.rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description=NAME)
        values = {"rds.logical_replication": "1", "wal_keep_size": "0", "max_prepared_transactions": "4"}
        parameters = [
            {"ParameterName": name, "ParameterValue": value, "ApplyMethod": "pending-reboot"}
            for name, value in values.items()
        ]
        self.rds.api.modify_db_parameter_group(**group, Parameters=parameters)
        asked = {"MultiAZ": True, "EngineVersion": found["EngineVersion"], "BackupRetentionPeriod": 0}
        described = self.rds.create(NAME, **asked, **group)
        self.resource = described["DbiResourceId"]
        self.shop = Database(region, described)

    def data(self, role):
        zone = faults.zone_of(self.region, NAME, role)
        return faults.node_folder(self.region, zone) / "members" / self.resource / "data"

    def admin(self, role):
        """The administrator's connection to a member, for what its server would otherwise do in minutes."""
        port, socket = (self.data(role) / "postmaster.pid").read_text().splitlines()[3:5]
        return psycopg.connect(host=socket, port=port, user="rdsadmin", dbname="rdsadmin", autocommit=True)

    def log_files(self, role):
        return {file.name for file in (self.data(role) / "pg_wal").glob("0" * 7 + "?" * 17)}

    def holds(self, role):
        with self.admin(role) as admin:
            return [name for (name,) in admin.execute(HOLDS)]

    def create_slot(self, name):
        self.shop.ask("select pg_create_logical_replication_slot(%s, 'test_decoding')", name)

    def slots(self):
        return [name for (name,) in self.shop.ask(SLOTS)]

    def read(self, slot, how="get"):
        return [
            line for (line,) in self.shop.ask(f"select data from pg_logical_slot_{how}_changes(%s, null, null)", slot)
        ]

    def slot(self, name, column):
        return self.shop.one(f"select {column}::text from pg_replication_slots where slot_name = %s", name)

    def order_failover(self, _zone):
        self.rds.api.reboot_db_instance(DBInstanceIdentifier=NAME, ForceFailover=True)

    def kill_zone(self, zone):
        faults.kill_zone(self.region, zone)

    def kill_engine(self, zone):
        faults.kill_engines(self.region, zone)

    @contextlib.contextmanager
    def failing_over(self, how):
        """Fails over as soon as the block ends."""
        self.rds.wait_available(NAME)
        primary, standby = wait_in_sync(self.region, NAME)
        yield
        how(primary)
        wait_primary(self.region, NAME, standby)
        self.shop.serves()

    def fail_over(self, how):
        with self.failing_over(how):
            pass

    def let_log_go(self, roles=("primary", "standby")):
        """Has the members remove all log and all files for decoding that nothing keeps."""
        for _ in range(2):
            with self.admin("primary") as admin:
                admin.execute("select pg_switch_wal()")
                admin.execute("checkpoint")
                (end,) = admin.execute("select pg_current_wal_flush_lsn()::text").fetchone()
            if "standby" in roles:
                with self.admin("standby") as admin:
                    replayed = ("select pg_last_wal_replay_lsn() >= %s::pg_lsn", [end])
                    until(lambda: admin.execute(*replayed).fetchone()[0], 30, "the standby has replayed it")  # noqa: B023
                    admin.execute("checkpoint")

    def losses(self):
        return [event for event in self.rds.events(NAME) if "slot" in event]


@pytest.fixture(scope="module", params=ROOTS, ids=lambda major: f"postgres-{major}")
def prepared(request, make_region):
    # One test holds the standby's stream up, and the primary must not go on alone meanwhile.
    region = make_region(standby_loss_ms=8_000, standby_replace_after_ms=60_000)
    if ROOTS[request.param]:
        region.run("engine", "add", "--no-trial", "--root", roots.made(ROOTS[request.param]))
    region.start()
    try:
        yield Site(region, request.param)
    finally:
        region.close()


@pytest.fixture
def site(prepared):
    """No slot, an empty table of orders, and a standby in sync."""
    wait_in_sync(prepared.region, NAME)
    prepared.shop.wait("select count(*) from pg_replication_slots where slot_type = 'logical' and active", 0)
    for name in prepared.slots():
        prepared.shop.ask("select pg_drop_replication_slot(%s)", name)
    prepared.shop.ask("drop table if exists orders")
    prepared.shop.ask("create table orders (id int primary key)")
    return prepared


@contextlib.contextmanager
def writing(shop):
    """Inserts orders in a thread. Gives a function that waits for more of them."""
    ends, written, ids = threading.Event(), [], itertools.count(1)

    def write():
        while not ends.is_set():
            # A failover breaks the connection. The table tells afterwards which orders count.
            with contextlib.suppress(*shop.ERRORS), shop.connect(**shop.IMPATIENT) as connection:
                while not ends.wait(0.002):
                    written.append(connection.execute("insert into orders values (%s)", [next(ids)]))
            ends.wait(0.05)

    def wait_for_more():
        before = len(written)
        until(lambda: len(written) > before + 50, 60, "orders are written")

    thread = threading.Thread(target=write, daemon=True)
    thread.start()
    try:
        yield wait_for_more
    finally:
        ends.set()
        thread.join(30)


def test_a_planned_failover_keeps_new_slots_and_not_dropped_ones(site):
    """The failover follows at once, so nothing here can have waited for a periodic copy."""
    shop = site.shop
    site.create_slot("dropped_by_sql")
    site.create_slot("dropped_by_command")
    with site.failing_over(site.order_failover), shop.connect(replication="database") as commands:
        commands.execute("CREATE_REPLICATION_SLOT by_command LOGICAL test_decoding (TWO_PHASE)")
        site.create_slot("by_sql")
        shop.ask("insert into orders values (1)")
        shop.ask("select pg_drop_replication_slot('dropped_by_sql')")
        commands.execute("DROP_REPLICATION_SLOT dropped_by_command")
    assert site.slots() == ["by_command", "by_sql"]
    shop.ask("begin; insert into orders values (2); prepare transaction 'second'")
    assert inserted(site.read("by_command")) == [1, 2]
    assert inserted(site.read("by_sql")) == [1]
    shop.ask("commit prepared 'second'")
    assert inserted(site.read("by_sql")) == [2]

    wait_in_sync(site.region, NAME)
    until(lambda: site.holds("standby") == ["rds_failover_log"], 10, "the standby keeps log")
    for name in site.slots():
        shop.ask("select pg_drop_replication_slot(%s)", name)
    until(lambda: site.holds("primary") + site.holds("standby") == [], 10, "nothing is kept any more")
    assert site.losses() == []


def test_a_streaming_consumer_misses_nothing_in_two_failovers(site):
    site.create_slot("stream")
    with Consumer(site.shop, "stream") as consumer:
        with writing(site.shop) as wait_for_more:
            wait_for_more()
            primary, _ = wait_in_sync(site.region, NAME)
            site.fail_over(site.kill_zone)
            wait_for_more()
            site.region.zone("start", primary)
            site.shop.ask("alter table orders add note text")
            site.fail_over(site.order_failover)
            wait_for_more()
        consumer.check()


def test_a_subscription_goes_on_after_a_failover_of_its_publisher(site):
    shop = site.shop
    shop.ask("insert into orders values (0)")
    shop.ask("create publication orders for table orders")
    mirror = Database(site.region, site.rds.create("mirror", BackupRetentionPeriod=0))
    mirror.ask("create table orders (id int primary key)")
    words = " ".join(f"{word}={shop.parameters[word]}" for word in ("host", "port", "user", "password", "dbname"))
    mirror.ask(f"create subscription orders connection '{words}' publication orders")
    mirror.wait("select count(*) from pg_subscription_rel where srsubstate = 'r'", 1)
    with writing(shop) as wait_for_more:
        wait_for_more()
        site.fail_over(site.kill_engine)
        wait_for_more()
    orders = "select array_agg(id order by id) from orders"
    mirror.wait(orders, shop.one(orders))
    mirror.ask("drop subscription orders")
    shop.ask("drop publication orders")
    assert site.slots() == []
    site.rds.delete("mirror")


def test_a_consumer_gets_nothing_that_the_standby_lacks(site):
    """It would hold an order that never was, and a position beyond the next orders of the new primary."""
    shop = site.shop
    site.create_slot("stream")
    with Consumer(shop, "stream") as consumer:
        with site.failing_over(site.kill_engine), site.admin("primary") as admin:
            (sender,) = admin.execute("select pid from pg_stat_replication where sync_state = 'sync'").fetchone()
            assert sender in processes.postgres_of(site.data("primary"))
            processes.send(sender, signal.SIGSTOP)
            shop.ask("set synchronous_commit = local; insert into orders select generate_series(1, 100)")
            waits = "select from pg_stat_activity where backend_type = 'walsender' and wait_event = 'SyncRep'"
            until(lambda: consumer.ids or admin.execute(waits).fetchall(), 5, "decoding has come to the orders")
        assert shop.one("select count(*) from orders") == 0
        shop.ask("insert into orders values (101)")
        consumer.check()


def test_an_idle_slot_outlasts_changes_of_the_catalogs_and_two_failovers(site):
    shop = site.shop
    site.create_slot("idle")
    expected = []
    for number, how in enumerate((site.kill_engine, site.order_failover)):
        with site.failing_over(how):
            until(lambda: site.holds("standby") == ["rds_failover_log"], 10, "the standby keeps log")
            shop.ask(f"alter table orders add note text default 'n{number}'")
            shop.ask("insert into orders values (%s)", number)
            expected.append(f"table public.orders: INSERT: id[integer]:{number} note[text]:'n{number}'")
            shop.ask("alter table orders drop note")
            shop.ask("vacuum pg_attribute")
            shop.ask("vacuum full pg_attribute, pg_class")
            site.let_log_go()
    assert [line for line in site.read("idle") if "public.orders" in line] == expected


def test_catalog_rows_stay_until_the_standby_knows_that_the_slot_has_moved(site):
    """The record of the slots is locked, so the standby takes over with an old one."""
    shop = site.shop
    site.create_slot("moved")
    with contextlib.closing(site.admin("primary")) as admin, site.failing_over(site.kill_zone):
        primary = faults.zone_of(site.region, NAME, "primary")
        admin.execute("begin; lock public.logical_slots_1 in share mode")
        shop.ask("alter table orders add note text")
        shop.ask("insert into orders values (1, 'kept')")
        shop.ask("alter table orders drop note")
        dropped_by = int(
            shop.one("select xmin::text from pg_attribute where attrelid = 'orders'::regclass and attnum = 2")
        )

        def has_moved():
            shop.ask("checkpoint")
            site.read("moved")
            return int(site.slot("moved", "catalog_xmin")) > dropped_by

        until(has_moved, 30, "the slot needs the column no more")
        shop.ask("vacuum pg_attribute, pg_class")
        shop.ask("insert into orders values (2)")
    site.region.zone("start", primary)
    lines = [line for line in site.read("moved") if "public.orders" in line]
    assert lines == [
        "table public.orders: INSERT: id[integer]:1 note[text]:'kept'",
        "table public.orders: INSERT: id[integer]:2",
    ]


def test_a_transaction_that_overlaps_the_slots_restart_is_not_passed_over(site):
    """Decoding that restarts while a transaction runs needs the snapshot that the primary wrote there."""
    shop = site.shop
    site.create_slot("overlap")
    with site.failing_over(site.kill_engine), shop.connect() as first, shop.connect() as second:
        first.execute("begin; insert into orders values (1)")
        before = shop.one("select pg_current_wal_insert_lsn()::text")
        shop.ask("checkpoint")
        second.execute("begin; insert into orders values (2)")
        first.execute("commit")

        def has_moved():
            shop.ask("checkpoint")
            site.read("overlap")
            return site.slot("overlap", f"(restart_lsn >= '{before}')") == "true"

        until(has_moved, 30, "the slot restarts within the first transaction")
        second.execute("commit")
        # This returns when all slots are recorded.
        site.create_slot("other")
    assert inserted(site.read("overlap")) == [2]


def test_a_new_standby_fetches_the_log_that_a_slot_needs(site):
    site.rds.modify(NAME, MultiAZ=False)
    site.create_slot("older")
    site.shop.ask("insert into orders values (1)")
    needed = site.slot("older", "pg_walfile_name(restart_lsn)")
    site.let_log_go(roles=["primary"])
    assert site.holds("primary") == []
    site.rds.modify(NAME, MultiAZ=True)
    with site.failing_over(site.order_failover):
        current = site.shop.one("select pg_walfile_name(pg_current_wal_lsn())")
        wanted = {name for name in site.log_files("primary") if needed <= name <= current}
        until(lambda: wanted <= site.log_files("standby"), 30, "the standby has the log")
    assert inserted(site.read("older")) == [1]


def test_a_slot_whose_log_is_gone_is_absent_and_named(site):
    site.create_slot("damaged")
    needed = site.slot("damaged", "pg_walfile_name(restart_lsn)")
    with site.failing_over(site.order_failover):
        site.let_log_go()
        site.create_slot("sound")
        site.shop.ask("insert into orders values (1)")
        for role in ("primary", "standby"):
            (site.data(role) / "pg_wal" / needed).unlink(missing_ok=role == "standby")
    assert site.slots() == ["sound"]
    assert inserted(site.read("sound")) == [1]
    (event,) = site.losses()
    assert "slot damaged was lost in the failover: the standby lacked write-ahead log" in event


def test_a_promoted_replica_has_no_slot_of_its_source(site):
    site.create_slot("of_the_source")
    site.rds.modify(NAME, BackupRetentionPeriod=1)
    replica = Database(site.region, site.rds.replica("copy", NAME))
    site.rds.api.promote_read_replica(DBInstanceIdentifier="copy")
    replica.wait("select pg_is_in_recovery()", False, 60)
    replica.wait("select count(*) from pg_replication_slots where slot_name ~ '^(of_the|rds_failover)'", 0)
    assert [event for event in site.rds.events("copy") if "slot" in event] == []
    site.rds.delete("copy")


def test_logical_replication_is_turned_off_while_the_standby_is_down(site):
    """The standby's own slot would keep it from starting. No other test can come after this one."""
    site.create_slot("last")
    until(lambda: site.holds("standby") == ["rds_failover_log"], 10, "the standby keeps log")
    _, standby = wait_in_sync(site.region, NAME)
    site.kill_zone(standby)
    site.rds.wait_event(NAME, "The standby does not answer")
    site.shop.ask("select pg_drop_replication_slot('last')")
    off = {"ParameterName": "rds.logical_replication", "ParameterValue": "0", "ApplyMethod": "pending-reboot"}
    site.rds.api.modify_db_parameter_group(DBParameterGroupName=NAME, Parameters=[off])
    site.rds.wait_available(NAME)
    site.rds.api.reboot_db_instance(DBInstanceIdentifier=NAME)
    site.shop.wait("show wal_level", "replica")
    site.region.zone("start", standby)
    assert wait_in_sync(site.region, NAME)[1] == standby
    assert site.holds("primary") + site.holds("standby") == []
