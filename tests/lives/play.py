"""Plays one life in a region of its own, and shrinks a life that fails."""

import os
import traceback
from dataclasses import dataclass

from harness import roots
from harness.region import OUTSIDE_TMP, Region
from judge import engines
from judge.shrink import shrink

from .cache import CacheLife, ShardedCacheLife
from .cluster import ClusterLife
from .instance import InstanceLife
from .multi_az_cluster import MultiAzClusterLife
from .steps import draw_steps
from .table import TableLife

STEPS = 30
_SHOWN_LINES = 25


@dataclass(frozen=True)
class Kind:
    life: type
    # One of the judge's engines, or a cache's.
    engine: object = None
    # The judge's engine that brings the later major version.
    later: str | None = None


KINDS = {
    "postgres": Kind(InstanceLife, engines.ENGINES["postgres"], "postgres-17"),
    "mariadb": Kind(InstanceLife, engines.ENGINES["mariadb"], "mariadb-11"),
    "mysql": Kind(InstanceLife, engines.ENGINES["mysql-8.0"], "mysql-8.4"),
    "postgres-cluster": Kind(MultiAzClusterLife, engines.ENGINES["postgres"], "postgres-17"),
    "mysql-cluster": Kind(MultiAzClusterLife, engines.ENGINES["mysql-8.0"], "mysql-8.4"),
    "aurora-postgres": Kind(ClusterLife, engines.ENGINES["aurora-postgres"], "postgres-17"),
    "aurora-mariadb": Kind(ClusterLife, engines.ENGINES["aurora-mariadb"], "mariadb-11"),
    "aurora-mysql": Kind(ClusterLife, engines.ENGINES["aurora-mysql"], "mysql"),
    # That Debian also has Valkey and a later Redis.
    "redis": Kind(CacheLife, "redis", "postgres-17"),
    "valkey": Kind(CacheLife, "valkey", "postgres-17"),
    "redis-sharded": Kind(ShardedCacheLife, "redis", "postgres-17"),
    "valkey-sharded": Kind(ShardedCacheLife, "valkey", "postgres-17"),
    "table": Kind(TableLife),
}


@dataclass(frozen=True)
class Outcome:
    # The steps up to the one that has failed.
    played: list
    accepted: int
    story: list
    finding: str | None


def _open_region(region, kind):
    for engine in (kind.engine, engines.ENGINES.get(kind.later)):
        if getattr(engine, "prefix", None):
            roots.configure_mysql(region, engine.prefix)
    if root := kind.later and engines.ENGINES[kind.later].root:
        region.run("engine", "add", "--no-trial", "--root", roots.made(root), within=600)
    engines.start(region)


def play(name, seed, steps):
    kind, played, finding = KINDS[name], [], None
    region = Region(below=OUTSIDE_TMP, **engines.SETTINGS)
    try:
        _open_region(region, kind)
        life = kind.life(region, kind.engine, seed)
        try:
            life.start()
            for step in steps:
                played.append(step)
                life.play(step)
            life.check_restores()
        except Exception as error:  # Whatever ends a life is a finding, and the other lives go on.
            place = [frame for frame in traceback.extract_tb(error.__traceback__) if "/lives/" in frame.filename][-1]
            finding = f"{type(error).__name__} in {place.name}: {error}"
            life.story += [f"  event: {event}" for event in life.last_events()]
        finally:
            life.stop()
        return Outcome(played, life.accepted, life.story, finding)
    finally:
        region.close(keep=bool(os.environ.get("QUORATE_KEEP")))


def play_seed(name, seed, count=STEPS):
    return play(name, seed, draw_steps(KINDS[name].life, f"{name} {seed}", count))


def explain(name, seed, outcome, shrink_s):
    """The finding, the last calls, and the command that plays the shortest failing life."""

    def still_fails(steps):
        return play(name, seed, steps).finding is not None

    steps = outcome.played
    if shrink_s and len(steps) > 1:
        steps = steps[-1:] if still_fails(steps[-1:]) else shrink(steps, "", still_fails, shrink_s)[0]
    again = f'make lives KINDS={name} FROM={seed} SEEDS=1 STEPS="{" ".join(map(str, steps))}"'
    return "\n".join([outcome.finding, *outcome.story[-_SHOWN_LINES:], f"To play it again: {again}"])
