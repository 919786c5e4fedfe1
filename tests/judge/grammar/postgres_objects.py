"""Rules of PostgreSQL for all but tables: views, routines, types, sequences, databases, roles, upkeep."""

from harness.aws import MASTER

from .draft import Rules
from .rows import change, insertion

RULES = Rules()
rule = RULES.add


@rule(1.5)
def view(draft):
    table, name = draft.pinned_table(), draft.make("view")
    yield f"create view {name} as select id, n from {table.name} where n >= 0{draft.maybe(' with check option')}"
    yield f"update {name} set n = random() * 99 where {draft.some_rows()}"


@rule(1)
def materialized_view(draft):
    table, name = draft.pinned_table(), draft.make("materialized view")
    yield f"create materialized view {name} as select distinct on (n) n, random() from {table.name}"
    yield f"create unique index on {name} (n)"


@rule(1)
def refresh(draft):
    yield f"refresh materialized view {draft.maybe('concurrently ')}{draft.some('materialized view')}"


@rule(2)
def trigger(draft):
    table, name, log = draft.pinned_table(), draft.make("function"), draft.name("t")
    yield f"create table {log} (id serial, what text, drawn uuid default gen_random_uuid())"
    body = f"begin insert into {log} (what) values (tg_op); return null; end"
    yield f"create function {name}() returns trigger language plpgsql as $${body}$$"
    when = f"after insert or update or delete on {table.name} for each {draft.one('row', 'statement')}"
    yield f"create trigger {name} {when} execute function {name}()"
    yield change(draft, table)


@rule(0.4)
def event_trigger(draft):
    name = draft.make("function")
    yield f"create function {name}() returns event_trigger language plpgsql as 'begin perform 1; end'"
    yield f"create event trigger {name} on ddl_command_end execute function {name}()"


@rule(1)
def procedure(draft):
    table, name = draft.pinned_table(), draft.make("procedure")
    changed = f"update {table.name} set n = random() * 99 where {draft.some_rows()}"
    body = f"begin {changed}; commit; {changed}; rollback; end"
    yield f"create procedure {name}() language plpgsql as $${body}$$"
    yield f"call {name}()"


@rule(0.5)
def rewrite_rule(draft):
    name, log = draft.name("t"), draft.name("t")
    yield f"create table {name} (n int)"
    yield f"create table {log} (n int, at timestamptz default clock_timestamp())"
    yield f"create rule {draft.name('rule')} as on insert to {name} do also insert into {log} values (new.n)"
    yield f"insert into {name} values (random() * 99)"


@rule(1.5)
def types(draft):
    mood, pair, small, span, table = (draft.name(prefix) for prefix in ("type", "type", "type", "type", "t"))
    yield f"create type {mood} as enum ('low', 'high')"
    yield f"create domain {small} as int default 1 check (value < 10)"
    yield f"create type {pair} as (a {mood}, b {small})"
    yield f"create type {span} as range (subtype = float8)"
    yield f"create table {table} as select row('low', 2)::{pair} p, {span}(0, random()) s"
    later = draft.one(
        f"alter type {mood} add value 'mid' before 'high'", f"alter type {mood} rename value 'low' to 'l'"
    )
    draft.postponed.append(("types", [later]))


@rule(1.5)
def other_object(draft):
    name, table = draft.name("object"), draft.pinned_table("plain").name
    yield draft.one(
        f"create aggregate {name}(int) (sfunc = int4pl, stype = int, initcond = '0')",
        f"create collation {name} (provider = icu, locale = 'de-u-co-phonebk')",
        f"create statistics {name} on id, n from {table}",
        f"create text search configuration {name} (copy = english)",
        f"create schema {name} create table inside (id serial) create view seen as select id from inside",
        f"create publication {name} for table {table} with (publish = 'insert')",
        f"create function {name}(x int) returns int immutable return x + 1",
        f"comment on table {table} is 'ü {name}'",
    )


@rule(0.7)
def extension(draft):
    yield f"create extension if not exists {draft.one('hstore', 'citext', 'pgcrypto', 'pg_trgm', 'ltree')}"


@rule(1.5)
def drop_object(draft):
    kind = draft.one("view", "materialized view", "function", "procedure", "sequence")
    yield f"drop {kind} {draft.take(kind)} cascade"


@rule(1.5)
def sequence(draft):
    name = draft.make("sequence")
    how = draft.one("", "cache 20", "increment -3 maxvalue 100", "maxvalue 9 cycle", "as smallint")
    yield f"create sequence {name} {how}".strip()
    yield f"select nextval('{name}') from generate_series(1, {draft.between(1, 40)})"


@rule(0.5)
def unlogged_sequence(draft):
    name = draft.make("sequence")
    yield f"create unlogged sequence {name}"
    yield f"select nextval('{name}')"


@rule(2.5)
def use_sequence(draft):
    name = draft.some("sequence")
    yield draft.one(
        f"select nextval('{name}') from generate_series(1, {draft.between(1, 40)})",
        f"select setval('{name}', 4, {draft.one('true', 'false')})",
        f"alter sequence {name} restart",
    )


@rule(1.5)
def large_object(draft):
    number = 1_000_000_000 + draft.seed % 100_000 * 10_000 + draft.number()
    draft.made["large object"].append(number)
    yield f"select lo_from_bytea({number}, repeat(gen_random_uuid()::text, {draft.one(1, 5_000)})::bytea)"


@rule(1.5)
def change_large_object(draft):
    number = draft.take("large object")
    yield draft.one(
        f"select lo_put({number}, {draft.between(0, 300_000)}, uuid_send(gen_random_uuid()))",
        f"select lo_unlink({number})",
        f"grant select on large object {number} to public",
    )


@rule(1)
def database(draft):
    how = draft.one(
        "",
        "strategy file_copy",
        "template template0 encoding 'LATIN1' locale 'C'",
        "template template0 locale_provider icu icu_locale 'de'",
        "connection limit 20",
    )
    yield f"create database {draft.make('database')} {how}".strip()


@rule(1)
def change_database(draft):
    name = draft.take("database")
    how = draft.one("set timezone = 'Asia/Seoul'", f"rename to {name}_b", "is_template true", "allow_connections false")
    yield f"alter database {name} {how}"


@rule(1)
def drop_database(draft):
    yield f"drop database {draft.take('database')} with (force)"


@rule(0.5)
def setting_of_database(draft):
    setting = draft.one("work_mem = '5MB'", "datestyle = 'ISO, DMY'", "extra_float_digits = -3")
    yield f"alter database {draft.database} set {setting}"


@rule(2)
def role(draft):
    name = draft.make("role")
    how = draft.one("", f"login password 'Pw-{draft.noise(12)}'", "createdb", "login valid until '2037-01-01'")
    yield f"create role {name} {how}".strip()
    # The comparison reads as the master user, whatever this role comes to own.
    yield f"grant {name} to {MASTER}"
    yield f"grant all on schema public to {name}"


@rule(3)
def grant(draft):
    name, table = draft.some("role"), draft.table().name
    yield draft.one(
        f"grant select, update (n) on {table} to {name} with grant option",
        f"grant all on all sequences in schema public to {name}",
        f"revoke grant option for select on {table} from {name}",
        f"grant pg_monitor to {name}",
        f"alter default privileges grant select on tables to {name}",
        f"alter table {table} owner to {name}",
        f"alter role {name} set work_mem = '6MB'",
        f"alter role {name} connection limit 4 password 'Pw-{draft.noise(12)}'",
        f"create policy {draft.name('policy')} on {table} to {name} using (n > 5)",
        f"alter table {table} enable row level security",
    )


@rule(0.5)
def give_database_away(draft):
    yield f"alter database {draft.some('database')} owner to {draft.some('role')}"


@rule(0.7)
def drop_role(draft):
    name = draft.take("role")
    yield f"reassign owned by {name} to {MASTER}"
    yield f"drop owned by {name}"
    yield f"drop role {name}"


@rule(3)
def maintain_table(draft):
    table = draft.table()
    how = draft.one("vacuum", "vacuum full", "vacuum (freeze, analyze)", "analyze", "reindex table")
    yield f"{how} {table.name}"
    yield insertion(draft, table)


@rule(0.5)
def cluster(draft):
    table, name = draft.table("plain", "unlogged"), draft.name("index")
    yield f"create index {name} on {table.name} (n)"
    yield f"cluster {table.name} using {name}"


@rule(1.5)
def administer(draft):
    yield draft.one(
        "checkpoint", "discard all", "notify channel, 'x'", "reindex schema public", "select pg_switch_wal()"
    )
