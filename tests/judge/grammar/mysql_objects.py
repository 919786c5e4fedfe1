"""Rules of MariaDB and MySQL for all but tables: views, stored programs, sequences, databases, accounts, upkeep."""

from .draft import Rules
from .rows import change, insertion

RULES = Rules()
rule = RULES.add

CHARACTER_SETS = ("", "character set latin1", "character set utf8mb4 collate utf8mb4_bin", "character set utf8mb3")


@rule(1.5)
def view(draft):
    table, name = draft.pinned_table(), draft.make("view")
    how = draft.one("", "algorithm = merge ", "sql security invoker ", "definer = current_user ")
    yield f"create {how}view {name} as select id, n from {table.name} where n >= 0{draft.maybe(' with check option')}"
    yield f"update {name} set n = floor(rand() * 100) where {draft.some_rows()}"


@rule(0.7)
def change_view(draft):
    name = draft.take("view")
    yield draft.one(
        f"drop view {name}",
        f"alter view {name} as select uuid() u, 'ü' x",
        f"create or replace view {name} as select now() t",
        f"rename table {name} to {name}_b",
    )


@rule(0.4)
def drop_view_and_missing(draft):
    yield f"drop view {draft.take('view')}, missing"


@rule(2)
def trigger(draft):
    table, name, log = draft.pinned_table(), draft.make("trigger"), draft.name("t")
    event, row = draft.one(("insert", "new"), ("update", "new"), ("delete", "old"))
    yield f"create table {log} (id int auto_increment primary key, n bigint, drawn char(36), at datetime(6))"
    body = f"insert into {log} (n, drawn, at) values ({row}.n, uuid(), sysdate(6))"
    yield f"create trigger {name} {draft.one('before', 'after')} {event} on {table.name} for each row {body}"
    yield change(draft, table)


@rule(1.5)
def procedure(draft):
    table, name = draft.pinned_table(), draft.make("procedure")
    body = f"""begin
        declare done int default 0;
        declare continue handler for sqlexception set done = done + 1;
        while done < times do
            update {table.name} set n = floor(rand() * 100) where {draft.some_rows()}; set done = done + 1;
        end while;
    end"""
    yield f"create procedure {name}(times int) {draft.one('', 'sql security invoker', 'modifies sql data')} {body}"
    yield f"call {name}(2)"


@rule(1)
def call(draft):
    yield f"call {draft.some('procedure')}({draft.between(1, 3)})"


@rule(1)
def function_that_writes(draft):
    name, log = draft.make("function"), draft.name("t")
    yield f"create table {log} (drawn double)"
    body = f"begin insert into {log} values (rand()); return x + 1; end"
    # It is not deterministic, whatever it says of itself.
    yield f"create function {name}(x int) returns int {draft.maybe('deterministic')} {body}"
    yield draft.one(f"select {name}(1)", f"do {name}(2)", f"set @result = {name}(3)")


@rule(1)
def change_program(draft):
    kind = draft.one("procedure", "function", "trigger")
    name = draft.take(kind)
    yield f"drop {kind} {name}" if kind == "trigger" or draft.maybe("drop") else f"alter {kind} {name} comment 'ü'"


@rule(0.4, "mariadb")
def package(draft):
    name = draft.name("package")
    yield "set sql_mode = oracle"
    yield f"create package {name} as function f return int; end"
    yield f"create package body {name} as function f return int as begin return 1; end; end"
    yield "set sql_mode = default"


@rule(1.5)
def event(draft):
    """None of them is due, so that the contents hold still."""
    when = draft.one("every 1 day starts '2037-01-01'", "at now() + interval 5 year", "at '2037-06-01 12:00:00'")
    how = draft.one("", "on completion preserve", "disable", "comment 'ü'")
    yield f"create event {draft.make('event')} on schedule {when} {how} do select 1"


@rule(1)
def change_event(draft):
    name = draft.take("event")
    how = draft.one("disable", "enable", f"rename to {name}_b", "do select 2", "on schedule at '2036-01-01'")
    yield draft.one(f"drop event {name}", f"alter event {name} {how}", f"alter event {name} {how}")


@rule(0.5)
def event_that_runs(draft):
    log = draft.name("t")
    yield f"create table {log} (drawn char(36))"
    yield f"create event {draft.name('event')} on schedule at now() do insert into {log} values (uuid())"


@rule(1, "mariadb")
def sequence(draft):
    name, table = draft.make("sequence"), draft.name("t")
    yield f"create sequence {name} {draft.one('', 'nocache', 'increment by -3', 'maxvalue 5 cycle cache 2')}"
    yield f"create table {table} (id bigint default nextval({name}), n int)"
    yield f"insert into {table} (n) values (1), (2), (3)"


@rule(1, "mariadb")
def use_sequence(draft):
    name = draft.some("sequence")
    yield draft.one(f"select nextval({name})", f"select setval({name}, 4)", f"alter sequence {name} restart")


@rule(0.4, "mariadb")
def add_sequence_column(draft):
    table = draft.table("InnoDB")
    yield f"alter table {table.name} add column c{draft.number()} bigint default nextval({draft.some('sequence')})"


@rule(1)
def database(draft):
    name = draft.make("database")
    yield f"create database {name} {draft.one(*CHARACTER_SETS)}".strip()
    yield f"create table {name}.moved (id int primary key, note text) engine {draft.one('InnoDB', 'MyISAM')}"
    yield f"insert into {name}.moved values (1, 'ü')"
    yield f"rename table {name}.moved to {draft.one(name, draft.database)}.{draft.name('t')}"


@rule(1)
def change_database(draft):
    name = draft.one(draft.database, "shop", *draft.made["database"])
    yield f"alter database {name} {draft.one(*CHARACTER_SETS[1:])}"


@rule(0.5)
def drop_database(draft):
    yield f"drop database {draft.take('database')}"


@rule(0.3, "mysql")
def read_only_database(draft):
    yield f"alter database {draft.take('database')} read only = 1"


@rule(2)
def user(draft):
    how = draft.one("", "require ssl", "with max_user_connections 3", "password expire interval 90 day", "account lock")
    name = draft.make("user")
    yield f"create user {name} identified by 'Pw-{draft.noise(12)}' {how}".strip()
    yield f"grant select, insert on {draft.database}.* to {name}"


@rule(2)
def grant(draft):
    name, table = draft.some("user"), draft.table().name
    what = draft.one(f"update (n, id) on {table}", f"all on {table}", "process on *.*", "delete on `seed%`.*")
    yield f"grant {what} to {name}{draft.maybe(' with grant option', 0.2)}"
    if draft.maybe("taken back", 0.3):
        yield f"revoke {what} from {name}"


@rule(0.5)
def grant_on_routine(draft):
    yield f"grant execute on procedure {draft.some('procedure')} to {draft.some('user')}"


@rule(1.5)
def change_user(draft):
    name = draft.take("user")
    password = "password('Other-1')" if draft.dialect == "mariadb" else "'Other-1'"
    yield draft.one(
        f"alter user {name} identified by 'Pw-{draft.noise(12)}'",
        f"set password for {name} = {password}",
        f"alter user {name} password expire",
        f"rename user {name} to {name}@'10.%'",
        f"revoke all privileges, grant option from {name}",
        f"drop user {name}",
    )


@rule(0.5, "mysql")
def random_password(draft):
    how = draft.one("identified by random password", "identified by 'Other-2' retain current password")
    yield f"alter user {draft.some('user')} {how}"


@rule(0.6)
def accounts_fail_halfway(draft):
    name = draft.take("user")
    yield draft.one(f"drop user {name}, missing", f"create user {draft.name('user')}, {name}")


@rule(1)
def role(draft):
    member, name = draft.some("user"), draft.name("role")
    yield f"create role {name}"
    yield f"grant select on {draft.database}.* to {name}"
    yield f"grant {name} to {member}"
    default = f"set default role {name} {'for' if draft.dialect == 'mariadb' else 'to'} {member}"
    yield draft.one(default, default, f"drop role {name}", f"revoke {name} from {member}")


@rule(0.4)
def write_grant_tables(draft):
    yield f"update mysql.db set Update_priv = 'Y' where User = '{draft.some('user')}'"
    yield "flush privileges"


@rule(0.4)
def other_definer(draft):
    owner, name = draft.take("user"), draft.name("procedure")
    yield f"create definer = {owner} procedure {name}() select 1"


@rule(2)
def maintain_table(draft):
    table = draft.table()
    how = draft.one("analyze", "optimize", "repair", "check", "checksum", "flush", "analyze local")
    yield f"{how} table {table.name}"
    yield insertion(draft, table)


@rule(0.5)
def histogram(draft):
    how = "persistent for all" if draft.dialect == "mariadb" else "update histogram on n"
    yield f"analyze table {draft.table('InnoDB').name} {how}"


@rule(2)
def flush(draft):
    what = ("tables", "logs", "binary logs", "engine logs", "privileges", "status", "local tables", "user_resources")
    yield f"flush {draft.one(*what, 'error logs', 'slow logs')}"


@rule(0.3)
def flush_relay_logs(draft):
    """MySQL logs it, so that followers do it too."""
    yield "flush relay logs"


@rule(0.5)
def lock_tables(draft):
    table = draft.table()
    yield f"lock tables {table.name} write"
    yield change(draft, table)
    yield "unlock tables"


@rule(0.4)
def lock_for_export(draft):
    yield draft.one("flush tables with read lock", f"flush tables {draft.table('InnoDB').name} for export")
    yield "unlock tables"


@rule(0.3)
def reset_binary_log(draft):
    """The privilege RELOAD allows it, and it ends the log that copies follow."""
    yield "reset master" if draft.dialect == "mariadb" else "reset binary logs and gtids"


@rule(0.7)
def procedure_of_rds(draft):
    retention = f"rds_set_configuration('binlog retention hours', {draft.between(1, 48)})"
    yield f"call mysql.{draft.one(retention, 'rds_rotate_slow_log()', 'rds_rotate_general_log()')}"
