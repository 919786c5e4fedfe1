"""The measurements that only a cluster has."""

import shutil
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from harness import poll  # type: ignore[import-not-found]
from harness.region import CommandFailed  # type: ignore[import-not-found]

from . import meter
from .side import BACK_S, Side

NAME = "work"
READERS_MAX = 15
REPAIR_S = 3600
# A checkpoint, a move of the readers, and a round of coalescing.
SPACE_AFTER_S = 150


def parameter_group(clusters: Any, settings: list[str]) -> dict[str, str]:
    """The argument that gives a cluster these parameters."""
    if not settings:
        return {}
    group = {"DBClusterParameterGroupName": NAME}
    (version,) = clusters.api.describe_db_engine_versions(Engine=clusters.ENGINE, DefaultOnly=True)["DBEngineVersions"]
    family = version["DBParameterGroupFamily"]
    clusters.api.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=family, Description=NAME)
    for name, _, value in (setting.partition("=") for setting in settings):
        parameter = {"ParameterName": name, "ParameterValue": value, "ApplyMethod": "pending-reboot"}
        clusters.api.modify_db_cluster_parameter_group(**group, Parameters=[parameter])
    return group


@contextmanager
def watching_reader(side: Side, clusters: Any) -> Iterator[None]:
    """One session on the reader looks for a new row four times a second."""
    reader, done = clusters.database(NAME, reader=True), threading.Event()
    side.database.ask("create table if not exists marks (n bigint primary key)")
    reader.wait("select count(*) >= 0 from marks", True, BACK_S)

    def watch() -> str:
        lags, overlay_mb = [], 0.0
        with side.database.connect() as writes, reader.connect() as reads:
            while not done.wait(0.25):
                mark = time.monotonic_ns()
                writes.execute("insert into marks values (%s)", (mark,))
                committed = time.monotonic()
                try:
                    while not list(reads.execute("select 1 from marks where n = %s", (mark,))):
                        time.sleep(0.001 + (time.monotonic() - committed) / 10)
                except reader.ERRORS:
                    return "its session was cut"
                lags.append(1e3 * (time.monotonic() - committed))
                overlay_mb = max(overlay_mb, meter.overlays_mb(side.region.data))
        lags.sort()
        p50, p99 = (lags[len(lags) * percent // 100] for percent in (50, 99))
        return f"lag p50 {p50:.0f} ms, p99 {p99:.0f} ms; own pages {overlay_mb:.0f} MB at most"

    with ThreadPoolExecutor() as pool:
        watched = pool.submit(watch)
        try:
            yield
        finally:
            done.set()
        side.note("the reader meanwhile", watched.result())


def timed(side: Side, what: str, work: Callable[[], object]) -> None:
    began = time.monotonic()
    work()
    side.note(what, f"{time.monotonic() - began:.1f} s")


def size(side: Side, when: str = "") -> None:
    for folder in ("log", "page-files", "pages"):
        found = list(side.region.data.glob(f"regions/*/nodes/*/segments/{folder}"))
        side.note(f"segments/{folder} of a zone{when}", f"{meter.kept_mb(*found) / 3:.0f} MB")
    side.note("memory", f"mount {meter.largest_mb('volume-mount'):.0f} MB, node {meter.largest_mb('node'):.0f} MB")


def remove(clusters: Any, members: list[str]) -> None:
    for member in members:
        clusters.api.delete_db_instance(DBInstanceIdentifier=member, SkipFinalSnapshot=True)
    poll.until(lambda: not set(members) & set(clusters.readers(NAME)), BACK_S, "the readers are gone")


def new_reader(side: Side, clusters: Any) -> None:
    def add() -> None:
        clusters.add(NAME, "late")
        clusters.of_instance("late").serves(BACK_S)

    timed(side, "a new reader to its first answer", add)
    remove(clusters, ["late"])
    with ThreadPoolExecutor() as pool:
        running = pool.submit(side.load.run, side.seconds // 2)
        time.sleep(side.seconds / 3)
        timed(side, f"the same after {side.seconds / 3:.0f} s of load", add)
        running.result()
    remove(clusters, ["late"])


def copies(side: Side, clusters: Any) -> None:
    def clone() -> None:
        clusters.api.restore_db_cluster_to_point_in_time(
            DBClusterIdentifier="clone",
            SourceDBClusterIdentifier=NAME,
            RestoreType="copy-on-write",
            UseLatestRestorableTime=True,
        )
        clusters.wait("clone", lambda found: found["Status"] == "available", "available", BACK_S)

    def snapshot(name: str) -> None:
        clusters.api.create_db_cluster_snapshot(DBClusterIdentifier=NAME, DBClusterSnapshotIdentifier=name)
        waiter = clusters.api.get_waiter("db_cluster_snapshot_available")
        waiter.wait(DBClusterSnapshotIdentifier=name, WaiterConfig={"Delay": 0.2, "MaxAttempts": 18_000})

    timed(side, "a clone", clone)
    clusters.delete("clone")
    timed(side, "a snapshot", lambda: snapshot("first"))
    side.load.run(2)
    side.load.checkpoint()
    timed(side, "another one, after 2 s of load", lambda: snapshot("second"))


def many_readers(side: Side, clusters: Any) -> None:
    added = [f"reader-{number}" for number in range(len(clusters.readers(NAME)), READERS_MAX)]
    for name in added:
        clusters.add(NAME, name)
    side.steady(f"8 clients, {READERS_MAX} readers")
    remove(clusters, added)


def repair(side: Side, clusters: Any) -> None:
    """A node comes back without its segments."""
    region = side.region

    def segments() -> list[dict[str, Any]]:
        groups = region.json("volume", "show", NAME)["groups"]
        return [{**segment, "group": index} for index, group in enumerate(groups) for segment in group["segments"]]

    busy = {clusters.zone(member) for member in (clusters.writer(NAME), *clusters.readers(NAME))}
    node = next(segment["node"] for segment in segments() if segment["zone"] not in busy)
    lost = {(segment["group"], segment["copy"]) for segment in segments() if segment["node"] == node}
    region.kill_node(node)
    shutil.rmtree(region.node_folder(node) / "segments")

    def is_repaired() -> bool:
        return all(found["health"] == "sound" and (found["group"], found["copy"]) not in lost for found in segments())

    def come_back() -> None:
        region.start_node(node)
        poll.until(is_repaired, REPAIR_S, "the segments are replaced", pause=1, quiet=(CommandFailed,))

    timed(side, f"the repair of a node's {len(lost)} segments", come_back)


def drop(side: Side) -> None:
    side.load.drop()
    time.sleep(SPACE_AFTER_S)
    size(side, f", {SPACE_AFTER_S} s after DROP")


def lone_writer(side: Side, clusters: Any) -> None:
    remove(clusters, clusters.readers(NAME))
    side.failover("a lone writer's zone killed under load")
