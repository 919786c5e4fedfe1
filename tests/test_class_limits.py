"""A class limits CPU and memory where Quorate has a control group of its own. Elsewhere users are told."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.aws import Rds
from harness.poll import until

pytestmark = pytest.mark.rotates("starts regions with settings of their own")


@pytest.fixture
def group():
    """An empty control group below the tests' own, as a service manager would delegate it."""
    mounts = [line.split() for line in Path("/proc/self/mounts").read_text().splitlines()]
    own = Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
    parents = [Path(mount[1], own) for mount in mounts if mount[2] == "cgroup2"]
    if not parents or not os.access(parents[0], os.W_OK):
        pytest.skip("needs a writable cgroup v2")
    group = parents[0] / f"test-limits-{os.getpid()}"
    group.mkdir()
    yield group
    (group / "cgroup.kill").write_text("1")
    until(lambda: "populated 0" in (group / "cgroup.events").read_text(), 30, "the group is empty")
    for folder, _, _ in os.walk(group, topdown=False):
        os.rmdir(folder)


def inside(group):
    return ["sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', str(group)]


def words(file):
    return file.read_text().split()


def finding(region):
    findings = json.loads(region.run("doctor", "--json", "--config", region.config).stdout)
    return next(finding for finding in findings if finding["check"] == "class limits")


def test_engines_get_groups_whose_parent_holds_no_process(make_region, group):
    init = ["tini", "-s", "--"] if shutil.which("tini") else []
    region = make_region(wrapper=inside(group) + init)
    region.start()
    rds = Rds(region)
    rds.create("small", DBInstanceClass="db.t3.micro", BackupRetentionPeriod=0)
    assert words(group / "cgroup.procs") == []
    assert str(region.process.pid) in words(group / "quorate.supervisors/cgroup.procs")
    # Trials of the engines have groups too, for a moment.
    (engine,) = until(lambda: len(found := list(group.glob("quorate-*"))) == 1 and found, 30, "one engine runs")
    assert words(engine / "cgroup.procs")
    if {"cpu", "memory"} <= set(words(group / "cgroup.controllers")):
        assert words(engine / "memory.max") == [str(1 << 30)]
        assert words(engine / "cpu.max") == ["200000", "100000"]
        assert finding(region)["level"] == "ok"
    else:
        assert "lacks the" in rds.wait_event("small", "limits of the instance class do not apply")
        assert finding(region)["level"] == "warning"


def test_nothing_moves_in_a_group_that_another_program_shares(make_region, group):
    with subprocess.Popen([*inside(group), "cat"], stdin=subprocess.PIPE) as stranger:
        until(lambda: words(group / "cgroup.procs"), 10, "the other program is in the group")
        region = make_region(wrapper=inside(group))
        region.start()
        assert "shares its control group" in finding(region)["found"]
        assert {str(stranger.pid), str(region.process.pid)} <= set(words(group / "cgroup.procs"))
        assert words(group / "cgroup.subtree_control") == []
