"""Rules that change rows, as far as all dialects write them alike."""

from ..steps import DISCONNECT
from .draft import Rules

RULES = Rules()
rule = RULES.add


def insertion(draft, table, count=None):
    """An INSERT that names its columns."""
    is_counted = table.key == "counter"
    names = ["n"] if is_counted else ["id", "n"]
    rows = []
    for _ in range(count or draft.between(1, 8)):
        # Without a key, equal rows are the hard case.
        given = [] if is_counted else [draft.number() if table.key else draft.between(1, 4)]
        values = [*given, draft.between(0, 99), *map(draft.value, table.columns)]
        rows += [f"({', '.join(map(str, values))})"] * (1 if table.key else draft.between(1, 2))
    names += [column.name for column in table.columns]
    return f"insert into {table.name} ({', '.join(names)}) values {', '.join(rows)}"


def updating(draft, table):
    changed = [f"{column.name} = {draft.value(column)}" for column in table.columns if draft.maybe("changed")]
    return f"update {table.name} set {', '.join(['n = (n + 7) % 100', *changed])} where {draft.some_rows()}"


def deletion(draft, table):
    return f"delete from {table.name} where {draft.some_rows()}"


def change(draft, table):
    return draft.one(insertion, insertion, updating, updating, deletion)(draft, table)


def failing_halfway(draft, table):
    """An INSERT whose third row repeats a key. Its ids are below those that a counter gives."""
    first, second = -draft.number(), -draft.number()
    return f"insert into {table.name} (id, n) values ({first}, 1), ({second}, 2), ({first}, 3)"


@rule(14)
def insert(draft):
    yield insertion(draft, draft.table())


@rule(9)
def update(draft):
    yield updating(draft, draft.table())


@rule(4)
def delete(draft):
    yield deletion(draft, draft.table())


@rule(2)
def insert_select(draft):
    target, source = draft.table(where=lambda table: table.key != "given"), draft.table()
    columns = "n" if target.key else "id, n"
    # Without an order, each server would choose rows of its own.
    yield f"insert into {target.name} ({columns}) select {columns} from {source.name} limit 20"


@rule(1)
def truncate(draft):
    table = draft.free_table()
    yield f"truncate table {table.name}"
    yield insertion(draft, table)


@rule(2)
def fail_halfway(draft):
    yield failing_halfway(draft, draft.table(where=lambda table: table.key))


@rule(4)
def transaction(draft):
    yield "begin"
    for _ in range(draft.between(1, 4)):
        yield change(draft, draft.safe_table())
    yield draft.one("commit", "commit", "rollback")


@rule(3)
def savepoints(draft):
    yield "begin"
    yield change(draft, draft.safe_table())
    yield "savepoint outer_one"
    yield change(draft, draft.safe_table())
    yield "savepoint inner_one"
    yield change(draft, draft.safe_table())
    yield draft.one("rollback to savepoint outer_one", "rollback to savepoint inner_one", "release savepoint inner_one")
    yield change(draft, draft.safe_table())
    yield "commit"


@rule(1)
def failure_in_transaction(draft):
    table = draft.table("plain", "InnoDB", where=lambda table: table.key)
    yield "begin"
    yield insertion(draft, table)
    yield "savepoint before_failure"
    yield failing_halfway(draft, table)
    yield "rollback to savepoint before_failure"
    yield updating(draft, table)
    yield "commit"


@rule(1.5)
def long_transaction(draft):
    """It stays open while other rules run, and perhaps while the service acts."""
    name, session = draft.name("t"), draft.number() + 1
    yield f"create table {name} (id int primary key)"
    yield session, "begin"
    yield session, f"insert into {name} values (1), (2)"
    ending = [f"insert into {name} values (3)", draft.one("commit", "commit", "rollback"), DISCONNECT]
    draft.postponed.append(("long_transaction", [(session, text) for text in ending]))


@rule(0.7)
def large_statement(draft):
    name = draft.name("t")
    yield f"create table {name} (id int primary key, body text)"
    rows = ", ".join(f"({number}, '{draft.noise(600)}')" for number in range(draft.one(300, 3_000)))
    yield f"insert into {name} values {rows}"
    yield f"update {name} set body = reverse(body) where id % 2 = 0"


@rule(0.7)
def many_rows_without_key(draft):
    name = draft.name("t")
    yield f"create table {name} (id int, n int)"
    yield f"insert into {name} values {', '.join(f'({number}, {number % 3})' for number in range(40))}"
    yield f"insert into {name} select a.id * 40 + b.id, a.n from {name} a, {name} b"
    yield draft.one(f"delete from {name} where n = 1", f"update {name} set n = n + 1 where id % 2 = 0")
