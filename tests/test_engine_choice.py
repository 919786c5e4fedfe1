"""Which program a request gets when the hosts lack the version that it names, and what its owner is told."""

from pathlib import Path

import pytest
from harness import host_upgrade
from harness.aws import Rds
from harness.mysql import MysqlClusters
from harness.poll import until

MYSQL_SAYS = "mysqld  Ver 8.0.33 for Linux on x86_64 (Source distribution)"


def events_of_cluster(rds, name):
    told = rds.api.describe_events(SourceType="db-cluster", SourceIdentifier=name)["Events"]
    return [event["Message"] for event in told]


@pytest.fixture(scope="module")
def with_mysql(make_region):
    """A region that offers an old MySQL 8.0. The choice is made before a server starts, so the program only says its version."""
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
    MysqlClusters(region).create("cluster", members=0)
    told = lambda: [event for event in events_of_cluster(rds, "cluster") if "stands in for MySQL" in event]
    assert len(until(told, 30, "the cluster's event")) == 1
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
