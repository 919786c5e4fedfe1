"""How long stages and tests take: `tests/costs.tsv`, corrected by this machine's history."""

from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from .history import STAGES, History, Key
from .tiers import Case

HEADER = "# Wall seconds, CPU seconds, name. A stage has its longest time. `make costs` rewrites this file.\n"
# Most Rust tests take milliseconds, and count only in their stage.
RUST_TEST_WALL_MIN_S = 1
# Fewer seconds of tests say too little about a machine.
SAMPLE_MIN_S = 60


class Cost(NamedTuple):
    wall_s: float
    cpu_s: float


Costs = dict[Key, Cost]
UNMEASURED_TEST = Cost(wall_s=30, cpu_s=15)
UNMEASURED_STAGE = Cost(wall_s=300, cpu_s=600)


@dataclass(frozen=True)
class Estimates:
    recorded: Costs
    # The passes on this machine.
    measured: Costs
    # This machine's times, as a multiple of the recorded ones.
    slowness: float = 1

    def of_test(self, case: Case) -> Cost:
        wall_s, cpu_s = self.recorded.get(case.key, UNMEASURED_TEST)
        return self.measured.get(case.key, Cost(wall_s * self.slowness, cpu_s * self.slowness))

    def of_stage_s(self, target: str) -> float:
        """From an empty cache. The last time here will not do, as that build may have been up to date."""
        return self.recorded.get((STAGES, target), UNMEASURED_STAGE).wall_s * self.slowness


def passes(history: History) -> Costs:
    return {key: Cost(result.wall_s, result.cpu_s) for key, result in history.items() if result.outcome == "passed"}


def estimates(recorded: Costs, history: History) -> Estimates:
    measured = passes(history)
    both = [key for key in measured.keys() & recorded.keys() if key[0].endswith(".py")]
    recorded_s = sum(recorded[key].wall_s for key in both)
    if recorded_s < SAMPLE_MIN_S:
        return Estimates(recorded, measured)
    return Estimates(recorded, measured, sum(measured[key].wall_s for key in both) / recorded_s)


def read(file: Path) -> Costs:
    costs = {}
    group = ""
    for line in file.read_text().splitlines()[1:]:
        if line.startswith("["):
            group = line[1:-1]
        else:
            wall_s, cpu_s, name = line.split("\t")
            costs[group, name] = Cost(float(wall_s), float(cpu_s))
    return costs


def write(file: Path, costs: Costs) -> None:
    lines = [HEADER]
    last_group = None
    for (group, name), cost in sorted(costs.items()):
        if group != last_group:
            lines.append(f"[{group}]\n")
            last_group = group
        lines.append(f"{cost.wall_s:g}\t{cost.cpu_s:g}\t{name}\n")
    file.write_text("".join(lines))


def updated(costs: Costs, history: History, cases: list[Case]) -> Costs:
    """Takes in the passes of `history`, and drops the integration tests that no longer exist."""
    merged = costs | {
        key: max(cost, costs.get(key, cost)) if key[0] == STAGES else cost for key, cost in passes(history).items()
    }
    existing = {case.key for case in cases}

    def is_kept(group: str, name: str) -> bool:
        if group.endswith(".py"):
            return (group, name) in existing
        return group == STAGES or merged[group, name].wall_s >= RUST_TEST_WALL_MIN_S

    return {key: cost for key, cost in merged.items() if is_kept(*key)}
