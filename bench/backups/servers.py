"""Connections to a server of either family, with the SQL in which the families differ."""

import struct
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from typing import Any

import psycopg
import pymysql  # type: ignore[import-untyped]

from .documents import BODY_BYTES, SAMPLES, samples

Rows = Sequence[Sequence[Any]]
# Runs one statement as a transaction of its own.
Session = Callable[[str], Rows]

_COPY_HEADER = b"PGCOPY\n\xff\r\n\0" + bytes(8)
_COPY_TRAILER = b"\xff\xff"
# The number of fields, the length and the value of the id, and the length of the body.
_COPY_ROW = struct.Struct("!hiii")


@dataclass
class Server(ABC):
    """Clients use TLS where the server offers it: instances do, and the plain servers do not."""

    host: str
    port: int
    user: str
    password: str
    database: str

    @abstractmethod
    def session(self) -> AbstractContextManager[Session]: ...

    @abstractmethod
    def load_samples(self) -> None:
        """Makes the table `samples`."""

    @abstractmethod
    def load_documents(self, repeats: int) -> None:
        """Makes the table `documents`, which repeats the samples."""

    @abstractmethod
    def checksum(self, table: str) -> tuple[int, int]:
        """The number of rows, and the sum of their bodies' hashes."""

    @abstractmethod
    def logged_bytes(self) -> int:
        """A count that grows with the log that a restore replays."""

    @abstractmethod
    def settings(self) -> str:
        """The settings for memory and log, as lines of a configuration file."""

    def ask(self, statement: str) -> Rows:
        with self.session() as run:
            return run(statement)

    def number(self, query: str) -> int:
        return int(self.ask(query)[0][0])


class Postgres(Server):
    def _connect(self) -> psycopg.Connection[tuple[Any, ...]]:
        return psycopg.connect(
            host=self.host,
            port=self.port,
            user=self.user,
            password=self.password,
            dbname=self.database,
            autocommit=True,
        )

    @contextmanager
    def session(self) -> Iterator[Session]:
        with self._connect() as connection:

            def run(statement: str) -> Rows:
                cursor = connection.execute(statement.encode())
                return cursor.fetchall() if cursor.description else []

            yield run

    def load_samples(self) -> None:
        self._copy("samples", 1)

    def load_documents(self, repeats: int) -> None:
        self._copy("documents", repeats)
        self.ask("checkpoint")

    def _copy(self, table: str, repeats: int) -> None:
        bodies = [body.encode() for body in samples()]
        with self._connect() as connection, connection.transaction():
            connection.execute(f"create table {table} (id int primary key, body text)")
            # As in InnoDB, the body stays in the row and is not compressed.
            connection.execute(f"alter table {table} alter body set storage plain")
            # Without FREEZE, a vacuum would write every page again during the measurements.
            with connection.cursor().copy(f"copy {table} from stdin (format binary, freeze)") as copy:
                copy.write(_COPY_HEADER)
                for first in range(0, repeats * SAMPLES, SAMPLES):
                    rows = (_COPY_ROW.pack(2, 4, n, len(body)) + body for n, body in enumerate(bodies, first))
                    copy.write(b"".join(rows))
                copy.write(_COPY_TRAILER)
        self.ask(f"vacuum analyze {table}")

    def checksum(self, table: str) -> tuple[int, int]:
        rows, hashes = self.ask(f"select count(*), sum(hashtext(body)) from {table}")[0]
        return int(rows), int(hashes)

    def logged_bytes(self) -> int:
        return self.number("select pg_current_wal_lsn() - '0/0'")

    def settings(self) -> str:
        names = ("shared_buffers", "max_wal_size", "min_wal_size", "wal_compression", "maintenance_work_mem")
        return "".join(f"{name} = {self.ask(f'show {name}')[0][0]}\n" for name in names)


@dataclass
class Mysql(Server):
    """MariaDB or MySQL."""

    # The last size seen of each binary log, as Quorate removes the files that it has archived.
    _log_bytes: dict[str, int] = field(default_factory=dict)

    @contextmanager
    def session(self) -> Iterator[Session]:
        login = {"user": self.user, "password": self.password, "database": self.database}
        with pymysql.connect(host=self.host, port=self.port, **login, autocommit=True) as connection:

            def run(statement: str) -> Rows:
                with connection.cursor() as cursor:
                    cursor.execute(statement)
                    return list(cursor.fetchall())

            yield run

    def _create(self, table: str) -> None:
        self.ask(f"create table {table} (id int primary key, body varchar({BODY_BYTES}) character set ascii)")

    def load_samples(self) -> None:
        self._create("samples")
        with self.session() as run:
            for first in range(0, SAMPLES, 1024):
                rows = (f"({n}, '{body}')" for n, body in enumerate(samples()[first : first + 1024], first))
                run(f"insert into samples values {', '.join(rows)}")

    def load_documents(self, repeats: int) -> None:
        self._create("documents")
        with self.session() as run:
            for first in range(0, repeats * SAMPLES, SAMPLES):
                run(f"insert into documents select id + {first}, body from samples order by id")

    def checksum(self, table: str) -> tuple[int, int]:
        rows, hashes = self.ask(f"select count(*), sum(crc32(body)) from {table}")[0]
        return int(rows), int(hashes)

    def logged_bytes(self) -> int:
        self._log_bytes |= {row[0]: int(row[1]) for row in self.ask("show binary logs")}
        return sum(self._log_bytes.values())

    def settings(self) -> str:
        names = "'innodb_buffer_pool_size', 'innodb_log_file_size', 'innodb_log_buffer_size', 'innodb_flush_method'"
        found = self.ask(f"show global variables where variable_name in ({names})")
        return "".join(f"{name} = {value}\n" for name, value in found)
