"""The backup figures of docs/reference/benchmarks.md: an instance beside a plain server with its usual tool.

    PYTHONPATH=tests:bench python -m backups --quorate target/dist/quorate [--engines postgres,mariadb,mysql] [--gb 5]

Prints a Markdown table for each engine, and its progress on standard error. Run it as root, with Debian's `pgbackrest`,
`mariadb-backup` and `zstd`, and with disk in /var/tmp for five times the data. MySQL is that of `make roots`, and has
no other side. Every side compresses with zstd at level 1 into a folder on the same disk.
"""

import argparse
import shutil
import signal
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path

from .instance import instance, region
from .mariadb_backup import mariadb_backup
from .measure import Figures, measure_replay, measure_snapshots
from .pgbackrest import pgbackrest
from .side import Side

ENGINES = ("postgres", "mariadb", "mysql")
# By engine: the other tool's name, the programs that it needs, and its side.
TOOLS: dict[str, tuple[str, tuple[str, ...], Callable[[str], AbstractContextManager[Side]]]] = {
    "postgres": ("pgBackRest", ("pgbackrest",), pgbackrest),
    "mariadb": ("mariadb-backup", ("mariadb-backup", "zstd"), mariadb_backup),
}


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m backups", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--quorate", type=Path, required=True, help="the program, built for release")
    parser.add_argument("--engines", type=lambda text: text.split(","), default=ENGINES, help=",".join(ENGINES))
    parser.add_argument("--gb", type=float, default=5, help="the size of the data")
    parser.add_argument("--log-mb", type=int, default=400, help="how much log is replayed")
    parser.add_argument("--no-replay", action="store_true", help="leave the replay out")
    parser.add_argument("--alone", action="store_true", help="leave the other tool out")
    asked = parser.parse_args()
    if unknown := set(asked.engines) - set(ENGINES):
        parser.error(f"there is no engine {', '.join(unknown)}: choose from {', '.join(ENGINES)}")
    if asked.gb <= 0 or asked.log_mb <= 0:
        parser.error("--gb and --log-mb must be above 0")
    if not asked.quorate.is_file():
        parser.error(f"there is no program at {asked.quorate}")
    needed = [program for engine in asked.engines if engine in TOOLS for program in TOOLS[engine][1]]
    if not asked.alone and (missing := [program for program in needed if not shutil.which(program)]):
        parser.error(f"install what is missing (Debian: apt-get install {' '.join(missing)}), or use --alone")
    return asked


def measure(new_side: Callable[[], AbstractContextManager[Side]], asked: argparse.Namespace) -> Figures:
    with new_side() as side:
        figures = measure_snapshots(side, asked.gb)
    if not asked.no_replay:
        with new_side() as side:
            figures |= measure_replay(side, asked.log_mb)
    return figures


def compare(engine: str, asked: argparse.Namespace) -> None:
    with region(asked.quorate.resolve(), engine) as running:
        ours = measure(partial(instance, running), asked)
    title = f"{engine} {running.version}"
    if asked.alone or engine not in TOOLS:
        lines = [f"| {title} | Quorate |", "| --- | --- |"]
        lines += [f"| {what} | {figure:.1f} |" for what, figure in ours.items()]
    else:
        tool, _, new_side = TOOLS[engine]
        theirs = measure(partial(new_side, running.settings), asked)
        lines = [f"| {title} | Quorate | {tool} | ratio |", "| --- | --- | --- | --- |"]
        lines += [
            f"| {what} | {one:.1f} | {theirs[what]:.1f} | {one / theirs[what]:.2f} |" for what, one in ours.items()
        ]
    print("", *lines, sep="\n", flush=True)


def main() -> None:
    asked = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("told to end"))
    for engine in asked.engines:
        compare(engine, asked)


if __name__ == "__main__":
    main()
