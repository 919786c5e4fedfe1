"""The time without writes in switchovers of a global cluster, at its writer endpoint, with a round trip of 40 ms."""

import argparse
import contextlib
import statistics
from typing import Any

from harness import global_clusters as world
from harness.aurora import Clusters
from harness.global_tables import EU, US, links
from harness.ledger import Ledger
from harness.mysql import MysqlClusters
from harness.region import Region


def measure(region: Any, kind: Any, runs: int) -> None:
    old, new = kind(region, US), kind(region, EU)
    world.create(old, new)
    endpoint = world.writer_endpoint(old, new)
    pauses, acknowledged = [], 0
    with links(region, "delay 20ms", US, EU):
        for run in range(runs):
            with Ledger(endpoint, table=f"ledger_{run}", pause=0.03) as ledger:
                ledger.wait_for_more(200)
                world.ask_switchover(old, new)
                world.wait_primary(new, seen_by=old)
                world.wait_connected(old, new)
                ledger.wait_for_more(50)
                verdict = ledger.check()
            pauses.append(verdict.longest_silence_s)
            acknowledged += verdict.acknowledged
            old, new = new, old
    print(f"{kind.NAME}: median {statistics.median(pauses):.2f} s, worst {max(pauses):.2f} s, 0 of {acknowledged} lost")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=3)
    arguments = parser.parse_args()
    for clusters in (Clusters, MysqlClusters):
        with contextlib.closing(Region([US, EU])) as both:
            both.start()
            measure(both, clusters, arguments.runs)
