"""Runs statements as the master user, each on the connection of its session, and keeps count of refusals."""

import psycopg

from harness.mysql import MysqlDatabase
from harness.poll import until

from .steps import DISCONNECT

# A statement may wait for a transaction that an earlier one has left open.
_LOCKS_IN_MYSQL = "set lock_wait_timeout = 2, innodb_lock_wait_timeout = 2"
_LOCKS_IN_POSTGRES = "-c lock_timeout=1s"
_ANSWER_S = 300
_UNKNOWN_DATABASE = 1049


class ConnectionLost(AssertionError):
    """The server ended a session, although the service was asked for nothing."""


class Player:
    def __init__(self, database):
        self.database = database
        self.is_mysql = isinstance(database, MysqlDatabase)
        self.played = 0
        # Each statement that the server refused, with the error.
        self.refused = []
        self._sessions = {}

    def play(self, statement):
        key = statement.database, statement.session
        if statement.text == DISCONNECT:
            self._disconnect(key)
            return
        self.played += 1
        try:
            if key not in self._sessions:
                self._sessions[key] = self._connect(statement.database)
            self._execute(self._sessions[key], statement)
        except self.database.ERRORS as error:
            is_lost = self._sessions[key].closed if key in self._sessions else not _names_no_database(error)
            if is_lost:
                raise ConnectionLost(f"{error} at {statement}") from error
            self.refused.append((statement, " ".join(str(error).split())))

    def close(self):
        """Drops all sessions, as after a restart of the server."""
        while self._sessions:
            self._sessions.popitem()[1].close()

    def leave(self):
        """Ends all sessions, and waits until the server has rolled back what they left open."""
        for key in list(self._sessions):
            self._disconnect(key)

    def _connect(self, name):
        if not self.is_mysql:
            return self.database.connect(dbname=name, options=_LOCKS_IN_POSTGRES, prepare_threshold=None)
        limits = {"read_timeout": _ANSWER_S, "write_timeout": _ANSWER_S}
        connection = self.database.connect(database=name, use_unicode=False, conv={}, **limits)
        connection.execute(_LOCKS_IN_MYSQL)
        connection.number = int(connection.execute("select connection_id()")[0][0])
        return connection

    def _execute(self, connection, statement):
        # Foreign files have bytes that are no UTF-8.
        text = statement.text.encode(errors="surrogateescape")
        if statement.copied is None:
            connection.execute(text)
            return
        with connection.cursor().copy(text) as copy:
            copy.write(statement.copied.encode(errors="surrogateescape"))

    def _disconnect(self, key):
        if key not in self._sessions:
            return
        connection = self._sessions.pop(key)
        if self.is_mysql:
            there = f"select count(*) from information_schema.processlist where id = {connection.number}"
        else:
            there = f"select count(*) from pg_stat_activity where pid = {connection.info.backend_pid}"
        connection.close()
        until(lambda: self.database.one(there) == 0, 60, "the server has ended the session", pause=0.02)


def _names_no_database(error):
    """A shortened workload may lack the statement that makes a database."""
    if isinstance(error, psycopg.Error):
        return "does not exist" in str(error)
    return error.args[:1] == (_UNKNOWN_DATABASE,)
