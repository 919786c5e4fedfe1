"""Aurora's figures of docs/reference/benchmarks.md, beside a Multi-AZ instance. Needs pgbench or sysbench.

QUORATE_BIN=target/dist/quorate PYTHONPATH=tests:bench python -m at_work [--engine mariadb] [--mb 750] [--sync-us 500]
"""

import argparse
import signal
import sys
from contextlib import closing
from typing import Any

from slow_disk import slow_disk

from harness import aurora, aws, database, faults, mysql  # type: ignore[import-not-found]
from harness.region import OUTSIDE_TMP, Region  # type: ignore[import-not-found]

from . import cluster, meter, overlay
from .loads import Pgbench, Sysbench
from .side import BACK_S, Side

USUAL = ("pair", "steady", "bulk", "reader", "failover", "both", "lone")
FURTHER = ("single", "readers", "copies", "repair", "drop", "overlay")
CLUSTERS = {"postgres": aurora.Clusters, "mariadb": mysql.MysqlClusters, "mysql": mysql.OwnMysqlClusters}


def load_of(args: argparse.Namespace, target: Any) -> Pgbench | Sysbench:
    return Pgbench(target, args.mb, args.sparse) if args.engine == "postgres" else Sysbench(target, args.mb)


def measure_pair(args: argparse.Namespace, region: Any) -> None:
    rds = aws.Rds(region)
    settings = {"DBInstanceClass": aurora.CLASS, "AllocatedStorage": 100, "BackupRetentionPeriod": 1}
    made = rds.create("pair", Engine=args.engine, MultiAZ=True, **settings)
    faults.wait_in_sync(region, "pair")
    target = (database.Database if args.engine == "postgres" else mysql.MysqlDatabase)(region, made)
    side = Side(
        "pair", region, target, load_of(args, target), lambda: rds.describe("pair")["AvailabilityZone"], args.seconds
    )
    side.fill()
    if "steady" in args.parts:
        side.steady()
    if "single" in args.parts:
        side.single()
    if "failover" in args.parts:
        side.failover()
    rds.delete("pair")
    meter.settle(region.folder)


def measure_cluster(args: argparse.Namespace, region: Any, clusters: Any) -> None:
    name = cluster.NAME
    clusters.create(name, members=2, **cluster.parameter_group(clusters, args.set))
    target = clusters.database(name)
    side = Side(
        "Aurora", region, target, load_of(args, target), lambda: clusters.zone(clusters.writer(name)), args.seconds
    )
    with cluster.watching_reader(side, clusters):
        side.fill()
    carried = region.json("volume", "show", name)["log"]["payload_bytes"]
    side.note("one copy of its records", f"{carried / 1e6:.0f} MB")
    if "steady" in args.parts:
        with cluster.watching_reader(side, clusters):
            side.steady()
    cluster.size(side)
    if "overlay" in args.parts:
        overlay.measure(side, clusters)
    if "single" in args.parts:
        side.single()
    if "bulk" in args.parts:
        side.steady_after_bulk()
    if "reader" in args.parts:
        cluster.new_reader(side, clusters)
    if "failover" in args.parts:
        side.failover()
        clusters.wait_running(name, BACK_S)
    if "both" in args.parts:
        side.failover(
            "writer and reader killed under load", [clusters.zone(reader) for reader in clusters.readers(name)]
        )
        clusters.wait_running(name, BACK_S)
    if "readers" in args.parts:
        cluster.many_readers(side, clusters)
    if "repair" in args.parts:
        cluster.repair(side, clusters)
    if "lone" in args.parts:
        cluster.lone_writer(side, clusters)
    if "copies" in args.parts:
        cluster.copies(side, clusters)
    if "drop" in args.parts:
        cluster.drop(side)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--engine", choices=CLUSTERS, default="postgres")
    parser.add_argument("--mb", type=int, default=750, help="of data")
    parser.add_argument(
        "--seconds", type=int, default=280, help="of a steady load: with its checkpoint, a cycle of 5 minutes"
    )
    parser.add_argument("--sparse", action="store_true", help="fill pgbench's pages to a tenth, which loads sooner")
    parser.add_argument("--sync-us", type=int, default=0, help="the least that a durable write takes; as root")
    parser.add_argument(
        "--round-trip-us", type=int, default=0, help="between zones, over TLS; PostgreSQL only; as root"
    )
    parser.add_argument("--parts", nargs="*", choices=(*USUAL, *FURTHER), default=USUAL)
    parser.add_argument("--overlay-mib", type=int, default=4096, help="`aurora_overlay_bytes`")
    parser.add_argument("--set", nargs="*", default=[], metavar="NAME=VALUE", help="parameters of the cluster")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("told to end"))
    settings = {"standby_replace_after_ms": BACK_S * 1000, "aurora_overlay_bytes": args.overlay_mib << 20}
    with (
        slow_disk(args.sync_us, args.round_trip_us) as wrapper,
        closing(Region(wrapper=wrapper, below=OUTSIDE_TMP, **settings)) as region,
    ):
        region.start()
        clusters = CLUSTERS[args.engine](region)
        print(f"| {args.engine}, {args.mb} MB | case | result |\n| --- | --- | --- |")
        if "pair" in args.parts:
            measure_pair(args, region)
        measure_cluster(args, region, clusters)


main()
