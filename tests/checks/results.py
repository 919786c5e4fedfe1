"""The log of results: a line for each test or stage that has run. `scripts/timed` writes the same format."""

from pathlib import Path
from typing import NamedTuple


class Result(NamedTuple):
    # A test file, a Rust test binary, or "stages".
    group: str
    name: str
    wall_s: float
    cpu_s: float
    date: str
    # "passed", "failed" or "skipped".
    outcome: str


def append(log: Path, results: list[Result]) -> None:
    with log.open("a") as file:
        file.writelines("\t".join(map(str, result)) + "\n" for result in results)


def read(log: Path) -> list[Result]:
    rows = [line.split("\t") for line in log.read_text().splitlines()] if log.exists() else []
    return [
        Result(group, name, float(wall), float(cpu), date, outcome) for group, name, wall, cpu, date, outcome in rows
    ]
