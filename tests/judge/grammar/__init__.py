"""The rules from which workloads are drawn: one list for PostgreSQL, one for MariaDB and MySQL."""

from . import mysql_objects, mysql_sessions, mysql_tables, postgres_objects, postgres_sessions, postgres_tables, rows

_MYSQL = [*rows.RULES, *mysql_tables.RULES, *mysql_objects.RULES, *mysql_sessions.RULES]
_POSTGRES = [*rows.RULES, *postgres_tables.RULES, *postgres_objects.RULES, *postgres_sessions.RULES]

RULES = {"postgres": _POSTGRES, "mariadb": _MYSQL, "mysql": _MYSQL}
