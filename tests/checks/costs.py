"""`tests/costs.tsv`: the times of each stage and test when it last passed."""

from pathlib import Path
from typing import NamedTuple

from .results import Result
from .tiers import Case

HEADER = "# Wall seconds, CPU seconds, date of the last pass, name. `make costs` rewrites this file.\n"
# Most Rust tests take milliseconds, and count only in their stage.
RUST_TEST_WALL_MIN_S = 1


class Cost(NamedTuple):
    wall_s: float
    cpu_s: float
    passed: str


# By group and name, as in `Result`.
Costs = dict[tuple[str, str], Cost]


def read(file: Path) -> Costs:
    costs = {}
    group = ""
    for line in file.read_text().splitlines()[1:]:
        if line.startswith("["):
            group = line[1:-1]
        else:
            wall_s, cpu_s, passed, name = line.split("\t")
            costs[group, name] = Cost(float(wall_s), float(cpu_s), passed)
    return costs


def write(file: Path, costs: Costs) -> None:
    lines = [HEADER]
    last_group = None
    for (group, name), cost in sorted(costs.items()):
        if group != last_group:
            lines.append(f"[{group}]\n")
            last_group = group
        lines.append(f"{cost.wall_s:g}\t{cost.cpu_s:g}\t{cost.passed}\t{name}\n")
    file.write_text("".join(lines))


def updated(costs: Costs, results: list[Result], cases: list[Case]) -> Costs:
    """Takes in the passes among `results`, and drops the integration tests that no longer exist."""
    merged = dict(costs)
    for result in results:
        known = merged.get((result.group, result.name))
        if result.outcome == "passed" and (known is None or known.passed <= result.date):
            merged[result.group, result.name] = Cost(result.wall_s, result.cpu_s, result.date)
    existing = {(case.file, case.name) for case in cases}

    def is_kept(group: str, name: str) -> bool:
        if group.endswith(".py"):
            return (group, name) in existing
        return group == "stages" or merged[group, name].wall_s >= RUST_TEST_WALL_MIN_S

    return {key: cost for key, cost in merged.items() if is_kept(*key)}
