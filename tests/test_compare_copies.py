"""The judge's comparison of copies finds each kind of difference, and allows only what engines may do."""

import pytest

from harness.aws import Rds
from harness.database import Database
from harness.mysql import MysqlDatabase
from harness.poll import until
from judge import allowances, engines
from judge.compare import contents, differences, unreadable
from judge.things import AutoIncrement, EventStatus, Memory, Prepared, Rows, Sequence, Unlogged

pytestmark = pytest.mark.rotates("repeats its cases on each engine")

POSTGRES = """
    create table t (id serial primary key, note text, share float8); insert into t (note, share) values ('a', 1)
    create table twice (n int); insert into twice values (1), (1), (2), (2)
    create unlogged table scratch as select 1 n
    create sequence up; select setval('up', 100); create sequence down increment -1; select setval('down', -100)
    create view v as select 1 n; create materialized view m as select * from twice
    create function f() returns trigger language plpgsql as 'begin return new; end'
    create type mood as enum ('low'); create role jane; grant jane to app; select lo_from_bytea(7000, 'abc')
    create database other
"""
# Each statement, and the thing in which it must show.
IN_POSTGRES = {
    "update t set note = null": "rows shop.public.t",
    "update t set note = ''": "rows shop.public.t",
    "update t set share = 1.0000000000000002": "rows shop.public.t",
    "update twice set n = 3 where n = 2": "rows shop.public.twice",
    "refresh materialized view m": "rows shop.public.m",
    "update scratch set n = 2": "rows shop.public.scratch",
    "select setval('up', 99)": "counter shop.public.up",
    "select setval('up', 99, false)": "counter shop.public.up",
    "select setval('down', -99)": "counter shop.public.down",
    "alter sequence up cycle": "sequence shop.public.up",
    "alter table t alter note set default 'x'": "columns shop.public.t",
    'alter table t alter note type text collate "C"': "columns shop.public.t",
    "create index i on t (note)": "index shop.public.i",
    "alter table t add constraint c check (id > 0)": "constraint shop.c on public.t",
    "create or replace view v as select 2 n": "view shop.public.v",
    "alter function f() security definer": "routine shop.public.f()",
    "create trigger g before insert on t for each row execute function f()": "trigger shop.g on public.t",
    "alter table t disable trigger g": "trigger shop.g on public.t",
    "create rule r as on delete to t do instead nothing": "rule shop.r on public.t",
    "create policy p on t using (true)": "policy shop.p on public.t",
    "alter type mood add value 'high'": "type shop.public.mood",
    "create schema s": "schema shop.s",
    "create extension citext": "extension shop.citext",
    "comment on column t.note is 'x'": "comment shop.table column public.t.note",
    "alter role jane connection limit 3": "account jane",
    "grant pg_monitor to jane": "membership jane in pg_monitor",
    "grant select on t to jane": "relation shop.public.t",
    "grant update (note) on t to jane": "columns shop.public.t",
    "alter default privileges grant select on tables to jane": "default privileges shop.app",
    "alter database other owner to jane": "database other",
    "alter database other set work_mem = '5MB'": "settings other for all",
    "drop database other\ncreate database other owner jane template template0 locale 'C'": "database other",
    "drop database other\ncreate database other owner jane template template0 locale 'C' encoding 'LATIN1'": (
        "database other"
    ),
    "select lo_put(7000, 1, 'x')": "large object shop.7000",
    "grant select on large object 7000 to jane": "owner of large object shop.7000",
    "drop table scratch": "relation shop.public.scratch",
}

MYSQL = """
    create table t (id int auto_increment primary key, note varchar(9), share float, hidden int invisible)
    insert into t (note, share) values ('a', 1)
    create table twice (n int) engine MyISAM
    insert into twice values (1), (1), (2), (2)
    create table scratch (n int) engine MEMORY
    insert into scratch values (1)
    create table counted (id int auto_increment primary key) auto_increment 100 comment 'no gaps'
    create view v as select 1 n
    create procedure p(n int) select 1
    create event e on schedule every 1 day starts '2037-01-01' do select 1
    create user jane identified by 'first-password'
    create role staff
    create database other
"""
IN_MYSQL = {
    "update t set note = 'A'": "rows shop.t",
    "update t set note = null": "rows shop.t",
    "update t set note = 'NULL'": "rows shop.t",
    "update t set share = 1.0000001": "rows shop.t",
    "update t set hidden = 1": "rows shop.t",
    "update twice set n = 3 where n = 2": "rows shop.twice",
    "update scratch set n = 2": "rows shop.scratch",
    "alter table counted auto_increment 50, algorithm copy": "counter shop.counted",
    "alter table t alter note set default 'x'": "table shop.t",
    "alter table t modify note varchar(9) collate utf8mb4_bin default 'x'": "collations shop.t",
    "create index i on t (note)": "table shop.t",
    "alter table twice engine InnoDB": "table shop.twice",
    "alter view v as select 2 n": "view shop.v",
    "alter procedure p sql security invoker": "routine shop.p",
    "drop procedure p\ncreate procedure p(n bigint) sql security invoker select 1": "parameter shop.p",
    "create trigger g before insert on t for each row set new.share = 2": "trigger shop.g",
    "alter event e do select 2": "event shop.e",
    "alter event e disable": "status of event shop.e",
    "alter user jane identified by 'second-password'": "account jane@%",
    "alter user jane account lock": "account jane@%",
    "grant select (note) on t to jane": "grants of jane@%",
    "grant staff to jane": "grants of jane@%",
    "grant insert on other.* to staff": "grants of staff",
    "alter database other character set latin1": "database other",
    "alter database other collate latin1_bin": "database other",
    "drop table scratch": "table shop.scratch",
}
IN_MARIADB = {
    "create sequence s nocache": "table shop.s",
    "select nextval(s)": "rows shop.s",
    "create table kept (n int) with system versioning": "table shop.kept",
    "insert into kept values (1)\ndelete from kept": "rows shop.kept",
}
PLANTED = {
    "postgres": (Database, POSTGRES, IN_POSTGRES),
    "mariadb": (MysqlDatabase, MYSQL, IN_MYSQL | IN_MARIADB),
    "mysql": (MysqlDatabase, MYSQL, IN_MYSQL),
}


def run(database, statements):
    with database.connect() as connection:
        for statement in statements.strip().splitlines():
            connection.execute(statement)


@pytest.mark.parametrize("name", PLANTED)
def test_each_planted_difference_is_found(region, name):
    kind, schema, planted = PLANTED[name]
    engine, rds = engines.ENGINES[name], Rds(region)
    engines.provide(region, engine)
    asked = {"Engine": name, "EngineVersion": engine.version(), "BackupRetentionPeriod": 0}
    few = rds.api.exceptions.InsufficientDBInstanceCapacityFault
    until(lambda: rds.ask_create(name, **asked), 20, "a zone has the engine", quiet=(few,))
    database = kind(region, rds.wait_available(name, 180))
    run(database, schema)
    before = contents(database)
    assert unreadable(before) == []
    assert differences(before, contents(database), allowances.Allowed.NOTHING) == []
    for statements, thing in planted.items():
        run(database, statements)
        after = contents(database)
        found = differences(before, after, allowances.FOLLOWING)
        assert any(sentence.startswith(thing) for sentence in found), f"{statements}: {found}"
        before = after
    rds.ask_delete(name)


def memory(*rows):
    return Memory(Rows(len(rows), "".join(rows), tuple((row, row) for row in rows)))


FILLED, EMPTIED = Unlogged(Rows(1, "a"), is_initial=False), Unlogged(Rows(0, "0"), is_initial=True)
COPIES = ["RESTARTED", "HANDED_OVER", "RESTORED", "FAILED_OVER", "FOLLOWING"]


@pytest.mark.parametrize(
    ("original", "copy", "allowed_in"),
    [
        (Sequence(5, 1), Sequence(37, 1), COPIES),
        (Sequence(5, 1), Sequence(4, 1), []),
        (Sequence(-5, -1), Sequence(-37, -1), COPIES),
        (Sequence(-5, -1), Sequence(-4, -1), []),
        (AutoIncrement(9, floor=5), AutoIncrement(5, floor=5), COPIES),
        (AutoIncrement(9, floor=5), AutoIncrement(4, floor=4), []),
        (memory("a", "b"), memory(), COPIES),
        (memory("a", "b"), memory("b"), ["HANDED_OVER", "FAILED_OVER", "FOLLOWING"]),
        (memory("a", "b"), memory("b", "b"), []),
        (memory(), memory("a"), []),
        (Rows(1, "a"), Rows(0, ""), []),
        (FILLED, EMPTIED, ["RESTORED", "FAILED_OVER", "FOLLOWING"]),
        (EMPTIED, FILLED, []),
        (EventStatus("ENABLED"), EventStatus("SLAVESIDE_DISABLED"), ["FOLLOWING"]),
        (EventStatus("DISABLED"), EventStatus("ENABLED"), []),
        (Prepared(), None, ["FOLLOWING"]),
        (None, Prepared(), []),
    ],
    ids=str,
)
def test_a_copy_differs_only_as_its_kind_may(original, copy, allowed_in):
    def is_equal(allowed):
        return not differences({"thing": original}, {"thing": copy}, allowed)

    assert [kind for kind in COPIES if is_equal(getattr(allowances, kind))] == allowed_in
    assert not is_equal(allowances.Allowed.NOTHING)


def test_a_copy_may_be_behind_a_sequences_jump_until_the_sequence_is_used():
    def at(following):
        return {"counter": Sequence(following, 1)}

    jumps = allowances.SequenceJumps()
    jumps.note(at(2), at(34))
    assert not differences(jumps.undone(at(34)), at(2))
    assert differences(jumps.undone(at(34)), at(1))
    assert differences(jumps.undone(at(35)), at(2))
