"""The applications in `examples/` keep their invariants through the death of a zone, and leave nothing behind."""

import os
import subprocess
import sys

import psycopg
import pytest

from harness.aws import PASSWORD, client
from harness.poll import until
from harness.ports import free_port
from harness.region import ROOT

pytestmark = pytest.mark.rotates("follows whole guides")

EXAMPLES = ROOT / "examples"
RUN_S = 200
NEEDS_FUSE = pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse")


def python(region, *words):
    """Runs Python as the README says: with what `quorate env` exports, and `quorate` on the path."""
    programs = region.folder / "bin"
    if not programs.exists():
        programs.mkdir()
        (programs / "quorate").symlink_to(region.binary)
    env = {**region.env(), "PATH": str(programs), "HOME": str(region.folder), "QUORATE_DATA": str(region.data)}
    env["PGPASSWORD"] = PASSWORD
    command = [sys.executable, "-B", *words]
    return subprocess.run(command, cwd=EXAMPLES, env=env, capture_output=True, text=True, timeout=RUN_S, check=False)


def resources(region):
    rds = client(region)
    return [
        *rds.describe_db_instances()["DBInstances"],
        *rds.describe_db_clusters()["DBClusters"],
        *client(region, "dynamodb").list_tables()["TableNames"],
        *client(region, "elasticache").describe_replication_groups()["ReplicationGroups"],
    ]


def pids(region):
    return {row["zone"]: row["pid"] for row in region.zones()}


@pytest.mark.parametrize("name", ["bank", pytest.param("reports", marks=NEEDS_FUSE), "leaderboard", "sessions"])
def test_an_example_keeps_its_invariants_when_a_zone_dies(region, whole, name):
    before = pids(region)
    ran = python(region, f"{name}.py")
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert ran.stdout.count("held: ") == 2, ran.stdout
    after = pids(region)
    (restarted,) = (zone for zone in before if after[zone] != before[zone])
    assert f"killed {restarted}" in ran.stdout and all(after.values())
    until(lambda: not resources(region), 60, "the example's resources are gone")


def test_each_order_invokes_the_function_when_a_zone_dies(make_region):
    port = free_port()
    own = make_region(**{"forward.lambda.url": f"http://127.0.0.1:{port}"})
    own.start()
    ran = python(own, "triggers.py", str(port))
    assert (ran.returncode, ran.stdout.count("held: ")) == (0, 2), ran.stdout + ran.stderr


def test_a_broken_invariant_ends_an_example_with_status_1(region):
    ran = python(region, "-c", "import outage; outage.check(False, 'sums agree')")
    assert (ran.returncode, ran.stderr) == (1, "BROKEN: sums agree\n")


@NEEDS_FUSE
def test_each_branch_starts_as_main_and_goes_its_own_way(region):
    def ask(branch, sql):
        ran = python(region, "branches.py", branch)
        assert ran.returncode == 0, ran.stderr
        with psycopg.connect(ran.stdout, password=PASSWORD) as session:
            session.execute(sql)
            return session.execute("select sum(n) from t").fetchone()[0]

    assert ask("main", "create table t as select 1 as n") == 1
    assert [ask("next", "insert into t values (10)"), ask("main", "insert into t values (2)")] == [11, 3]
    for branch in ("next", "main"):
        assert python(region, "branches.py", branch, "--delete").returncode == 0
    until(lambda: not resources(region), 60, "the branches are gone")
