"""Which program a request gets when the hosts lack the version that it names, and what its owner is told."""

import re
from pathlib import Path

import pytest

from harness import host_upgrade, roots
from harness.aws import Rds, error_of
from harness.mysql import MysqlClusters, MysqlDatabase, OwnMysqlClusters

pytestmark = pytest.mark.rotates("adds engines to a region")

MYSQL_SAYS = "mysqld  Ver 8.0.33 for Linux on x86_64 (Source distribution)"


@pytest.fixture(scope="module")
def with_mysql(make_region):
    """A region with an old MySQL 8.0 that only says its version: the choice is made before a server starts."""
    region = make_region()
    programs = region.folder / "mysql"
    programs.mkdir()
    (programs / "mysqld").write_text(f"#!/bin/sh\necho '{MYSQL_SAYS}'\n")
    (programs / "mysqld").chmod(0o755)
    with region.config.open("a") as config:
        config.write(f'mysql_bin_dirs = ["{programs}"]\n')
    region.start()
    return Rds(region)


def test_a_newer_patch_level_of_mysql_gets_the_hosts_mysql_and_an_event(with_mysql):
    rds = with_mysql
    assert rds.ask_create("newer", Engine="mysql", EngineVersion="8.0.42", MultiAZ=True)["EngineVersion"] == "8.0.42"
    assert "MySQL 8.0.33 runs in place of 8.0.42" in rds.wait_event("newer", "MySQL")
    assert not [event for event in rds.events("newer") if "MariaDB" in event]
    rds.ask_delete("newer")


def test_an_event_says_that_mariadb_stands_in(region, rds):
    rds.ask_create("stand-in", Engine="mysql", EngineVersion="8.0.42")
    rds.ask_create("itself", Engine="mariadb")
    assert rds.wait_event("stand-in", "stands in for MySQL").startswith("MariaDB ")
    clusters = MysqlClusters(region)
    clusters.create("cluster", members=0)
    assert sum("stands in for MySQL" in event for event in clusters.events("cluster")) == 1
    rds.wait_available("itself")
    assert not [event for event in rds.events("itself") if "stands in" in event]


def test_a_postgresql_without_modules_is_not_the_default_and_says_what_it_lacks(make_region):
    region = make_region()
    program = max(Path("/usr/lib/postgresql").glob("*/bin/postgres"))
    programs = host_upgrade.beside(region.folder / "later", program, host_upgrade.POSTGRES_SAYS.format("99.1"))
    with region.config.open("a") as config:
        config.write(f'postgres_bin_dirs = ["{programs}"]\n')
    region.start()
    rds = Rds(region)
    (default,) = rds.api.describe_db_engine_versions(Engine="postgres", DefaultOnly=True)["DBEngineVersions"]
    assert rds.ask_create("plain")["EngineVersion"] == default["EngineVersion"] != "99.1"
    assert rds.ask_create("later", EngineVersion="99")["EngineVersion"] == "99.1"
    assert "event triggers" in rds.wait_event("later", "PostgreSQL 99.1 runs without Quorate's modules")


def test_iam_login_is_refused_for_a_mysql_that_cannot_load_the_plugin(with_mysql):
    """A request that names no version of that MySQL goes to MariaDB, which can."""
    asked = {"Engine": "mysql", "EnableIAMDatabaseAuthentication": True}
    code, _, message = error_of(with_mysql.ask_create, identifier="tokens", EngineVersion="8.0.33", **asked)
    assert code == "InvalidParameterCombination" and "MySQL 8.0.33 runs without AWSAuthenticationPlugin" in message
    with_mysql.ask_create("tokens", EngineVersion="8.0.42", **asked)
    with_mysql.wait_event("tokens", "stands in for MySQL")
    with_mysql.ask_delete("tokens")


def test_a_cluster_is_told_of_a_plugin_that_the_roots_c_library_cannot_load(make_region):
    """As if Quorate was built on a newer system than the image: here the plugin needs a glibc that nobody has."""
    region = make_region()
    program = bytearray(region.binary.read_bytes())
    for name in re.finditer(b"builtin_innobase_plugin\0", program):
        if (at := program.find(b"\0GLIBC_2.", name.end(), name.end() + 1000)) > 0:
            program[at + len(b"\0GLIBC_")] = ord("9")
    region.binary = region.folder / "quorate"
    region.binary.write_bytes(program)
    region.binary.chmod(0o755)
    region.start()
    clusters = OwnMysqlClusters(region)
    clusters.create("limited", members=0)
    (told,) = (event for event in clusters.events("limited") if "runs without" in event)
    assert "information_schema.replica_host_status" in told and "GLIBC_9." in told


def test_an_older_mysql_keeps_the_version_that_its_owner_was_told(make_region):
    """Terraform sends that version again."""
    region = make_region()
    roots.configure_mysql(region, "mysql-8.0")
    region.start()
    rds = Rds(region)
    older = MysqlDatabase(region, rds.create("older", Engine="mysql", EngineVersion="8.0.99"))
    runs = older.one("select version()")
    assert runs.startswith("8.0.") and f"MySQL {runs} runs in place of 8.0.99" in rds.wait_event("older", "MySQL")
    changed = rds.modify("older", EngineVersion="8.0.99", CopyTagsToSnapshot=True)
    assert changed["EngineVersion"] == "8.0.99" and changed["CopyTagsToSnapshot"]
