"""Rules of MariaDB and MySQL that make, change and drop tables."""

from . import mysql_types as types
from .draft import Rules, Table
from .rows import change, deletion, insertion, updating

RULES = Rules()
rule = RULES.add

# Those that take every type and every index.
_GENERAL = ("InnoDB", "MyISAM", "Aria")
_KEYS = {"counter": "bigint auto_increment primary key", "given": "bigint primary key", None: "bigint"}


def _created(draft, kind, key, options="", engine=None, choices=None):
    table = draft.add_table(kind, key, choices or types.ALL[draft.dialect])
    columns = [f"id {_KEYS[key]}", "n int", *(f"{column.name} {column.type}" for column in table.columns)]
    if draft.maybe("filled"):
        columns.append(f"c{draft.number()} {draft.one(*types.OF_THE_CLOCK)}")
    yield f"create table {table.name} ({', '.join(columns)}) engine {engine or kind} {options}".strip()
    yield insertion(draft, table)


def _any_key(draft):
    return draft.one("counter", "given", None)


@rule(6)
def create_table(draft):
    options = draft.one("", "", "row_format compact", "row_format compressed", "charset latin1", "auto_increment 900")
    yield from _created(draft, "InnoDB", draft.one("counter", "given"), options)


@rule(2)
def table_without_key(draft):
    yield from _created(draft, "InnoDB", None)


@rule(2)
def myisam_table(draft):
    yield from _created(draft, "MyISAM", _any_key(draft), draft.one("", "checksum 1"))


@rule(0.5)
def myisam_with_delayed_keys(draft):
    yield from _created(draft, "MyISAM", "given", "delay_key_write 1")


@rule(2, "mariadb")
def aria_table(draft):
    yield from _created(draft, "Aria", _any_key(draft), draft.one("", "transactional 0", "transactional 1"))


@rule(2)
def memory_table(draft):
    yield from _created(draft, "MEMORY", _any_key(draft), choices=types.SHORT)


@rule(0.6)
def csv_table(draft):
    name = draft.name("t")
    yield f"create table {name} (id int not null, note varchar(40) not null) engine CSV"
    yield f"""insert into {name} values (1, 'a,"b"'), (2, uuid()), (2, '')"""
    later = [draft.one(f"update {name} set note = uuid() where id = 2", f"delete from {name} where id = 1")]
    draft.postponed.append(("csv_table", later))


@rule(0.6, "mysql")
def archive_or_blackhole_table(draft):
    name = draft.name("t")
    yield f"create table {name} (id int, note text) engine {draft.one('ARCHIVE', 'ARCHIVE', 'BLACKHOLE')}"
    yield f"insert into {name} values (1, uuid()), (2, null)"
    draft.postponed.append(("archive_or_blackhole_table", [f"insert into {name} values (3, uuid())"]))


@rule(0.6)
def merge_table(draft):
    first, second, merged = (draft.name("t") for _ in range(3))
    for name in (first, second):
        yield f"create table {name} (id int, n int) engine MyISAM"
    yield f"insert into {first} values (1, 1), (2, 2)"
    yield f"create table {merged} (id int, n int) engine MRG_MyISAM union ({first}, {second}) insert_method last"
    yield f"insert into {merged} values (3, 3)"
    draft.postponed.append(("merge_table", [f"update {merged} set n = rand() * 1000"]))


@rule(1.5)
def partitioned_table(draft):
    ranges = "range (id) (partition p0 values less than (50), partition p1 values less than maxvalue)"
    options = f"partition by {draft.one(ranges, 'hash (id) partitions 3', 'key (id) partitions 2')}"
    yield from _created(draft, "partitioned", _any_key(draft), options, "InnoDB", types.SHORT)


@rule(1.5)
def change_partitions(draft):
    table = draft.table("partitioned")
    how = draft.one("truncate partition p0", "rebuild partition p1", "partition by hash (id) partitions 4")
    yield f"alter table {table.name} {how}"


@rule(0.5)
def exchange_partition(draft):
    whole, part = draft.name("t"), draft.name("t")
    yield f"create table {whole} (id int primary key) partition by list (id % 2) (partition p0 values in (0))"
    yield f"create table {part} (id int primary key)"
    yield f"insert into {part} values (2), (4)"
    yield f"alter table {whole} exchange partition p0 with table {part}"
    yield f"alter table {whole} add partition (partition p1 values in (1))"
    yield f"insert into {whole} values (1), (6)"


@rule(1, "mariadb")
def versioned_table(draft):
    yield from _created(draft, "versioned", _any_key(draft), "with system versioning", "InnoDB", types.SHORT)
    yield updating(draft, draft.tables[-1])
    draft.tables[-1].is_pinned = True


@rule(0.5, "mariadb")
def delete_history(draft):
    yield f"delete history from {draft.table('versioned').name} before system_time now(6)"


@rule(0.4, "mariadb")
def add_versioning(draft):
    name = draft.name("t")
    yield f"create table {name} (id int primary key, n int)"
    yield f"insert into {name} values (1, 1), (2, 2)"
    yield f"alter table {name} add system versioning"
    draft.postponed.append(("add_versioning", [f"update {name} set n = n + 1"]))


@rule(0.4, "mariadb")
def versioning_by_transaction(draft):
    name = draft.name("t")
    period = "a bigint unsigned as row start, z bigint unsigned as row end, period for system_time (a, z)"
    yield f"create table {name} (id int primary key, n int, {period}) with system versioning"
    yield f"insert into {name} (id, n) values (1, 1), (2, 2)"
    yield f"update {name} set n = rand() * 1000"


@rule(0.5, "mariadb")
def application_period(draft):
    name = draft.name("t")
    yield f"create table {name} (id int, a date, z date, period for p (a, z), unique (id, p without overlaps))"
    yield f"insert into {name} values (1, '2020-01-01', '2021-01-01')"
    yield f"delete from {name} for portion of p from '2020-03-01' to '2020-04-01'"


@rule(1)
def random_defaults(draft):
    name = draft.name("t")
    yield f"create table {name} (id int primary key, drawn {draft.one(*types.OF_CHANCE)})"
    yield f"insert into {name} (id) values (1), (2)"
    draft.postponed.append(("random_defaults", [f"update {name} set drawn = default where id = 2"]))


@rule(2)
def create_table_select(draft):
    source = draft.table()
    table = Table(draft.name("t"), list(source.columns), None, "InnoDB")
    # With GTIDs, MySQL takes this statement for InnoDB only.
    if draft.dialect == "mariadb":
        table.kind = draft.one("InnoDB", "MyISAM", "Aria")
    draft.tables.append(table)
    columns = ", ".join(["id + 0 id", "n", *(column.name for column in source.columns)])
    yield f"create table {table.name} engine {table.kind} select {columns} from {source.name}"


@rule(0.7)
def create_table_select_random(draft):
    words = "create or replace table" if draft.dialect == "mariadb" else "create table if not exists"
    yield f"{words} {draft.name('t')} select n, uuid() u, rand() r, sysdate(6) s from {draft.table().name}"


@rule(0.5)
def create_table_select_fails(draft):
    name, engine = draft.name("t"), draft.one("InnoDB", "MyISAM")
    yield f"create table {name} (id int primary key) engine {engine} select 1 id union all select 1"


@rule(0.5, "mariadb")
def replace_table_fails(draft):
    """The old table is gone although the statement fails."""
    name = draft.name("t")
    yield f"create table {name} (id int)"
    yield f"create or replace table {name} (id int primary key) select 1 id union all select 1"


@rule(1)
def create_table_like(draft):
    source = draft.table(*_GENERAL)
    table = Table(draft.name("t"), list(source.columns), source.key, source.kind)
    draft.tables.append(table)
    yield f"create table {table.name} like {source.name}"
    yield insertion(draft, table)


@rule(1)
def drop_table(draft):
    table = draft.free_table()
    draft.tables.remove(table)
    yield f"drop table {draft.one(table.name, f'if exists missing, {table.name}')}"


@rule(0.7)
def drop_table_and_missing(draft):
    """MariaDB drops the one that is there, and MySQL none."""
    name = draft.name("t")
    yield f"create table {name} (id int)"
    yield f"drop table {name}, missing"


@rule(1)
def rename_table(draft):
    table = draft.free_table()
    old, table.name = table.name, draft.name("t")
    yield draft.one(f"rename table {old} to spare, spare to {table.name}", f"alter table {old} rename {table.name}")


@rule(0.4)
def rename_fails_halfway(draft):
    name = draft.table().name
    yield f"rename table {name} to {draft.name('t')}, missing to {draft.name('t')}"


@rule(2)
def add_column(draft):
    table, column = draft.table(*_GENERAL, "MEMORY", "partitioned"), draft.column(types.SHORT)
    table.columns.append(column)
    place, how = draft.one("", " first", " after n"), draft.maybe(", algorithm copy", 0.3)
    yield f"alter table {table.name} add column {column.name} {column.type}{place}{how}"


@rule(1.5)
def add_computed_column(draft):
    definition = draft.one(*types.OF_THE_CLOCK, *types.OF_OTHER_COLUMNS)
    yield f"alter table {draft.table(*_GENERAL).name} add column c{draft.number()} {definition}"


@rule(1)
def add_random_column(draft):
    yield f"alter table {draft.table(*_GENERAL).name} add column c{draft.number()} {draft.one(*types.OF_CHANCE)}"


@rule(0.7)
def add_counter_column(draft):
    """Rows get their numbers in the order in which each server has stored them."""
    table = draft.table(*_GENERAL, where=lambda table: not table.key and not table.is_pinned)
    draft.tables.remove(table)
    yield deletion(draft, table)
    yield insertion(draft, table)
    yield f"alter table {table.name} add column c{draft.number()} int auto_increment primary key"


@rule(2)
def change_column(draft):
    table = draft.table(*_GENERAL, where=lambda table: len(table.columns) > 1)
    column = table.columns.pop(draft.between(0, len(table.columns) - 1))
    how = draft.one(f"drop column {column.name}", f"rename column {column.name} to c{draft.number()}")
    yield f"alter table {table.name} {how}"


@rule(2)
def change_table(draft):
    how = draft.one(
        "force",
        "convert to character set utf8mb4 collate utf8mb4_unicode_ci",
        "default character set latin1",
        "comment 'ünï'",
        "alter column n set default 42",
        "modify n bigint",
        "order by n",
        f"add constraint {draft.name('check')} check (n < 1000000)",
        f"auto_increment {draft.between(1, 5_000)}",
    )
    yield f"alter table {draft.free_table(*_GENERAL).name} {how}"


@rule(1)
def change_storage_engine(draft):
    table = draft.free_table(*_GENERAL)
    table.kind = draft.among(_GENERAL if draft.dialect == "mariadb" else _GENERAL[:2])
    yield f"alter table {table.name} engine {table.kind}, row_format default"


@rule(0.5)
def memory_table_becomes_durable(draft):
    table = draft.free_table("MEMORY")
    table.kind = "InnoDB"
    yield f"alter table {table.name} engine InnoDB"


@rule(0.6)
def alter_fails_halfway(draft):
    table = draft.table(*_GENERAL, where=lambda table: not table.key)
    yield f"insert into {table.name} (id, n) values (1, 1), (1, 1)"
    yield f"alter table {table.name} add unique (id), algorithm copy"


@rule(0.5, "mariadb")
def alter_ignore(draft):
    name = draft.name("t")
    yield f"create table {name} (id int, n int)"
    yield f"insert into {name} values (1, 1), (1, 2), (2, 3)"
    yield f"alter ignore table {name} add unique (id)"


@rule(2)
def index(draft):
    table, name = draft.table(*_GENERAL, "MEMORY", "partitioned"), draft.name("index")
    yield f"create index {name} on {table.name} ({draft.one('n', 'n desc, id', 'id, n')})"
    yield change(draft, table)
    hidden = "ignored" if draft.dialect == "mariadb" else "invisible"
    how = draft.one(f"drop index {name}", f"alter index {name} {hidden}", f"rename index {name} to {name}_b")
    yield f"alter table {table.name} {how}"


@rule(0.7)
def special_indexes(draft):
    name = draft.name("t")
    own = "unique (body)" if draft.dialect == "mariadb" else "index (body(10))"
    columns = f"id int, body text, at point not null, fulltext (body), spatial index (at), {own}"
    yield f"create table {name} ({columns}) engine {draft.one('InnoDB', 'MyISAM')}"
    yield f"insert into {name} values (1, 'quick brown fox', point(1, 1)), (2, uuid(), point(2, 2))"
    draft.postponed.append(("special_indexes", [f"update {name} set body = uuid() where id = 1"]))


@rule(0.4, "mariadb")
def spatial_index_without_key(draft):
    name = draft.name("t")
    yield f"create table {name} (at geometry not null, spatial index (at))"
    yield f"insert into {name} values (st_geomfromtext('polygon((0 0, 0 4, 4 4, 0 0))'))"
    yield f"delete from {name} limit 1"


@rule(2)
def odd_index_without_key(draft):
    """An applier looks for the rows of such a table through whichever index it has."""
    name = draft.name("t")
    indexes = ["spatial index (at)" if draft.dialect == "mysql" else "index (id)", "index (body(3))", "fulltext (body)"]
    if draft.dialect == "mysql":
        indexes += ["index (id) invisible", "index ((id + 1))", "index ((cast(tags as unsigned array)))"]
    else:
        indexes += ["index (id) ignored"]
    yield f"create table {name} (id int, body text, tags json, at geometry not null, {draft.among(indexes)})"
    pond = "(2, 'mill pond', '[]', st_geomfromtext('polygon((0 0, 0 4, 4 4, 0 0))'))"
    yield f"insert into {name} values (1, 'mill', '[1, 2]', point(1, 2)), {pond}, {pond}, (3, null, null, point(7, 8))"
    yield f"delete from {name} where id = 2 limit 1"
    yield f"update {name} set body = concat(body, '!'), tags = '[2, 3]', at = point(id, id), id = id + 1"


@rule(1.5)
def foreign_key(draft):
    """The log does not have the rows that a cascade changes."""
    parent, child = draft.pinned_table("InnoDB", where=lambda table: table.key), draft.name("t")
    follows = f"on delete {draft.one('cascade', 'set null')} on update cascade"
    reference = f"foreign key (parent) references {parent.name} (id) {follows}"
    yield f"create table {child} (id int auto_increment primary key, parent bigint, {reference})"
    yield f"insert into {child} (parent) select id from {parent.name}"
    yield f"update {parent.name} set id = -id - 100000 where id > 0 and {draft.some_rows()}"
    draft.postponed.append(("foreign_key", [f"delete from {parent.name} where {draft.some_rows()}"]))


@rule(1)
def counter_without_gaps(draft):
    """The counter stays ahead of the rows, so only a comparison of counters sees that it is lost."""
    name, engine = draft.name("t"), draft.one("InnoDB", "InnoDB", "MyISAM")
    yield f"create table {name} (id int auto_increment primary key) engine {engine} comment 'no gaps'"
    yield f"insert into {name} values (null)"
    yield f"insert into {name} values (null)"
    yield draft.one(f"delete from {name} where id = 2", f"alter table {name} auto_increment 7000")


@rule(0.5)
def odd_names(draft):
    name = f"`{draft.name('t')} 한-ü.``x`"
    yield f"create table {name} (`select` int primary key, `a b` text) engine {draft.one('InnoDB', 'MyISAM')}"
    yield f"insert into {name} values (1, 'delimiter ;\\n/*!*/;')"
