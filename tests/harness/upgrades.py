"""Major upgrades of PostgreSQL that fail."""

from collections.abc import Iterator
from contextlib import contextmanager

from harness.database import Database

# Later versions have no such column.
ODD_VIEW = "create view odd as select buffers_backend from pg_stat_bgwriter"


@contextmanager
def failing_after_the_check(database: Database) -> Iterator[None]:
    """The upgrade that is asked for meanwhile meets a view that is committed once its check has read the catalog."""
    database.ask("create table gate ()")
    with database.connect() as connection, connection.transaction():
        connection.execute(f"lock gate; {ODD_VIEW}")
        yield
        database.wait("select count(*) from pg_locks where relation = 'gate'::regclass and not granted", 1, within=150)
