"""A workload while it is drawn: its random numbers, and the schema that its statements have made so far.

No server is asked, so a seed always gives the same statements. The schema is what they make if they succeed.
"""

import random
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass


class NotNow(Exception):
    """A rule needs something that the schema does not have yet."""


@dataclass(frozen=True)
class Rule:
    """`write` takes a draft and yields statements: texts, or pairs of a session and a text."""

    write: Callable
    weight: float
    # The dialects that have it; none stands for all that use the list.
    only: tuple[str, ...]

    @property
    def name(self):
        return self.write.__name__


class Rules(list):
    def add(self, weight, *only):
        """Decorates a function as a rule."""

        def added(write):
            self.append(Rule(write, weight, only))
            return write

        return added


@dataclass(frozen=True)
class Column:
    name: str
    type: str
    values: tuple[str, ...]


@dataclass(eq=False)
class Table:
    """Every table has the integers `id` and `n`, on which other objects may rely, and further `columns`."""

    name: str
    columns: list[Column]
    # `counter` if the server assigns `id`, `given` if clients do, `None` without a key.
    key: str | None
    # MySQL's storage engine, or `plain`, `unlogged` and the like.
    kind: str
    # Something depends on it, so that it keeps its name and its kind.
    is_pinned: bool = False


class Draft:
    def __init__(self, dialect, seed):
        self.dialect = dialect
        self.seed = seed
        self.random = random.Random(f"{dialect} {seed}")
        self.database = f"seed{seed}"
        self.tables = []
        # What else there is, by its kind: `view`, `role`.
        self.made = defaultdict(list)
        # Statements that end what a rule has left open, each list with the name of that rule.
        self.postponed = []
        self._numbers = 0

    def number(self):
        """One that this workload has not had."""
        self._numbers += 1
        return self._numbers

    def name(self, prefix):
        """One that no other seed has: several seeds share a server."""
        return f"{prefix}{self.seed}_{self.number()}"

    def make(self, kind):
        """The name for a new object, which later rules find."""
        self.made[kind].append(self.name(kind.replace(" ", "_")))
        return self.made[kind][-1]

    def some(self, kind):
        return self.among(self.made[kind])

    def take(self, kind):
        """An object that later rules do not find."""
        name = self.some(kind)
        self.made[kind].remove(name)
        return name

    def among(self, choices):
        if not choices:
            raise NotNow
        return self.random.choice(choices)

    def one(self, *choices):
        return self.random.choice(choices)

    def maybe(self, text, chance=0.5):
        return text if self.random.random() < chance else ""

    def between(self, low, high):
        return self.random.randint(low, high)

    def table(self, *kinds, where=lambda _: True):
        return self.among([table for table in self.tables if (not kinds or table.kind in kinds) and where(table)])

    def free_table(self, *kinds):
        return self.table(*kinds, where=lambda table: not table.is_pinned)

    def pinned_table(self, *kinds, where=lambda _: True):
        table = self.table(*kinds, where=where)
        table.is_pinned = True
        return table

    def safe_table(self):
        """One that transactions cover."""
        return self.table("plain", "InnoDB", "partitioned")

    def add_table(self, kind, key, types):
        table = Table(self.name("t"), [self.column(types) for _ in range(self.between(1, 5))], key, kind)
        self.tables.append(table)
        return table

    def column(self, types):
        chosen = self.among(list(types))
        return Column(f"c{self.number()}", chosen, types[chosen])

    def value(self, column):
        return "null" if self.random.random() < 0.1 else self.among(column.values)

    def some_rows(self):
        """A condition on `id` and `n`."""
        return self.one(
            f"id % 3 = {self.between(0, 2)}", f"n < {self.between(10, 60)}", f"n % 4 = {self.between(0, 3)}"
        )

    def noise(self, characters):
        """Text that does not compress well."""
        return self.random.randbytes(characters // 2).hex()
