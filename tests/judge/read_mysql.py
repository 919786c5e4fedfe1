"""Reads the contents of a MariaDB or MySQL server."""

import hashlib
import re
from collections import defaultdict

import pymysql

from .things import AutoIncrement, EventStatus, Memory, Prepared, Rows, Unreadable

# A table with this comment promises that every value of its counter was committed, so no copy may be behind.
NO_GAPS = "no gaps"

_SYSTEM = "('information_schema', 'performance_schema', 'mysql', 'sys')"
_SETTINGS = "set time_zone = '+00:00', sql_mode = '', lock_wait_timeout = 30, character_set_results = binary"
_ANSWER_S = 300
# Up to here a difference shows the rows themselves.
_KEPT_ROWS_MAX = 5_000
_COUNTER = re.compile(r"(?m)^(\) .*?) AUTO_INCREMENT=(\d+)")
# The end of a versioned table's current rows, before and from MariaDB 11.5 on.
_ENDS_OF_TIME = (b"2038-01-19 03:14:07.999999", b"2106-02-07 06:28:15.999999")
# Errors of the client's library: the connection is lost.
_CLIENT_ERRORS = range(2000, 3000)

# The first column of each query names a thing, and the others are its value.
_DEFINITIONS = {
    "view": f"""
        select concat(table_schema, '.', table_name), view_definition, check_option, definer, security_type,
            character_set_client, collation_connection
        from information_schema.views where table_schema not in {_SYSTEM}""",
    "routine": f"""
        select concat(routine_schema, '.', routine_name, ' ', routine_type), dtd_identifier, routine_definition,
            is_deterministic, sql_data_access, security_type, sql_mode, routine_comment, definer,
            character_set_client, collation_connection, database_collation
        from information_schema.routines where routine_schema not in {_SYSTEM}""",
    "parameter": f"""
        select concat(specific_schema, '.', specific_name, ' ', routine_type, ' ', ordinal_position), parameter_mode,
            parameter_name, dtd_identifier, collation_name
        from information_schema.parameters where specific_schema not in {_SYSTEM}""",
    "trigger": f"""
        select concat(trigger_schema, '.', trigger_name), action_timing, event_manipulation, event_object_table,
            action_order, action_statement, sql_mode, definer, character_set_client, collation_connection,
            database_collation
        from information_schema.triggers where trigger_schema not in {_SYSTEM}""",
    "event": f"""
        select concat(event_schema, '.', event_name), definer, time_zone, event_definition, execute_at, interval_value,
            interval_field, sql_mode, starts, ends, on_completion, event_comment, collation_connection
        from information_schema.events where event_schema not in {_SYSTEM}""",
}


def read(database):
    """The contents of every database but the server's own, and the accounts."""
    # Without conversions every value is the bytes that the server sent.
    with database.connect(use_unicode=False, conv={}, read_timeout=_ANSWER_S) as connection:
        connection.execute(_SETTINGS)
        is_mariadb = "MariaDB" in _ask(connection, "select version()")[0][0]
        found = _accounts(connection, is_mariadb)
        for kind, query in _DEFINITIONS.items():
            found |= {f"{kind} {name}": "\n".join(values) for name, *values in _ask(connection, query)}
        events = "select event_schema, event_name, status from information_schema.events"
        for schema, name, status in _ask(connection, events):
            found[f"status of event {schema}.{name}"] = EventStatus(status)
        for *_, name in _ask(connection, "xa recover"):
            found[f"transaction {name}"] = Prepared()
        schemas = f"select schema_name from information_schema.schemata where schema_name not in {_SYSTEM}"
        for (schema,) in _ask(connection, schemas):
            found |= _schema(connection, schema)
    return found


def _ask(connection, query):
    return [[_text(value) for value in row] for row in connection.execute(query)]


def _text(value):
    return "NULL" if value is None else value.decode(errors="backslashreplace")


def _quoted(name):
    return "`" + name.replace("`", "``") + "`"


def _literal(text):
    return "'" + pymysql.converters.escape_string(text) + "'"


def _accounts(connection, is_mariadb):
    is_role = "is_role" if is_mariadb else "'N'"
    # The service's own accounts belong to each server.
    accounts = f"select user, host, {is_role} from mysql.user where user not rlike '^rds(admin$|repladmin$|standby_)'"
    found = {}
    for user, host, role in _ask(connection, accounts):
        name, account = (user, _quoted(user)) if role == "Y" else (f"{user}@{host}", f"{_quoted(user)}@{_quoted(host)}")
        found[f"account {name}"] = "role" if role == "Y" else _shown(connection, f"show create user {account}")
        found[f"grants of {name}"] = _shown(connection, f"show grants for {account}")
    return found


def _shown(connection, query):
    try:
        lines = [line for (line,) in _ask(connection, query)]
    except pymysql.DatabaseError as error:
        return _unreadable(error)
    return "\n".join(sorted(map(_with_sorted_columns, lines)))


def _with_sorted_columns(grant):
    """MariaDB lists the columns of a grant in the order of a hash table."""
    return re.sub(r"\((`[^()]*`)\)", lambda found: f"({', '.join(sorted(found[1].split(', ')))})", grant)


def _unreadable(error):
    code, message = error.args
    if code in _CLIENT_ERRORS:
        raise error
    return Unreadable(str(code), message)


def _schema(connection, schema):
    found = {f"database {schema}": _ask(connection, f"show create database {_quoted(schema)}")[0][1]}
    where = f"table_schema = {_literal(schema)} and binary table_schema = {_literal(schema)}"
    columns = defaultdict(list)
    described = "select table_name, column_name, data_type, extra, collation_name from information_schema.columns"
    for table, *column in _ask(connection, f"{described} where {where} order by ordinal_position"):
        columns[table].append(column)
    tables = "select table_name, engine, table_comment from information_schema.tables"
    for table, *kind in _ask(connection, f"{tables} where {where} and table_type not in ('VIEW', 'TEMPORARY')"):
        try:
            things = _table(connection, f"{_quoted(schema)}.{_quoted(table)}", columns[table], *kind)
        except pymysql.DatabaseError as error:
            things = {"table": _unreadable(error)}
        found |= {f"{what} {schema}.{table}": value for what, value in things.items()}
    return found


def _table(connection, table, columns, engine, comment):
    definition = _ask(connection, f"show create table {table}")[0][1]
    rows = _rows(connection, table, columns, definition, keeps_all=engine == "MEMORY")
    found = {
        "table": _without_collations(_COUNTER.sub(r"\1", definition)),
        "collations": "\n".join(f"{name} {collation}" for name, *_, collation in columns if collation != "NULL"),
        "rows": Memory(rows) if engine == "MEMORY" else rows,
    }
    for name, _, extra, _ in columns:
        # The counter of a MEMORY table goes with its rows.
        if "auto_increment" in extra and engine != "MEMORY":
            shown = _COUNTER.search(definition)
            following = int(shown[2]) if shown else 1
            highest = f"select cast(greatest(coalesce(max({_quoted(name)}), 0), 0) as unsigned) from {table}"
            floor = following if comment == NO_GAPS else int(_ask(connection, highest)[0][0]) + 1
            found["counter"] = AutoIncrement(following, min(floor, following))
    return found


def _without_collations(definition):
    """MySQL shows a column's collation if a statement has named it, and the log names it where the client has not."""
    return re.sub(r"(?m)^(  `.*?)(?: CHARACTER SET \w+(?: COLLATE \w+)?| COLLATE \w+)", r"\1", definition)


def _rows(connection, table, columns, definition, keeps_all):
    # Columns are named, as `*` leaves out invisible ones. Virtual ones are not stored, and may ask the clock.
    # The text of a FLOAT has six digits only.
    read = [
        f"{_quoted(name)} + 0e0" if data_type == "float" else _quoted(name)
        for name, data_type, extra, _ in columns
        if "VIRTUAL" not in extra
    ]
    if "WITH SYSTEM VERSIONING" in definition:
        read += [] if "AS ROW START" in definition else ["row_start", "row_end"]
        table += " for system_time all"
    rows = connection.execute(f"select {', '.join(read) or 1} from {table}")
    if table.endswith(" for system_time all"):
        rows = [tuple(b"current" if value in _ENDS_OF_TIME else value for value in row) for row in rows]
    digests = [hashlib.md5(repr(row).encode()).hexdigest() for row in rows]
    each = zip(digests, map(_beginning, rows), strict=True) if keeps_all or len(rows) <= _KEPT_ROWS_MAX else ()
    return Rows(len(rows), hashlib.md5("".join(sorted(digests)).encode()).hexdigest(), tuple(each))


def _beginning(row):
    return ", ".join(_text(value and value[:40]) for value in row)[:200]
