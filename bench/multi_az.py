"""Multi-AZ figures of docs/reference/benchmarks.md: how long writers wait while something breaks or changes, for each engine.

    python bench/multi_az.py --quorate target/dist/quorate [--runs 10] [--engines mysql mariadb]
        [--faults kill-engine kill-node kill-zone pause-zone] [--only faults|mirrors|classes|patches|clusters|throughput]
        [--roots FOLDER ...]

Prints Markdown. Needs boto3, psycopg and pymysql (the tests' virtual environment has them). The region and the ledger are those of
the tests. MySQL comes from `make roots`. `patches` needs a second minor version of an engine, in one of `--roots`;
`throughput` needs `sysbench`.
"""

import argparse
import itertools
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

FAULTS = ("kill-engine", "kill-node", "kill-zone", "pause-zone")
PARTS = ("faults", "mirrors", "classes", "patches", "clusters", "throughput")
WAITS = "runs | p50, s | worst, s | acknowledged | lost"
RATES = "instance, tps | pair, tps | ratio | pair that syncs, tps | ratio"
ROUNDS, ROUND_S = 3, 3
ENGINES = ("postgres", "mysql", "mariadb")
CLIENTS = 8
DRILL_S = 300
CLASSES = ("db.t3.medium", "db.t3.small")
SETTLE_S = 120


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quorate", type=Path, required=True, help="the binary, built for release")
    parser.add_argument("--runs", type=int, default=10, help="of each fault and change")
    parser.add_argument("--engines", nargs="+", choices=ENGINES, default=ENGINES)
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--only", choices=PARTS)
    parser.add_argument("--roots", nargs="+", type=Path, default=[], help="with more versions of engines")
    args = parser.parse_args()
    os.environ["QUORATE_BIN"] = str(args.quorate.resolve())
    sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
    from harness.aws import Rds
    from harness.region import Region
    from harness.roots import add_mysql

    measures: dict[str, Callable[[Any, argparse.Namespace, str], None]] = {
        "faults": drills,
        "mirrors": mirrors,
        "classes": classes,
        "clusters": clusters,
        "patches": patches,
        "throughput": throughput,
    }
    for part in (args.only,) if args.only else PARTS:
        print(f"\n| engine | {part} | {RATES if part == 'throughput' else WAITS} |\n|---|---|---|---|---|---|---|")
        for engine in args.engines:
            if (part, engine) in (("clusters", "mariadb"), ("mirrors", "postgres"), ("throughput", "postgres")):
                continue
            region = Region(backup_trial_every_ms=0)
            try:
                region.start()
                if engine == "mysql":
                    add_mysql(region, Rds(region))
                measures[part](region, args, engine)
            finally:
                region.close()


def row(engine: str, what: str, gaps: list[float], acknowledged: int, lost: int) -> None:
    middle, worst = statistics.median(gaps), max(gaps)
    print(f"| {engine} | {what} | {len(gaps)} | {middle:.2f} | {worst:.2f} | {acknowledged} | {lost} |", flush=True)


def drills(region: Any, args: argparse.Namespace, engine: str) -> None:
    """The longest time without an acknowledged commit, of all clients together, by `quorate drill`."""
    for fault in args.faults:
        gaps, acknowledged, lost = [], 0, 0
        for _ in range(args.runs):
            words = ["drill", "multi-az", "--engine", engine, "--fault", fault, "--clients", str(CLIENTS), "--json"]
            command = [str(args.quorate), *words, "--data", str(region.data)]
            done = subprocess.run(command, capture_output=True, text=True, timeout=DRILL_S, check=False)
            if done.returncode == 2:
                raise SystemExit(f"the drill {fault} could not be run:\n{done.stdout}{done.stderr}")
            verdict = json.loads(done.stdout)
            gaps.append(verdict["longest_gap_ms"] / 1000)
            acknowledged += verdict["acknowledged"]
            lost += verdict["lost"]
        row(engine, fault, gaps, acknowledged, lost)


def mirrors(region: Any, args: argparse.Namespace, engine: str) -> None:
    """The same at a planned failover with three writers, without and with a mirror of the binary log."""
    from harness.aws import Rds
    from harness.faults import wait_in_sync, wait_primary
    from harness.mysql import MysqlDatabase

    rds = Rds(region)
    database = MysqlDatabase(region, rds.create("bench", Engine=engine, MultiAZ=True))

    def change(_: int) -> None:
        standby = wait_in_sync(region, "bench")[1]
        rds.wait_available("bench")
        rds.api.reboot_db_instance(DBInstanceIdentifier="bench", ForceFailover=True)
        wait_primary(region, "bench", standby)
        wait_in_sync(region, "bench")

    under_load(lambda: database, engine, "planned failover", args.runs, change)
    database.ask("call mysql.rds_set_configuration('binlog retention hours', 24)")
    under_load(lambda: database, engine, "planned failover with a mirror", args.runs, change)


def classes(region: Any, args: argparse.Namespace, engine: str) -> None:
    """The same while an instance gets another class, with three writers."""
    from harness.aws import Rds
    from harness.database import Database
    from harness.faults import wait_in_sync
    from harness.mysql import MysqlDatabase

    rds = Rds(region)
    kind = Database if engine == "postgres" else MysqlDatabase
    database = kind(region, rds.create("bench", Engine=engine, MultiAZ=True))

    def change(number: int) -> None:
        rds.modify("bench", DBInstanceClass=CLASSES[number % 2])
        wait_in_sync(region, "bench")

    wait_in_sync(region, "bench")
    under_load(lambda: database, engine, "another class", args.runs, change)


def patches(region: Any, args: argparse.Namespace, engine: str) -> None:
    """The same while an instance gets the next minor version: a new instance for each run."""
    from harness.aws import Rds
    from harness.database import Database
    from harness.faults import wait_in_sync
    from harness.mysql import MysqlDatabase

    for root in args.roots:
        region.run("engine", "add", "--root", root)
    # After a start every node has told what it has.
    region.stop()
    region.start()
    rds = Rds(region)
    steps = [
        (version["EngineVersion"], target["EngineVersion"])
        for version in rds.api.describe_db_engine_versions(Engine=engine)["DBEngineVersions"]
        for target in version["ValidUpgradeTarget"]
        if not target["IsMajorVersionUpgrade"]
    ]
    if not steps:
        print(f"| {engine} | not measured: `--roots` has no second minor version | | | | | |")
        return
    older, newer = steps[0]

    def make() -> Any:
        if "bench" in rds.identifiers():
            rds.delete("bench")
        described = rds.create("bench", Engine=engine, EngineVersion=older, MultiAZ=True)
        wait_in_sync(region, "bench")
        return (Database if engine == "postgres" else MysqlDatabase)(region, described)

    def change(_: int) -> None:
        arn = rds.describe("bench")["DBInstanceArn"]
        rds.api.apply_pending_maintenance_action(
            ResourceIdentifier=arn, ApplyAction="db-upgrade", OptInType="immediate"
        )
        rds.wait("bench", lambda found: found["EngineVersion"] == newer, "it is patched")
        database = (Database if engine == "postgres" else MysqlDatabase)(region, rds.wait_settled("bench"))
        database.wait(f"select position('{newer}' in version()) > 0", True)
        wait_in_sync(region, "bench")

    under_load(make, engine, f"{older} to {newer}", args.runs, change)


def throughput(region: Any, _args: argparse.Namespace, engine: str) -> None:
    """sysbench in turns on an instance, on a stock pair, and on that pair with a replica that syncs before it answers."""
    from harness.aws import Rds
    from harness.faults import wait_in_sync
    from harness.mysql import MysqlDatabase
    from harness.stock import semi_synchronous_pair
    from mariadb import figures, sysbench

    instance = MysqlDatabase(region, Rds(region).create("bench", Engine=engine, MultiAZ=True, BackupRetentionPeriod=0))
    wait_in_sync(region, "bench")
    with semi_synchronous_pair(engine, instance.one("select @@innodb_buffer_pool_size")) as (primary, replica):
        for server in (instance, primary):
            sysbench(server.parameters, "prepare")

        def rate(server: Any, sync_every: int, test: str, clients: int) -> float:
            wait_for_rest()
            replica.ask(f"set global sync_relay_log = {sync_every}")
            return float(figures(sysbench(server.parameters, "run", clients, ROUND_S, test))[0])

        sides = ((instance, 10_000), (primary, 10_000), (primary, 1))
        for test, clients in itertools.product(("oltp_read_write", "oltp_write_only"), (1, 8, 32)):
            rounds = [[rate(*side, test, clients) for side in sides] for _ in range(ROUNDS)]
            ours, *pairs = map(statistics.median, zip(*rounds, strict=True))
            cells = " | ".join(f"{pair:.0f} | {ours / pair:.2f}" for pair in pairs)
            print(f"| {engine} | {test}, {clients} | {ours:.0f} | {cells} |", flush=True)


def wait_for_rest() -> None:
    """Until the processors are mostly idle: a standby that still applies one side's run would slow the other's."""
    from harness.poll import until

    def idle_s() -> float:
        return float(Path("/proc/uptime").read_text().split()[1])

    def rests() -> bool:
        before = idle_s()
        time.sleep(0.3)
        return idle_s() - before > 0.3 * ((os.cpu_count() or 1) - 0.3)

    until(rests, SETTLE_S, "the machine rests", pause=0)


def clusters(region: Any, args: argparse.Namespace, engine: str) -> None:
    """The same when a Multi-AZ DB cluster loses the zone of its writer, or the one that commits wait for."""
    from harness.aurora import Clusters, endpoint_of
    from harness.database import Database
    from harness.mysql import MysqlDatabase
    from harness.poll import until

    api = Clusters(region)
    api.ENGINE = engine
    api.create("bench", members=0, DBClusterInstanceClass="db.m5d.large", AllocatedStorage=100)
    found = api.wait("bench", lambda found: len(found["DBClusterMembers"]) == 3, "it has its members")
    kind = Database if engine == "postgres" else MysqlDatabase
    database = kind(region, {"DBInstanceIdentifier": "bench", "Endpoint": endpoint_of(found, False)})

    def lose(find: Callable[[], str]) -> Callable[[int], None]:
        def change(_: int) -> None:
            api.wait_running("bench")
            zone = api.zone(find())
            region.zone("kill", zone)
            in_sync = lambda: any(row["in_sync"] for row in region.status()["resources"])
            until(in_sync, SETTLE_S, "the cluster goes on with two zones")
            region.zone("start", zone)
            api.wait_running("bench")

        return change

    api.wait_running("bench")
    under_load(lambda: database, engine, "zone of the writer", args.runs, lose(lambda: api.writer("bench")))
    under_load(lambda: database, engine, "zone of a reader", args.runs, lose(lambda: api.readers("bench")[0]))


def under_load(database: Callable[[], Any], engine: str, what: str, runs: int, change: Callable[[int], None]) -> None:
    from harness.ledger import Ledger

    gaps, acknowledged, lost = [], 0, 0
    for number in range(runs):
        with Ledger(database()) as ledger:
            ledger.wait_for_more(100)
            began = time.monotonic()
            change(number)
            ledger.wait_for_more(100)
            verdict = ledger.finish()
        moments = [began, *sorted(moment for moment, _ in ledger.times if moment > began)]
        gaps.append(max(after - before for before, after in itertools.pairwise(moments)))
        acknowledged += verdict.acknowledged
        lost += len(verdict.lost)
    row(engine, what, gaps, acknowledged, lost)


if __name__ == "__main__":
    main()
