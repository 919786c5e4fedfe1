"""The kinds of files that a copy has, and the ways to damage one."""

import os
import random
import re
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

BLOCK = 4096
# One of these stands for all that differ only in their numbers.
_NUMBERS = re.compile(r"[0-9A-F]{8,}|[0-9a-f]{16,}|\d+")


def kinds_below(folder: Path) -> dict[str, list[Path]]:
    """The files that have content, by their kind, the last changed first."""
    dated = []
    for parent, _, names in os.walk(folder):
        for path in (Path(parent, name) for name in names):
            try:
                found = path.lstat()
            except FileNotFoundError:
                continue  # Its program has just removed it.
            if found.st_size and path.is_file() and not path.is_symlink():
                dated.append((found.st_mtime, path))
    kinds = defaultdict(list)
    for _, path in sorted(dated, reverse=True):
        kinds[_NUMBERS.sub("N", str(path.relative_to(folder)))].append(path)
    return dict(kinds)


def content(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""


def telling_offset(before: bytes, now: bytes, dice: random.Random) -> int:
    """A byte that has changed since `before`, or else one that is not zero: logs are mostly unused space."""
    blocks = range(0, len(now), BLOCK)
    for other in (before.ljust(len(now), b"\0"), bytes(len(now))):
        if changed := [at for at in blocks if now[at : at + BLOCK] != other[at : at + BLOCK]]:
            start = dice.choice(changed)
            return dice.choice([at for at in range(start, min(start + BLOCK, len(now))) if now[at] != other[at]])
    return 0


def overwrite(path: Path, at: int, data: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(at)
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def flip(path: Path, at: int, _before: bytes = b"") -> None:
    overwrite(path, at, bytes(byte ^ 0xFF for byte in content(path)[at : at + 10]))


def zero(path: Path, at: int, _before: bytes = b"") -> None:
    start = at - at % BLOCK
    overwrite(path, start, bytes(min(BLOCK, path.stat().st_size - start)))


def put_back(path: Path, _at: int, before: bytes) -> None:
    overwrite(path, 0, before)
    os.truncate(path, len(before))


# Each takes the file, a place in it, and its earlier content.
HARMS: dict[str, Callable[[Path, int, bytes], None]] = {
    "flipped": flip,
    "zeroed": zero,
    "short": lambda path, at, _: os.truncate(path, at),
    "missing": lambda path, *_: path.unlink(),
    "older": put_back,
    "unreadable": lambda path, *_: path.chmod(0),
}
