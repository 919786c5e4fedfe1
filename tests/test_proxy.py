"""A DB proxy in front of one instance: the pool, the protocols, and the state of sessions."""

import contextlib
import os
import random
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pymysql
import pytest
from pymysql.constants import COMMAND

from harness.poll import until
from harness.proxies import code_of, rows, value
from harness.proxy_sessions import CONNECTIONS, Sessions
from harness.proxy_sites import PROXIED, open_proxied_site, proxy_maker, without_tls
from harness.watch import Watch

pytestmark = [pytest.mark.rotates("runs on four engines"), pytest.mark.takes_turns("site")]

SEED = int(os.environ.get("QUORATE_SEED", "1"))
SEEDS = range(SEED, SEED + int(os.environ.get("QUORATE_SEEDS", "1")))
RESET_CONNECTION = 0x1F
STEPS = int(os.environ.get("QUORATE_STEPS", "600"))


@pytest.fixture(scope="module", params=PROXIED, ids=str)
def site(request, make_region):
    site = open_proxied_site(make_region, request.param)
    yield site
    site.region.stop()


@pytest.fixture
def make(site):
    with proxy_maker(site) as make:
        yield make


@pytest.fixture
def proxy(make):
    """It has one connection."""
    return make()


def raw_mysql(proxy, **more):
    return pymysql.connect(**proxy.database.parameters, autocommit=True, **more)


@pytest.mark.always("README: RDS Proxy", only="mariadb-10.11")
def test_only_the_users_of_its_secrets_log_in(proxy):
    proxy.wait_available()
    assert proxy.database.one("select 1") == proxy.database.one("select 1", **without_tls(proxy)) == 1
    with proxy.fails("password that was provided for the role app is wrong"):
        proxy.database.connect(password="wrong")
    with proxy.fails("no credentials for the role other"):
        proxy.database.connect(user="other")
    with proxy.fails("absent"):
        proxy.database.connect(**{proxy.pick("dbname", "database"): "absent"})


@pytest.mark.always("README: no client sees another's state", only="mariadb-10.11")
def test_generated_sessions_behave_as_on_direct_connections(make):
    proxy = make(CONNECTIONS)
    for seed in SEEDS:
        sessions = Sessions(proxy, seed)
        sessions.run(STEPS)
        sessions.add_routines()
        sessions.run(STEPS)


def test_state_from_behind_a_view_reaches_no_other_client(proxy):
    body = proxy.pick(
        "language sql as $$ select set_config('work_mem', '777', false); select 1 $$",
        "deterministic begin set max_sort_length = 777; return 1; end",
    )
    with proxy.database.connect() as one, proxy.database.connect() as other:
        read = proxy.pick("show work_mem", "select @@max_sort_length")
        assert value(one, read) == (usual := value(other, read))
        proxy.direct.ask(f"create function hidden() returns int {body}")
        proxy.direct.ask("create view plain as select hidden()")
        for _ in range(3):
            one.execute("select * from plain")
            assert value(other, read) == usual
            assert value(one, read) == proxy.pick("777kB", 777)


def test_the_role_that_a_procedure_sets_reaches_no_other_client(proxy):
    body = proxy.pick("language sql as 'set role guest'", "sql security invoker set role guest")
    proxy.direct.ask(f"create procedure become() {body}")
    read = proxy.pick("select current_user", "select current_role()")
    with proxy.database.connect() as one:
        one.execute("call become()")
        assert proxy.database.one(read) == proxy.direct.one(read)
        assert "guest" in value(one, read)


def test_the_last_value_of_a_sequence_is_right_or_an_error(site, proxy):
    if site.engine.name == "mysql":
        with proxy.fails("syntax"):
            proxy.database.ask("create sequence drawn")
        return
    proxy.direct.ask("create sequence drawn")
    draw, read = proxy.pick(
        ("select nextval('drawn')", "select lastval()"), ("do nextval(drawn)", "select lastval(drawn)")
    )
    with proxy.database.connect() as one:
        for sql in [draw, *proxy.pick(["select setval('drawn', 50)"], [])]:
            one.execute(sql)
            proxy.database.ask("select 1")
        with proxy.fails("not yet defined|earlier transaction"):
            one.execute(read)
        one.execute(draw)
        assert value(one, read) == proxy.pick(51, 2)


def check_state_of_mariadb(proxy):
    with proxy.direct.connect() as maker:
        maker.execute("set sql_mode = oracle")
        maker.execute("create package ctx as procedure put(n int); function got return int; end")
        maker.execute(
            "create package body ctx as kept int := 0; procedure put(n int) as begin kept := n; end; "
            "function got return int as begin return kept; end; end"
        )
    with proxy.database.connect() as one:
        one.execute("set sql_mode = oracle")
        one.execute("call ctx.put(7)")
        with proxy.database.connect() as first, proxy.database.connect() as second:
            first.execute("begin")
            # Only the connection that holds the package could serve it.
            with proxy.fails("Timed-out"):
                second.execute("select 1")
        assert value(one, "select ctx.got()") == 7


def test_a_reset_keeps_the_role_and_a_package_its_variables(site, make):
    if site.engine.name == "mariadb":
        check_state_of_mariadb(make(2, {"ConnectionBorrowTimeout": 3}))
    proxy = make()
    read = proxy.pick("select current_user", "select current_role()")
    with proxy.database.connect() as pooled, proxy.direct.connect() as direct:
        for connection in (pooled, direct):
            connection.execute("set role guest")
            if proxy.is_mysql:
                connection._inner._execute_command(RESET_CONNECTION, "")
                connection._inner._read_ok_packet()
            else:
                connection.execute("reset all")
        assert value(pooled, read) == value(direct, read)


def test_the_lock_of_a_routine_lasts_as_long_as_its_client(make):
    proxy = make(2)
    body = proxy.pick(
        "language sql as 'select pg_try_advisory_lock(77)::int'", "deterministic return get_lock('job', 0)"
    )
    proxy.direct.ask(f"create function begin_job() returns int {body}")
    with proxy.database.connect() as job:
        assert value(job, "select begin_job()") == 1
        assert proxy.database.one("select begin_job()") == proxy.direct.one("select begin_job()") == 0
    proxy.direct.wait("select begin_job()", 1)


def test_what_a_statement_left_can_be_read_after_a_hand_over(proxy):
    key = proxy.pick("id int generated always as identity", "id serial")
    proxy.direct.ask(f"create table counted ({key}, n int)")
    proxy.direct.ask(f"create table counted_too ({key}, n int)")
    insert = "insert into counted (n) values (1), (2)"
    steps = proxy.pick(
        [(insert, "select lastval()", 2), (insert, "SELECT LASTVAL() AS id", 4), ("select 1", "select lastval()", 4)],
        [
            (insert, "select row_count()", 2),
            (insert, "select last_insert_id()", 3),
            ("select cast('1x' as signed)", "show warnings", "Warning"),
            (f"{insert} on duplicate key update n = 1", "select row_count() as n", 2),
        ],
    )
    with proxy.database.connect() as one, proxy.database.connect() as other:
        for number, (sql, read, expected) in enumerate(steps):
            one.execute(sql)
            other.execute("insert into counted_too (n) values (1)")
            assert rows(one, read, **proxy.pick({"prepare": number > 0}, {}))[0][0] == expected
            assert value(other, "select 1") == 1


def test_stored_code_without_state_pins_nothing(proxy):
    body = proxy.pick(
        "language plpgsql as $$ begin set local work_mem = '2MB'; insert into tally values (1); return 1; end $$",
        "deterministic begin declare n int; set n = 1; insert into tally values (n); return n; end",
    )
    proxy.direct.ask("create table tally (n int)")
    proxy.direct.ask(f"create function count_one() returns int {body}")
    with proxy.database.connect() as one, proxy.database.connect() as other:
        assert [value(connection, "select count_one()") for connection in (one, other, one)] == [1, 1, 1]


def test_the_temporary_table_of_one_client_fixes_no_setting_of_another(proxy):
    name = proxy.pick("temp_buffers", "max_sort_length")
    with proxy.database.connect() as other:
        if not proxy.is_mysql:
            proxy.database.ask("begin; create temp table brief on commit drop as select 1; commit")
        other.execute(f"set {name} = 4096")
        assert value(other, proxy.pick(f"show {name}", f"select @@{name}")) == proxy.pick("32MB", 4096)


def test_a_short_timeout_fails_no_other_client(site, proxy):
    limit = {"postgres": "statement_timeout = 1", "mysql": "max_execution_time = 1"}
    with proxy.database.connect() as other:
        for _ in range(10):
            with contextlib.suppress(*proxy.direct.ERRORS):
                proxy.database.ask(f"set {limit.get(site.engine.name, 'max_statement_time = 0.00001')}")
            assert value(other, "select 1") == 1


def test_a_reset_is_no_part_of_the_next_transaction(proxy):
    proxy.direct.ask("create table tidied (n int)")
    named = proxy.pick({"application_name": "till"}, {})
    with proxy.database.connect(**named) as one, proxy.database.connect(**named) as other:
        for sql in ("rollback", proxy.pick("vacuum tidied", "optimize table tidied"), "start transaction read only"):
            other.execute("select 1")
            one.execute(sql)
            one.execute("rollback")
            assert value(one, proxy.pick("show application_name", "select database()")) == proxy.pick("till", "shop")


def check_statements_of_postgres(proxy):
    noon = "select extract(epoch from timestamptz '1970-01-01 12:00') / 3600"
    with proxy.database.connect() as one, proxy.database.connect() as other:
        assert rows(one, noon, prepare=True) == rows(other, noon, prepare=True) == [(12,)]
        for change in (["begin", "set local time zone 2"], ["set time zone 3"]):
            proxy.database.ask("deallocate all")
            for sql in change:
                one.execute(sql)
            one.execute(noon, prepare=True)
            one.execute("commit")
            assert rows(other, noon, prepare=True) == [(12,)]
        assert value(other, "select count(*) from pg_prepared_statements") == 1
        assert value(one, "select count(*) from pg_prepared_statements") == 0
        one.prepared_max = 700
        for number in 2 * [*range(600)]:
            assert rows(one, f"select {number}", prepare=True) == [(number,)]


def check_statements_of_mysql(proxy):
    def execute(connection, statement):
        connection._execute_command(COMMAND.COM_STMT_EXECUTE, struct.pack("<IBI", statement, 0, 1))
        assert connection._read_ok_packet().affected_rows == 1

    for sql in ("database elsewhere", "table bound (n int)", "table elsewhere.bound (n int)"):
        proxy.direct.ask(f"create {sql}")
    with raw_mysql(proxy) as one:
        one._execute_command(COMMAND.COM_STMT_PREPARE, "insert into bound values (1)")
        _, statement = one._read_packet().read_struct("<BI")
        # MariaDB's drivers name the newest statement by -1.
        for name in (0xFFFF_FFFF, statement):
            execute(one, name)
            proxy.database.ask("do 1")
        one.select_db("elsewhere")
        execute(one, statement)
    assert proxy.direct.one("select count(*) from shop.bound") == 3
    with raw_mysql(proxy) as one:
        one._execute_command(COMMAND.COM_STMT_PREPARE, "insert into bound values (2 || 3)")
        _, statement = one._read_packet().read_struct("<BI")
        proxy.database.ask("do 1")
        one.query("set sql_mode = 'PIPES_AS_CONCAT'")
        execute(one, statement)
    assert proxy.direct.one("select max(n) from shop.bound") == 1


def test_prepared_statements_keep_their_meaning(proxy):
    proxy.pick(check_statements_of_postgres, check_statements_of_mysql)(proxy)


def test_a_pin_is_logged_and_counted_and_others_time_out(site, make):
    proxy = make(pool={"ConnectionBorrowTimeout": 1})
    watch = Watch(site.region, "AWS/RDS", ProxyName=proxy.name)
    with proxy.database.connect() as pinned, proxy.database.connect() as other:
        pinned.execute("create temporary table scratch (n int)")
        watch.reaches("ClientConnections", 2)
        for name in (
            "DatabaseConnections",
            "DatabaseConnectionsCurrentlySessionPinned",
            "MaxDatabaseConnectionsAllowed",
        ):
            watch.reaches(name, 1)
        watch.reaches("DatabaseConnectionsBorrowLatency", 0, 1e8)
        (line,) = [line for line in site.region.log.read_text().splitlines() if proxy.name in line and "pinned" in line]
        assert "temporary" in line
        with proxy.fails("Timed-out waiting") as raised:
            other.execute("select 1")
        assert code_of(raised.value) == proxy.pick("08000", 9501)
    proxy.database.serves()


def test_the_init_query_begins_each_session(site, make):
    name = "geqo_threshold" if site.is_postgres else "div_precision_increment"
    proxy = make(pool={"InitQuery": f"set {name} = 6; set {name} = 7"})
    with proxy.database.connect() as one, proxy.database.connect() as other:
        one.execute(f"set {name} = 8")
        read = proxy.pick(f"show {name}", f"select @@{name}")
        assert [int(value(connection, read)) for connection in (other, one, other)] == [7, 8, 7]


def test_a_cancel_ends_one_statement_whether_it_runs_or_waits(proxy):
    connect = proxy.database.connect
    with connect() as runner, connect() as waiter, connect() as killer, ThreadPoolExecutor() as threads:

        def cancel(victim, statement):
            if proxy.is_mysql:
                killer.execute(f"kill query {victim._inner.thread_id()}")
            else:
                victim.cancel_safe()
            return statement.done()

        running = proxy.start_slow(threads, runner)
        waiting = threads.submit(waiter.execute, "select 1")
        until(lambda: cancel(waiter, waiting), 20, "the wait ends")
        assert not running.done()
        cancel(runner, running)
        assert code_of(running.exception()) == code_of(waiting.exception()) == proxy.pick("57014", 1317)
        assert value(runner, "select 1") == value(waiter, "select 1") == 1


def copy_in(proxy, data, is_cut_off=False):
    with contextlib.closing(proxy.database.connect()) as connection:
        if is_cut_off:
            connection.pgconn.exec_(b"copy loaded from stdin")
            connection.pgconn.put_copy_data(data)
            return
        with pytest.raises(psycopg.DataError), connection.cursor().copy("copy loaded from stdin") as copy:
            copy.write(b"wrong\n" + data)
        with connection.cursor().copy("copy loaded from stdin") as copy:
            copy.write(data)
        with connection.cursor().copy("copy (select n from loaded order by n) to stdout") as copy:
            assert b"".join(copy) == data


def load_data(proxy, data, is_cut_off=False):
    connection = raw_mysql(proxy, local_infile=True)
    connection._execute_command(COMMAND.COM_QUERY, "load data local infile 'file' into table loaded")
    assert connection._read_packet().is_load_local_packet()
    connection.write_packet(data)
    if not is_cut_off:
        connection.write_packet(b"")
        connection._read_ok_packet()
    connection._force_close()


def test_a_bulk_load_arrives_whole_or_not_at_all(proxy):
    proxy.direct.ask("create table loaded (n int)")
    load, data = proxy.pick(copy_in, load_data), "".join(f"{n}\n" for n in range(30_000)).encode()
    load(proxy, data, is_cut_off=True)
    load(proxy, data)
    assert proxy.database.one("select count(*) from loaded") == 30_000


def test_a_client_that_stops_reading_loses_its_connection(make):
    proxy = make(IdleClientTimeout=3)
    flood = "select repeat('x', 1000000) from information_schema.columns"
    with contextlib.closing(proxy.database.connect()) as stalled:
        stalled.execute("begin")
        if proxy.is_mysql:
            stalled._inner._execute_command(COMMAND.COM_QUERY, flood)
        else:
            stalled.pgconn.send_query(flood.encode())
        assert proxy.database.one("select 1") == 1


def test_large_messages_pass_both_ways(proxy):
    allowed = proxy.direct.one(proxy.pick("select 1 << 30", "select @@max_allowed_packet"))
    text = os.urandom(min(17 << 20, allowed - 100) // 2).hex()
    assert hash(proxy.database.one("select %s as text", text)) == hash(text)


def test_tls_records_are_no_larger_than_older_libpqs_read_whole(proxy):
    proxy.wait_available()
    query, answer_bytes = "select repeat('x', 40000)", 40_000
    with contextlib.closing(raw_mysql(proxy) if proxy.is_mysql else proxy.database.connect()) as session:
        if proxy.is_mysql:
            session._execute_command(COMMAND.COM_QUERY, query)
        else:
            session.pgconn.send_query(query.encode())
        with socket.socket(fileno=os.dup(session._sock.fileno() if proxy.is_mysql else session.fileno())) as wire:

            def peek():
                return wire.recv(2 * answer_bytes, socket.MSG_PEEK)

            until(lambda: len(peek()) > answer_bytes, 20, "the answer has come", quiet=(BlockingIOError,))
            records = peek()
    while len(records) >= 5:
        kind, _, length = struct.unpack_from(">BHH", records)
        # Encryption adds up to 24 bytes.
        assert kind == 23 and length <= 8192 + 24
        records = records[5 + length :]


def test_a_batch_of_statements_stops_at_its_error(proxy):
    proxy.direct.ask("create table batch (n int primary key)")
    numbers = [*range(2_000), 0, 2_000]
    if proxy.is_mysql:
        with raw_mysql(proxy, client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS) as connection:
            with proxy.fails("Duplicate"), connection.cursor() as cursor:
                cursor.execute("begin;" + ";".join(f"insert into batch values ({n})" for n in numbers))
            connection.commit()
    else:
        with proxy.database.connect() as connection:
            with proxy.fails("duplicate"):
                connection.cursor().executemany("insert into batch values (%s)", zip(numbers))
            connection.cursor().executemany("insert into batch values (%s)", zip(numbers[:-2]))
    assert proxy.database.one("select count(*) from batch") == 2_000


def test_rubbish_ends_only_its_own_connection(site, proxy):
    draw = random.Random(SEED)

    def send(raw, rubbish):
        with raw, contextlib.suppress(ConnectionError):
            raw.settimeout(30)
            raw.sendall(rubbish)
            raw.shutdown(socket.SHUT_WR)
            while raw.recv(4_096):
                pass

    with proxy.database.connect() as bystander:
        for tag in proxy.pick(b"QPBDCEFdcfp?", range(0, 33)):
            body = draw.randbytes(draw.choice([0, 3, 40]))
            head = proxy.pick(struct.pack(">BI", tag, len(body) + 4), struct.pack("<IB", len(body) + 1, tag))
            for rubbish in (body, head + body):
                send(socket.create_connection((proxy.database.host, proxy.database.port)), rubbish)
            with contextlib.closing(proxy.database.connect(**without_tls(proxy))) as user:
                send(
                    socket.socket(fileno=os.dup((user._inner._sock if proxy.is_mysql else user).fileno())), head + body
                )
            assert value(bystander, "select 1") == 1
    assert "panicked" not in site.region.log.read_text()
