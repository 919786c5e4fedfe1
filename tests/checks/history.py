"""This machine's history: a line for each test or stage that has run. `scripts/timed` writes the same format."""

from pathlib import Path
from typing import NamedTuple

# The group of the Makefile's targets.
STAGES = "stages"
# A group and a name, as in `Result`.
Key = tuple[str, str]


class Result(NamedTuple):
    # A test file, a Rust test binary, or `STAGES`.
    group: str
    name: str
    wall_s: float
    cpu_s: float
    # A Unix time.
    ended: int
    # "passed", "failed" or "skipped".
    outcome: str


# The last result of each test and stage.
History = dict[Key, Result]


def append(log: Path, results: list[Result]) -> None:
    with log.open("a") as file:
        file.writelines("\t".join(map(str, result)) + "\n" for result in results)


def read(log: Path) -> History:
    rows = [line.split("\t") for line in log.read_text().splitlines()] if log.exists() else []
    return {
        (group, name): Result(group, name, float(wall), float(cpu), int(ended), outcome)
        for group, name, wall, cpu, ended, outcome in rows
    }


def compact(log: Path) -> None:
    """Drops the lines that later ones replace."""
    shorter = log.with_suffix(".new")
    shorter.unlink(missing_ok=True)
    append(shorter, list(read(log).values()))
    shorter.replace(log)
