"""Faults that the judge finds and that are not mended. Their rules are off, unless `KNOWN=1` asks for them."""

from dataclasses import dataclass

from .steps import NEW_REPLICA, Action


@dataclass(frozen=True)
class KnownFault:
    sentence: str
    # The names in `engines.ENGINES` that have it.
    engines: tuple[str, ...]
    rules: tuple[str, ...]
    # If the fault needs one of these actions, the rules stay on in rounds without them. Without rules, they are off.
    actions: tuple[Action, ...] = ()
    # The engine's first version without it.
    fixed_in: tuple[int, ...] | None = None

    def is_in(self, engine):
        if engine.name not in self.engines:
            return False
        return self.fixed_in is None or tuple(map(int, engine.version().split("."))) < self.fixed_in


_MARIADB = ("mariadb", "mariadb-11", "aurora-mariadb")
_MYSQL = ("mysql-8.0", "mysql-8.4", "mysql", "aurora-mysql")

KNOWN_FAULTS = {
    "random column": KnownFault(
        "Each server fills a column that ALTER TABLE adds, so a default such as uuid() or user() differs.",
        _MARIADB,
        ("add_random_column",),
    ),
    "counter column": KnownFault(
        "Each server numbers the rows for an added AUTO_INCREMENT column, so followers are copied afresh.",
        _MARIADB + _MYSQL,
        ("add_counter_column",),
    ),
    "column from a sequence": KnownFault(
        "ALTER TABLE that adds a column with the default nextval() stops followers with error 1950.",
        _MARIADB,
        ("add_sequence_column",),
    ),
    "spatial index without a key": KnownFault(
        "The stock MariaDB 10.11.19 finds no row through such an index, so followers stop with error 1032.",
        _MARIADB,
        ("spatial_index_without_key",),
    ),
    "column from session settings": KnownFault(
        "The log lacks div_precision_increment and default_week_format, so a column that depends on them differs.",
        _MARIADB + _MYSQL,
        ("added_column_depends_on_session",),
    ),
    "default storage engine": KnownFault(
        "The log lacks a session's default_storage_engine, so copies make the table with InnoDB.",
        _MARIADB + _MYSQL,
        ("default_storage_engine",),
    ),
    "MEMORY table made durable": KnownFault(
        "A copy that has only some rows of a MEMORY table keeps just those when the table gets another engine.",
        _MARIADB + _MYSQL,
        ("memory_table_becomes_durable",),
    ),
    "versioning by transaction": KnownFault(
        "A table that is versioned by transaction ids has each server's own ids.",
        _MARIADB,
        ("versioning_by_transaction",),
    ),
    "routine with another definer": KnownFault(
        "Followers grant the definer of a routine the rights to it, which the primary gave to its creator.",
        _MARIADB,
        ("other_definer",),
    ),
    "session clock behind": KnownFault(
        "A restore to a moment can have a change from the 5 s after it, if its session has set an earlier time.",
        _MARIADB[:2],
        ("session_clock_behind",),
    ),
    "failed replacement of a table": KnownFault(
        "A failed CREATE OR REPLACE TABLE drops the old table. A standby does not log that, so restores can keep it.",
        _MARIADB[:2],
        ("replace_table_fails",),
    ),
    "crashed ARCHIVE table": KnownFault(
        "A replica that is killed, or cloned from a running cluster, has its ARCHIVE tables marked as crashed.",
        _MYSQL,
        ("archive_or_blackhole_table",),
        actions=(NEW_REPLICA,),
    ),
    "export after a dropped column": KnownFault(
        "The stock MySQL 8.0.33 crashes at FLUSH TABLES FOR EXPORT once an ENUM with an empty member was dropped.",
        ("mysql-8.0",),
        ("lock_for_export",),
    ),
    "unlogged sequence after recovery": KnownFault(
        "The stock PostgreSQL 15.18 leaves an unlogged sequence without a row if it replays its creation.",
        ("postgres",),
        ("unlogged_sequence",),
        fixed_in=(15, 19),
    ),
    "reset of the binary log": KnownFault(
        "A reset of the binary log stops followers until they are copied afresh, and leaves a gap in the backups.",
        _MARIADB + _MYSQL,
        ("reset_binary_log",),
    ),
}


def actions_off(engine):
    """The actions that fail whatever SQL ran."""
    faults = [fault for fault in KNOWN_FAULTS.values() if fault.is_in(engine) and not fault.rules]
    return {action for fault in faults for action in fault.actions}


def rules_off(engine, actions):
    """The names of the rules that a round with these actions leaves out."""
    return {
        rule
        for fault in KNOWN_FAULTS.values()
        if fault.is_in(engine) and (not fault.actions or set(fault.actions) & set(actions))
        for rule in fault.rules
    }
