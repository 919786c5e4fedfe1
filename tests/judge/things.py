"""The values in a database's contents that are more than a text, as a copy need not have exactly the same."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Rows:
    """The rows of a table, in any order."""

    count: int
    digest: str
    # Each row's digest with the beginning of its text, where the reader keeps them.
    each: tuple[tuple[str, str], ...] = field(default=(), compare=False, repr=False)

    def __str__(self):
        return f"{self.count} rows ({self.digest[:12]})"


@dataclass(frozen=True)
class Memory:
    """The rows of a MEMORY table."""

    rows: Rows

    def __str__(self):
        return f"{self.rows} in memory"


@dataclass(frozen=True)
class Unlogged:
    """The rows of an unlogged table or the state of an unlogged sequence; `None` on a server that follows another."""

    value: object
    is_initial: bool

    def __str__(self):
        return f"{self.value}, unlogged"


@dataclass(frozen=True)
class Sequence:
    """The next value of a PostgreSQL sequence."""

    next: int
    step: int

    def __str__(self):
        return f"next value {self.next}"


@dataclass(frozen=True)
class AutoIncrement:
    """The next value of a table's counter."""

    next: int
    # The lowest next value that is known to repeat none that was committed.
    floor: int

    def __str__(self):
        return f"next value {self.next}"


@dataclass(frozen=True)
class EventStatus:
    """Whether a scheduled event runs."""

    status: str

    def __str__(self):
        return self.status


@dataclass(frozen=True)
class Prepared:
    """A transaction that is prepared, and neither committed nor rolled back."""

    def __str__(self):
        return "prepared"


@dataclass(frozen=True)
class Unreadable:
    """Something that the server refuses to show to the master user."""

    code: str
    message: str = field(compare=False)

    def __str__(self):
        return f"unreadable ({self.code}: {self.message})"
