"""Rules of MariaDB and MySQL for what a session does: its settings, its transactions, their own ways to write rows."""

from ..steps import DISCONNECT
from .draft import Rules
from .rows import change, failing_halfway, insertion, updating

RULES = Rules()
rule = RULES.add

_SETTINGS = {
    "sql_mode": ("''", "'ANSI_QUOTES,PIPES_AS_CONCAT'", "'NO_BACKSLASH_ESCAPES'", "'TRADITIONAL'", "'ANSI'"),
    "time_zone": ("'+09:00'", "'-03:30'", "'America/New_York'", "'Asia/Seoul'"),
    "auto_increment_increment": ("7",),
    "unique_checks": ("0",),
    "foreign_key_checks": ("0",),
    "lc_time_names": ("'de_DE'",),
    "collation_connection": ("'utf8mb4_bin'", "'utf8mb4_unicode_ci'"),
    "explicit_defaults_for_timestamp": ("0",),
    "innodb_strict_mode": ("0",),
}


def _with(setting, value, *statements):
    return [f"set session {setting} = {value}", *statements, f"set session {setting} = default"]


@rule(4)
def rows_under_setting(draft):
    table, setting = draft.table(), draft.among(list(_SETTINGS))
    yield from _with(setting, draft.among(_SETTINGS[setting]), insertion(draft, table), updating(draft, table))


@rule(3)
def definitions_under_setting(draft):
    """The log has these as statements, so it must have the settings that they depend on."""
    name, setting = draft.name("t"), draft.among(list(_SETTINGS))
    yield from _with(
        setting,
        draft.among(_SETTINGS[setting]),
        f"create table {name} (n int, at timestamp default '2020-06-01 12:00:00', note varchar(20) default 'a\\\\b')",
        f"insert into {name} (n) values (1), (2)",
        f"alter table {name} modify at datetime, add seen datetime(6) default now(6)",
        f"alter table {name} modify n int auto_increment primary key",
        f"create view {draft.name('view')} as select 'ü' x, n from {name}",
    )


@rule(0.5)
def session_clock_ahead(draft):
    """The log has the session's time, which is not when the change was made."""
    yield from _with("timestamp", 2_000_000_000, insertion(draft, draft.table()))


@rule(0.5)
def session_clock_behind(draft):
    yield from _with("timestamp", 1_000_000_000.25, insertion(draft, draft.table()))


@rule(0.7)
def default_storage_engine(draft):
    name = draft.name("t")
    yield from _with("default_storage_engine", "MyISAM", f"create table {name} (id int primary key)")
    yield f"insert into {name} values (1), (2)"


@rule(0.5)
def added_column_depends_on_session(draft):
    name = draft.name("t")
    setting, value, computed = draft.one(
        ("div_precision_increment", 9, "n / 3"), ("default_week_format", 3, "week('2021-01-01') + n")
    )
    yield f"create table {name} (n int primary key)"
    yield f"insert into {name} values (1), (2)"
    yield from _with(setting, value, f"alter table {name} add computed double default ({computed})")


@rule(1)
def other_client_character_set(draft):
    name = draft.name("t")
    yield f"set names {draft.one('latin1', 'binary', 'utf8mb3')}"
    yield f"create table {name} (note varchar(20) character set utf8mb4 default 'ü') comment 'é'"
    yield f"insert into {name} values ('é'), (default)"
    yield "set names utf8mb4"


@rule(1)
def values_that_only_lax_modes_take(draft):
    name = draft.name("t")
    yield from _with(
        "sql_mode",
        "'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO'",
        f"create table {name} (id int auto_increment primary key, day date, kind enum('a'), note varchar(9))",
        f"insert into {name} values (0, '2021-02-31', 'z', 'much too long'), (5, '0000-00-00', 'a', 'short')",
        f"alter table {name} modify note varchar(3)",
    )


@rule(1)
def orphans(draft):
    parent, child = draft.name("t"), draft.name("t")
    yield from _with(
        "foreign_key_checks",
        0,
        f"create table {child} (id int primary key, foreign key (id) references {parent} (id) on delete cascade)",
        f"create table {parent} (id int primary key)",
        f"insert into {child} values (1), (2), (3)",
        f"insert into {parent} values (1), (2)",
        f"delete from {parent} where id = 1",
    )
    yield f"delete from {parent} where id = 2"


@rule(0.5, "mariadb")
def unchecked_constraint(draft):
    name = draft.name("t")
    yield f"create table {name} (id int primary key, check (id > 0))"
    yield from _with("check_constraint_checks", 0, f"insert into {name} values (-1)", f"alter table {name} force")


@rule(0.5)
def bulk_load(draft):
    """As dumps do it. MariaDB then loads an empty table in a way of its own."""
    name = draft.name("t")
    yield f"create table {name} (id int primary key, n int, unique (n))"
    yield "set unique_checks = 0, foreign_key_checks = 0, autocommit = 0"
    yield f"insert into {name} values (1, 1), (2, 2)"
    yield f"insert into {name} values (3, 3)"
    yield "set unique_checks = 1, foreign_key_checks = 1, autocommit = 1"


@rule(0.5)
def settings_of_the_log(draft):
    """The server must refuse each, or keep the copies equal all the same."""
    table = draft.table()
    setting = draft.one(("binlog_format", "statement"), ("binlog_format", "mixed"), ("sql_log_bin", 0))
    yield f"set session {setting[0]} = {setting[1]}"
    yield f"update {table.name} set n = conv(left(uuid(), 4), 16, 10) % 100"
    yield DISCONNECT


@rule(0.4)
def partial_row_images(draft):
    table = draft.table()
    yield f"set session binlog_row_image = {draft.one('minimal', 'noblob')}"
    yield insertion(draft, table)
    yield change(draft, table)
    yield DISCONNECT


@rule(0.4, "mariadb")
def settings_of_replication(draft):
    table = draft.table()
    yield f"set session {draft.one('skip_replication = 1', 'skip_parallel_replication = 1', 'gtid_domain_id = 7')}"
    yield insertion(draft, table)
    yield DISCONNECT


@rule(0.4, "mariadb")
def alter_in_two_phases(draft):
    table = draft.table("InnoDB")
    yield from _with("binlog_alter_two_phase", 1, f"alter table {table.name} add column c{draft.number()} int, force")


@rule(0.4, "mariadb")
def alter_history(draft):
    added = f"alter table {draft.table('versioned').name} add column c{draft.number()} int default 3"
    yield from _with("system_versioning_alter_history", "keep", added)


@rule(1)
def isolation(draft):
    yield f"set transaction isolation level {draft.one('read uncommitted', 'read committed', 'serializable')}"
    yield "start transaction"
    yield change(draft, draft.safe_table())
    yield "commit"


@rule(1.5)
def mixed_transaction(draft):
    """A rollback leaves what was written to tables without transactions."""
    plain = draft.table("MyISAM", "Aria", "MEMORY")
    yield "begin"
    yield change(draft, plain)
    yield change(draft, draft.safe_table())
    if draft.dialect == "mariadb" and plain.kind != "Aria":
        yield "savepoint halfway"
        yield change(draft, plain)
        yield change(draft, draft.safe_table())
        yield "rollback to savepoint halfway"
    yield draft.one("commit", "rollback", DISCONNECT)


@rule(0.7)
def implicit_commit(draft):
    yield "begin"
    yield change(draft, draft.safe_table())
    yield f"create table {draft.name('t')} (id int)"
    yield "rollback"


def _xa(name, *statements):
    return [f"xa start '{name}'", *statements, f"xa end '{name}'"]


@rule(1.5)
def xa(draft):
    name = draft.name("xa")
    yield from _xa(name, change(draft, draft.safe_table()), change(draft, draft.safe_table()))
    if draft.maybe("one phase", 0.3):
        yield f"xa commit '{name}' one phase"
    else:
        yield f"xa prepare '{name}'"
        yield f"xa {draft.one('commit', 'commit', 'rollback')} '{name}'"


@rule(1.5)
def xa_left_prepared(draft):
    """It outlives its session, and perhaps its server."""
    table, name, session = draft.name("t"), draft.name("xa"), draft.number() + 1
    yield f"create table {table} (id int primary key)"
    for text in (*_xa(name, f"insert into {table} values (1)"), f"xa prepare '{name}'", DISCONNECT):
        yield session, text
    draft.postponed.append(("xa_left_prepared", [f"xa {draft.one('commit', 'commit', 'rollback')} '{name}'"]))


@rule(1.5)
def temporary_table(draft):
    source, name = draft.table(), draft.name("temporary")
    target = draft.table(where=lambda table: table.key == "counter")
    engine = draft.one("InnoDB", "MEMORY", "MyISAM")
    yield f"create temporary table {name} engine {engine} select n + 0 n from {source.name} limit 10"
    yield f"update {name} set n = floor(rand() * 100)"
    yield f"insert into {target.name} (n) select n from {name}"
    yield draft.one(f"drop temporary table {name}", f"drop table {name}", f"truncate {name}", DISCONNECT)


@rule(0.6)
def temporary_table_hides_another(draft):
    name = draft.table().name
    yield f"create temporary table {name} (id int)"
    yield f"insert into {name} values (1)"
    yield draft.one(f"alter table {name} add n int", f"truncate {name}", f"create index i on {name} (id)")
    yield f"drop table {name}"


@rule(0.6)
def table_from_temporary(draft):
    name, kept = draft.name("temporary"), draft.name("t")
    yield f"create temporary table {name} (id int primary key, note varchar(9) default 'x')"
    yield f"create table {kept} like {name}"
    yield f"insert into {kept} (id) values (1)"
    yield f"drop table {name}{draft.maybe(f', {kept}', 0.3)}"


@rule(3)
def upsert(draft):
    table = draft.table(where=lambda table: table.key)
    rows = f"{table.name} (id, n) values (1, 1), (2, floor(rand() * 100)), (1, 3)"
    yield draft.one(
        f"replace into {rows}", f"insert ignore into {rows}", f"insert into {rows} on duplicate key update n = 9"
    )


@rule(2)
def change_without_order(draft):
    name = draft.table().name
    yield draft.one(f"update {name} set n = floor(rand() * 100) limit 2", f"delete from {name} order by rand() limit 1")


@rule(1.5)
def change_two_tables(draft):
    first = draft.table()
    second = draft.table(first.kind, where=lambda table: table is not first)
    joined = f"{first.name} join {second.name} on {first.name}.n % 5 = {second.name}.n % 5"
    both = f"update {joined} set {first.name}.n = 11, {second.name}.n = 12"
    yield draft.one(both, f"delete {first.name} from {joined}")


@rule(1)
def fail_halfway_without_rollback(draft):
    yield failing_halfway(draft, draft.table("MyISAM", "Aria", "MEMORY", where=lambda table: table.key))


@rule(1)
def prepared_statement(draft):
    yield f"prepare changing from 'update {draft.table().name} set n = ? where {draft.some_rows()}'"
    yield "set @drawn = floor(rand() * 100)"
    yield "execute changing using @drawn"


@rule(0.5)
def change_part_of_json(draft):
    name = draft.name("t")
    yield f"create table {name} (id int primary key, body json)"
    yield f"insert into {name} values (1, json_object('a', repeat('x', 500), 'b', 1.50))"
    yield f"update {name} set body = json_set(body, '$.b', rand(), '$.a', 'short')"


@rule(0.7)
def large_row(draft):
    name = draft.name("t")
    yield f"create table {name} (id int primary key, body longblob)"
    yield f"insert into {name} values (1, repeat(uuid(), 30000))"
    yield f"update {name} set body = reverse(body)"
    draft.postponed.append(("large_row", [f"update {name} set body = left(body, 100000)"]))


@rule(0.25)
def very_large_row(draft):
    """The log has the row before and after the update in one event, which is more than MariaDB's largest packet."""
    name = draft.name("t")
    yield f"create table {name} (id int primary key, body longblob)"
    yield f"insert into {name} values (1, repeat(uuid(), 400000))"
    yield f"update {name} set body = reverse(body)"
    draft.postponed.append(("very_large_row", [f"update {name} set body = left(body, 100)"]))


@rule(0.7, "mariadb")
def insert_delayed(draft):
    table = draft.table("MyISAM", where=lambda table: not table.is_pinned)
    yield f"insert delayed into {table.name} (id, n) values ({-draft.number()}, 1)"
    # It waits until the delayed row is written.
    yield f"flush tables {table.name}"
