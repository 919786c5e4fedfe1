"""The processor time that Performance Insights takes under TPC-B. A rate varies by more than that from run to run."""

import argparse
import contextlib
import statistics
from collections import Counter
from pathlib import Path
from typing import Any

from proxy import pgbench, rate

from harness import processes
from harness.aws import Rds
from harness.database import Database
from harness.region import Region


def cpu_ticks(region: Any) -> Counter[str]:
    """Of the whole machine, and of Quorate's processes with their sessions in the engine."""
    user, nice, system, _idle, _waiting, hard, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    ticks = Counter(machine=user + nice + system + hard + soft)
    for pid in processes.of_folder(region.data):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            title = Path(f"/proc/{pid}/cmdline").read_bytes()
            if b"rdsadmin" in title or Path(f"/proc/{pid}/exe").samefile(region.binary):
                ticks["own"] += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]))
    return ticks


def measure(region: Any, asked: argparse.Namespace) -> None:
    rds = Rds(region)
    shop = Database(region, rds.create("shop", DBInstanceClass="db.m5.large", BackupRetentionPeriod=0))
    pgbench(shop, "--initialize", "--scale=10")
    shares: dict[bool, list[float]] = {False: [], True: []}
    print("| sampling | tps | Quorate's share of processor time |")
    for is_on in [False, True, True, False] * asked.rounds:
        rds.modify("shop", EnablePerformanceInsights=is_on)
        rate(shop, [], asked.clients, 2)
        before = cpu_ticks(region)
        tps = rate(shop, [], asked.clients, asked.seconds)
        used = cpu_ticks(region) - before
        shares[is_on].append(used["own"] / used["machine"])
        print(f"| {is_on} | {tps:.0f} | {shares[is_on][-1]:.2%} |", flush=True)
    print(f"Sampling takes {statistics.mean(shares[True]) - statistics.mean(shares[False]):.2%}.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--seconds", type=int, default=20)
    parser.add_argument("--rounds", type=int, default=2)
    arguments = parser.parse_args()
    with contextlib.closing(Region()) as installation:
        installation.start()
        measure(installation, arguments)
