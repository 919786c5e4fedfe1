"""Turns other people's SQL files into steps: dumps, schemas, migrations, and the engines' own tests."""

import random
import re

from .steps import FIRST_DATABASE, MOMENT, SNAPSHOT, Statement

_SUFFIXES = (".sql", ".test")
_OWN_DATABASE = "foreign_sql"

# What reaches beyond the server, ends sessions, or changes the account with which the judge reads.
_LEFT_OUT = re.compile(
    r"""(?isx)
    ^(kill|shutdown|restart|install|change\s+(master|replication)|(create|alter)\s+(subscription|server)|set\s+password
        |load\s+(data|xml)|copy\b(?!.*\bfrom\s+stdin))\b
    | ^(select|do|call|create\s+extension)\b.*\b(into\s+(outfile|dumpfile)|load_file|(pg_)?sleep|dblink\w*|postgres_fdw
        |pg_terminate_backend|rds_set_external\w+)\b
    | ^(alter|drop|rename)\s+(user|role)\s+(current_user|session_user|user\(\))
    """
)
_COMMENTS_FIRST = re.compile(r"(?s)(\s+|--[^\n]*|#[^\n]*|/\*(?!M?!).*?\*/)*")
_IN_POSTGRES = re.compile(
    r"""(?sx) --[^\n]* | /\*.*?\*/ | \b[eE]'(?:[^'\\]|\\.|'')*' | '[^']*' | "[^"]*" | (?<!\w)(\$\w*\$).*?\1
    | (?P<command>(?<![^\n])\\[^\n]*) | (?P<end>;)"""
)
_QUOTED_IN_MYSQL = r"""(?:--|\#)[^\n]*|/\*(?!M?!).*?\*/|'(?:[^'\\]++|\\.)*+'|"(?:[^"\\]++|\\.)*+"|`[^`]*`"""


def workloads(folder):
    """Each file in `folder` is a workload, and so is each folder in it, with its files in the order of their names."""
    found = {}
    for path in sorted(folder.iterdir()):
        files = sorted(path.rglob("*")) if path.is_dir() else [path]
        if files := [file for file in files if file.suffix in _SUFFIXES]:
            found[path.name] = files
    return found


def read_steps(dialect, files):
    """The files' statements with the service's actions among them, and the number of those that were left out."""
    statements = [Statement(f"create database {_OWN_DATABASE}", FIRST_DATABASE, source="own database")]
    left_out = 0
    for file in files:
        text = file.read_text(encoding="utf-8-sig", errors="surrogateescape")
        for statement, copied in _split_postgres(text) if dialect == "postgres" else _split_mysql(text):
            if _LEFT_OUT.search(statement):
                left_out += 1
            elif statement:
                statements.append(Statement(statement, _OWN_DATABASE, source=file.name, copied=copied))
    # A session that holds locks would keep the comparison waiting. The failover comes at the end.
    places = _places_without_locks(statements) or [len(statements)]
    chance = random.Random(len(statements))
    steps = list(statements)
    for place, action in sorted(((chance.choice(places), one) for one in (SNAPSHOT, MOMENT)), key=lambda p: -p[0]):
        steps.insert(place, action)
    return steps, left_out


def _places_without_locks(statements):
    places, is_in_transaction, has_locks, commits_itself = [], False, False, True
    for place, statement in enumerate(statements, start=1):
        words = statement.text[:60].lower()
        if re.match(r"(begin|start\s+transaction|xa\s+(start|begin))\b", words):
            is_in_transaction = True
        elif re.match(r"(commit|end|abort|rollback(?!\s+to)|xa\s+(commit|rollback))\b", words):
            is_in_transaction = False
        elif re.match(r"(un)?lock\s+tables?\b|flush\s+tables?\b.*\b(lock|export)", words):
            has_locks = not words.startswith("un")
        elif found := re.search(r"autocommit\s*=\s*(\w+)", words):
            commits_itself = found[1] not in ("0", "off")
        if commits_itself and not is_in_transaction and not has_locks:
            places.append(place)
    return places


def _bare(statement):
    return statement[_COMMENTS_FIRST.match(statement).end() :].rstrip()


def _split_postgres(text):
    """Statements as psql would send them, each with the rows that follow a COPY. psql's own commands are dropped."""
    begun = place = 0
    while found := _IN_POSTGRES.search(text, place):
        place = found.end()
        if found["command"] and not _bare(text[begun : found.start()]):
            begun = place
        elif found["end"]:
            statement, copied = _bare(text[begun : found.start()]), None
            if _has_open_body(statement):
                continue
            if re.match(r"(?is)copy\b.*\bfrom\s+stdin", statement):
                rows = re.compile(r"(?ms)[^\n]*\n?(.*?)(^\\\.$|\Z)").match(text, place)
                copied, place = rows[1], rows.end()
            yield statement, copied
            begun = place
    yield _bare(text[begun:]), None


def _has_open_body(statement):
    """Whether the next semicolon lies within a rule's parentheses, or between a routine's BEGIN ATOMIC and its END."""
    if not re.match(r"(?i)create\s+(or\s+replace\s+)?(rule|function|procedure)\b", statement):
        return False
    unquoted = _IN_POSTGRES.sub(" ", statement).lower()
    opened = re.findall(r"\(|\bbegin\s+atomic\b|\bcase\b", unquoted)
    return len(opened) > len(re.findall(r"\)|\bend\b", unquoted))


def _split_mysql(text):
    """Statements as the command line client would send them."""
    begun = place = 0
    delimiter = ";"
    while True:
        own = rf"(?P<change>^[ \t]*delimiter[ \t]+(?P<to>\S+))|{_QUOTED_IN_MYSQL}|(?P<end>{re.escape(delimiter)})"
        found = re.compile(own, re.I | re.M | re.S).search(text, place)
        if not found:
            yield _bare(text[begun:]), None
            return
        place = found.end()
        if found["change"] and not _bare(text[begun : found.start()]):
            # The engines' tests end this command with the old delimiter, and dumps do not.
            named = found["to"]
            delimiter, begun = named if set(named) == {";"} else named.removesuffix(delimiter) or named, place
        elif found["end"]:
            yield _bare(text[begun : found.start()]), None
            begun = place
