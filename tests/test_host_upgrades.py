"""Upgrades of the host's engines, as `apt upgrade` brings them: databases go on, or say what they need."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from harness.aws import Rds
from harness.database import Database
from harness.host_upgrade import MARIADB_SAYS, POSTGRES_SAYS, playing
from harness.mysql import MysqlClusters
from harness.poll import until

pytestmark = pytest.mark.rotates("upgrades running engines")

MARIADB = shutil.which("mariadbd", path="/usr/sbin")


def version_of(program):
    said = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    return re.search(r"\d+\.\d+(\.\d+)?", said).group()


@pytest.fixture(scope="module")
def upgraded(make_region):
    """A region with an instance, and a cluster of MariaDB where volumes can be mounted; and PostgreSQL's program."""
    region = make_region()
    region.start()
    rds = Rds(region)
    rds.ask_create("kept")
    clusters = MysqlClusters(region) if MARIADB and os.access("/dev/fuse", os.R_OK | os.W_OK) else None
    if clusters:
        clusters.create("pages")
        clusters.database("pages").ask("create table noted (n int primary key)")
    kept = Database(region, rds.wait_available("kept"))
    kept.ask("create table noted (n int)")
    major = rds.describe("kept")["EngineVersion"].split(".")[0]
    return region, rds, kept, clusters, f"/usr/lib/postgresql/{major}/bin/postgres"


def restart(region, *wrapper):
    region.stop()
    region.wrapper = list(wrapper)
    region.start()


def test_a_host_needs_no_compiler_to_guard_commits(upgraded):
    """The program carries the module that keeps cancels from ending a commit's wait for the standby."""
    region, _, kept, _, _ = upgraded
    region.stop()
    nodes = region.data / "regions/us-east-1/nodes"
    for folder in nodes.glob("*/modules"):
        shutil.rmtree(folder)
    region.wrapper = ["env", "CC=no-compiler-here"]
    region.start()
    kept.wait("select count(*) from noted", 0, within=90)
    assert list(nodes.glob("*/modules/commit_guard-*.so"))


def test_a_newer_minor_version_is_taken_up_recorded_and_told(upgraded):
    region, rds, kept, clusters, program = upgraded
    before = rds.describe("kept")["EngineVersion"]
    after = f"{before.split('.')[0]}.99"
    says = {program: POSTGRES_SAYS.format(after)}
    if clusters:
        maria = ".".join([*version_of(MARIADB).split(".")[:2], "99"])
        says[MARIADB] = MARIADB_SAYS.format(maria)
    restart(region, *playing(region.folder / "minor", says))
    kept.wait("select count(*) from noted", 0, within=90)
    rds.wait("kept", lambda found: found["EngineVersion"] == after, "the version that runs")
    assert f"{before} => {after}" in rds.wait_event("kept", "Database instance has been patched")
    if clusters:
        clusters.wait("pages", lambda found: found["EngineVersion"].endswith(maria), "the version that runs")
        clusters.database("pages").wait("select count(*) from noted", 0)
    # A host that has an older one again, as another host of the region may.
    restart(region)
    rds.wait("kept", lambda found: found["EngineVersion"] == before, "the version that runs")
    kept.wait("select count(*) from noted", 0, within=90)
    kept.ask("insert into noted values (1)")


def unpacked_mariadb(folder):
    """This host's MariaDB in a folder of its own, as one gets it by unpacking its packages."""
    for program in (MARIADB, "/usr/bin/mariadb-install-db", "/usr/bin/my_print_defaults"):
        place = folder / Path(program).parent.name
        place.mkdir(parents=True, exist_ok=True)
        shutil.copy(program, place)
    (folder / "share").mkdir()
    (folder / "share/mysql").symlink_to("/usr/share/mysql")
    return folder / "sbin"


def test_another_major_version_is_refused_with_what_helps(upgraded):
    """A host that was upgraded to the next release of its system has the next major versions alone."""
    region, rds, kept, clusters, program = upgraded
    major = int(rds.describe("kept")["EngineVersion"].split(".")[0])
    says = {program: POSTGRES_SAYS.format(f"{major + 2}.1")}
    if clusters:
        says[MARIADB] = MARIADB_SAYS.format("99.8.3")
    upgrade = playing(region.folder / "major", says)
    restart(region, *upgrade)
    remedy = f"install the package `postgresql-{major}`"
    assert remedy in rds.wait_event("kept", "does not start")
    rds.wait("kept", lambda found: found["DBInstanceStatus"] == "failed", "failed")
    until(lambda: remedy in region.run("status").stdout, 10, "the status says what helps")
    if clusters:
        until(lambda: "`mariadb_bin_dirs`" in region.run("status").stdout, 60, "the status says what helps")
        folder = unpacked_mariadb(region.folder / "mariadb")
        region.config.write_text(region.config.read_text() + f'mariadb_bin_dirs = ["{folder}"]\n')
        restart(region, *upgrade)
        clusters.database("pages").wait("select count(*) from noted", 0, within=90)
    restart(region)
    # Until its engine runs it has failed, which ends the SDK's waiter.
    rds.wait("kept", lambda found: found["DBInstanceStatus"] == "available", "back")
    kept.wait("select count(*) from noted", 1)
