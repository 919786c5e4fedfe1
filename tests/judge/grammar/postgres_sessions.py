"""Rules of PostgreSQL for what a session does: its settings, its transactions, its own ways to write rows."""

from ..steps import DISCONNECT
from .draft import Rules
from .rows import change, insertion, updating

RULES = Rules()
rule = RULES.add

_SETTINGS = {
    "timezone": ("'Asia/Seoul'", "'America/New_York'"),
    "datestyle": ("'ISO, DMY'",),
    "synchronous_commit": ("off", "local", "remote_write"),
    "session_replication_role": ("replica",),
    "default_toast_compression": ("lz4",),
    "default_transaction_isolation": ("serializable", "'repeatable read'"),
    "work_mem": ("'64kB'",),
}


@rule(4)
def rows_under_setting(draft):
    table, setting = draft.table(), draft.among(list(_SETTINGS))
    yield f"set {setting} = {draft.among(_SETTINGS[setting])}"
    yield insertion(draft, table)
    yield updating(draft, table)
    yield f"reset {setting}"


@rule(1.5)
def prepared_transaction(draft):
    name = draft.name("prepared")
    yield "begin"
    yield change(draft, draft.safe_table())
    yield f"prepare transaction '{name}'"
    yield f"{draft.one('commit', 'commit', 'rollback')} prepared '{name}'"


@rule(1.5)
def transaction_left_prepared(draft):
    """It outlives its session, and perhaps its server."""
    table, name, session = draft.name("t"), draft.name("prepared"), draft.number() + 1
    yield f"create table {table} (id serial primary key)"
    for text in ("begin", f"insert into {table} default values", f"prepare transaction '{name}'", DISCONNECT):
        yield session, text
    ending = f"{draft.one('commit', 'commit', 'rollback')} prepared '{name}'"
    draft.postponed.append(("transaction_left_prepared", [ending]))


@rule(0.7)
def many_subtransactions(draft):
    """More than the 64 that a session keeps in shared memory."""
    name = draft.name("t")
    yield f"create table {name} (id int primary key)"
    tried = f"begin insert into {name} values (n % 90); exception when unique_violation then null; end"
    yield f"do $$begin for n in 1..120 loop {tried}; end loop; end$$"


@rule(1.5)
def temporary_table(draft):
    source, name = draft.table(), draft.name("temporary")
    target = draft.table(where=lambda table: table.key == "counter")
    yield f"create temporary table {name} as select (random() * 99)::int n from {source.name} limit 10"
    yield f"insert into {target.name} (n) select n from {name}"
    yield draft.one(f"drop table {name}", "discard temp", f"truncate {name}", DISCONNECT)


@rule(3)
def upsert(draft):
    table = draft.table(where=lambda table: table.key)
    how = draft.one("nothing", "update set n = excluded.n")
    yield f"insert into {table.name} (id, n) values (0, 1), (-1, random() * 99) on conflict (id) do {how}"


@rule(1.5)
def merge(draft):
    target, source = draft.table(), draft.table()
    joined = f"{target.name} t using (select distinct n from {source.name}) s on t.n = s.n"
    yield f"merge into {joined} when matched and t.n > 70 then delete when matched then update set n = random() * 99"


@rule(1.5)
def move_rows(draft):
    source, target = draft.table(), draft.table(where=lambda table: table.key == "counter")
    moved = f"delete from {source.name} where {draft.some_rows()} returning n"
    yield f"with moved as ({moved}) insert into {target.name} (n) select n from moved"


@rule(1)
def lock_rows(draft):
    table = draft.table()
    yield "begin"
    yield f"select id from {table.name} for share"
    yield "savepoint halfway"
    yield updating(draft, table)
    yield "commit"


@rule(1)
def prepared_statement(draft):
    name = draft.name("changing")
    yield f"prepare {name}(int) as update {draft.table().name} set n = $1 where {draft.some_rows()}"
    yield f"execute {name}(random() * 99)"


@rule(0.7)
def large_row(draft):
    name = draft.name("t")
    yield f"create table {name} (id int primary key, body text)"
    yield f"alter table {name} alter body set storage external"
    # The larger one is more than a segment of the log.
    yield f"insert into {name} values (1, repeat(gen_random_uuid()::text, {draft.one(30_000, 30_000, 500_000)}))"
    draft.postponed.append(("large_row", [f"update {name} set body = left(body, 100000)"]))
