"""The comparison of copies, for every SQL engine.

before = contents(database)
...
assert differences(before, contents(restored)) == []
"""

import difflib
from collections import Counter

from harness.mysql import MysqlDatabase

from . import read_mysql, read_postgres
from .allowances import RESTORED, is_allowed
from .things import Memory, Rows, Unreadable

_SHOWN_CHARACTERS_MAX = 300


def contents(database):
    """All that the master user can see of a server, in all its databases, as `{"rows shop.orders": value, ...}`.

    `database` is a `Database` or a `MysqlDatabase`. Nothing may write to it meanwhile.
    """
    reader = read_mysql if isinstance(database, MysqlDatabase) else read_postgres
    return reader.read(database)


def differences(original, copy, allowed=RESTORED):
    """One sentence for each thing in which the contents of a copy differ by more than `allowed` (see `allowances`)."""
    found = []
    for name in sorted(original.keys() | copy.keys()):
        ours, theirs = original.get(name), copy.get(name)
        if ours != theirs and not is_allowed(ours, theirs, allowed):
            found.append(f"{name}: {_describe(ours, theirs)}")
    return found


def unreadable(found):
    """One sentence for each thing that the server did not show, so that no comparison covers it."""
    return [f"{name}: {value}" for name, value in sorted(found.items()) if isinstance(value, Unreadable)]


def _describe(original, copy):
    match original, copy:
        case _, None:
            return f"the copy lacks it; the original has {_short(original)}"
        case None, _:
            return f"only the copy has it: {_short(copy)}"
        case Memory(), Memory():
            return f"in memory, {_describe(original.rows, copy.rows)}"
        case Rows(), Rows() if original.each or copy.each:
            ours, theirs = Counter(original.each), Counter(copy.each)
            lost, added = ([text for _, text in rows][:2] for rows in (ours - theirs, theirs - ours))
            return f"the original has {original}, the copy {copy}; only the original {lost}, only the copy {added}"
        case str(), str() if "\n" in original + copy:
            lines = list(difflib.ndiff(original.splitlines(), copy.splitlines()))
            original, copy = (" ".join(line[2:].strip() for line in lines if line[0] == sign) for sign in "-+")
    return f"the original has {_short(original)}, the copy {_short(copy)}"


def _short(value):
    text = " ".join(str(value).split()) or "nothing"
    return text if len(text) <= _SHOWN_CHARACTERS_MAX else f"{text[:_SHOWN_CHARACTERS_MAX]}…"
