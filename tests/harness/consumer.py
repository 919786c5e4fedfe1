"""A consumer of a logical replication slot that keeps its own position, as Debezium and subscriptions do."""

import re
import select
import struct
import threading

import psycopg

from .poll import until

INSERTED = re.compile(r"table public\.orders: INSERT: id\[\w+\]:(\d+)")


def inserted(lines):
    """The ids of the orders in what test_decoding has put out."""
    return [int(found.group(1)) for line in lines if (found := INSERTED.match(line))]


class Consumer:
    """Streams a slot of test_decoding in a thread, and goes on from its position after each broken connection."""

    def __init__(self, database, slot):
        self.database, self.slot = database, slot
        self.ids, self.position, self.last_error = set(), 0, None
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self):
        self._thread.start()
        until(lambda: self.position, 30, f"the consumer of {self.slot} streams")
        return self

    def __exit__(self, *_):
        self._ends.set()
        self._thread.join(30)
        assert not self._thread.is_alive()

    def check(self):
        """It has received each order that the table has, and no other. Nobody else may write meanwhile."""
        last = self.database.one("insert into orders select coalesce(max(id), 0) + 1000 from orders returning id")
        until(lambda: last in self.ids or self._not_yet(), 30, "the last order has come", quiet=(LookupError,))
        stored = {row[0] for row in self.database.ask("select id from orders")}
        assert not stored - self.ids, f"missed: {sorted(stored - self.ids)}"
        assert not self.ids - stored, f"received, but not in the table: {sorted(self.ids - stored)}"

    def _not_yet(self):
        raise LookupError(f"the consumer's last error: {self.last_error}")

    def _run(self):
        while not self._ends.is_set():
            try:
                with self.database.connect(replication="database", **self.database.IMPATIENT) as connection:
                    self._stream(connection.pgconn)
            except psycopg.Error as error:
                self.last_error = error
            self._ends.wait(0.1)

    def _stream(self, wire):
        start = f"{self.position >> 32:X}/{self.position & 0xFFFFFFFF:X}"
        answer = wire.exec_(f"START_REPLICATION SLOT {self.slot} LOGICAL {start}".encode())
        if answer.status != psycopg.pq.ExecStatus.COPY_BOTH:
            raise psycopg.OperationalError(answer.error_message.decode())
        while not self._ends.is_set():
            length, message = wire.get_copy_data(1)
            if length < 0:
                raise psycopg.OperationalError(wire.get_result().error_message.decode())
            if length > 0:
                self._take(bytes(message))
                continue
            wire.put_copy_data(struct.pack(">cQQQQ?", b"r", *[self.position] * 3, 0, False))
            wire.flush()
            select.select([wire.socket], [], [], 0.1)
            wire.consume_input()

    def _take(self, message):
        """A keepalive and a commit both say that all before their position was sent."""
        kind, position = struct.unpack_from(">cQ", message)
        line = message[25:].decode() if kind == b"w" else ""
        self.ids.update(inserted([line]))
        if kind == b"k" or line.startswith("COMMIT"):
            self.position = max(self.position, position)
