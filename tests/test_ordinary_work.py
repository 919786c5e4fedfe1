"""What people do with AWS's databases on their first day: one instance and one cluster of each engine."""

import json
import os
import subprocess

import psycopg
import pytest
from harness.aurora import Clusters, programs
from harness.aws import Rds, client
from harness.database import Database
from harness.mysql import MysqlClusters
from harness.poll import until

pytestmark = pytest.mark.rotates("details of instances, beyond the main path")

needs_volumes = pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse")


def master(region, arn):
    """User and password as an application reads them."""
    value = client(region, "secretsmanager").get_secret_value(SecretId=arn)
    return json.loads(value["SecretString"])


@pytest.fixture(scope="module")
def managed(region):
    """An instance as Terraform's modules make it: RDS keeps the password, and options are set that do nothing here."""
    rds = Rds(region)
    rds.api.create_db_instance(
        DBInstanceIdentifier="shop",
        Engine="postgres",
        DBInstanceClass="db.t3.micro",
        AllocatedStorage=20,
        DBName="shop",
        MasterUsername="app",
        ManageMasterUserPassword=True,
        EnablePerformanceInsights=True,
        MonitoringInterval=60,
        MonitoringRoleArn="arn:aws:iam::123456789012:role/monitoring",
        EnableCloudwatchLogsExports=["postgresql"],
        CACertificateIdentifier="rds-ca-rsa2048-g1",
    )
    rds.wait_available("shop")
    return rds


def database(region, managed):
    described = managed.describe("shop")
    password = master(region, described["MasterUserSecret"]["SecretArn"])["password"]
    return Database(region, described, password)


def test_an_application_reads_its_password_and_goes_on_after_a_rotation(region, managed):
    before = database(region, managed)
    assert before.one("select 1") == 1
    arn = managed.describe("shop")["MasterUserSecret"]["SecretArn"]
    client(region, "secretsmanager").rotate_secret(SecretId=arn)

    def rotated():
        now = database(region, managed)
        return now if now.parameters["password"] != before.parameters["password"] else None

    after = until(rotated, 30, "another password is current")
    assert after.one("select 1") == 1
    with pytest.raises(psycopg.OperationalError):
        before.one("select 1")


def test_the_master_user_does_what_rds_lets_it_do(region, managed):
    shop = database(region, managed)
    shop.ask("create extension pg_stat_statements")
    shop.ask("create function seen() returns event_trigger language plpgsql as 'begin end'")
    shop.ask("create event trigger seen on ddl_command_end execute function seen()")
    shop.ask("create publication everything for all tables")
    assert shop.one("select string_agg(x, '' order by x) from (values ('b'), ('B'), ('a'), ('C')) t(x)") == "abBC"
    assert "postgres_fdw" in shop.one("show rds.extensions")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        shop.ask("copy (select 1) to program 'true'")


def test_new_connections_wait_for_an_engine_that_recovers(region, managed):
    shop = database(region, managed)
    shop.ask("create table filled as select n, md5(n::text) from generate_series(1, 200000) n")
    zone = managed.describe("shop")["AvailabilityZone"]
    region.zone("kill", zone)
    region.zone("start", zone)
    # The first one that comes gets in.
    assert shop.one("select count(*) from filled", connect_timeout=30) == 200_000

    def told():
        events = managed.api.describe_events(SourceIdentifier="shop", SourceType="db-instance")["Events"]
        return any(event["Message"].startswith("DB instance restarted: ") for event in events)

    until(told, 10, "an event says that the instance was restarted")


@needs_volumes
def test_drivers_learn_who_writes(region):
    clusters = Clusters(region)
    clusters.create("pages", members=2)
    status = "select server_id, session_id = 'MASTER_SESSION_ID' from aurora_replica_status()"
    for member, writes in (("pages-1", True), ("pages-2", False)):
        instance = clusters.of_instance(member)
        assert instance.one("select aurora_db_instance_identifier()") == member
        expected = {("pages-1", True), ("pages-2", False)}
        until(lambda at=instance: {tuple(row) for row in at.ask(status)} == expected, 30, f"{member} knows both members")
        assert instance.one("select pg_is_in_recovery()") is not writes
    assert "aurora_stat_utils" in clusters.database("pages").one("show rds.extensions")

    clusters.wait_running("pages")
    reader = clusters.of_instance("pages-1")
    clusters.api.failover_db_cluster(DBClusterIdentifier="pages", TargetDBInstanceIdentifier="pages-2")
    clusters.wait_writer("pages", "pages-2")
    expected = {("pages-1", False), ("pages-2", True)}
    until(lambda: {tuple(row) for row in reader.ask(status)} == expected, 60, "the roles are told", quiet=reader.ERRORS)


@needs_volumes
def test_triggers_and_time_zones_of_mysql(region):
    clusters = MysqlClusters(region)
    clusters.create("stock")
    stock = clusters.database("stock")
    stock.ask("create table items (id int primary key, changed datetime)")
    stock.ask("create trigger touch before insert on items for each row set new.changed = now()")
    stock.ask("insert into items (id) values (1)")
    assert stock.one("select changed is not null from items") == 1
    assert str(stock.one("select convert_tz('2026-07-01 12:00:00', 'UTC', 'Europe/Berlin')")) == "2026-07-01 14:00:00"

    # As in a dump of another server, whose users come later.
    stock.ask("create definer=`shop`@`%` view changes as select changed from items")
    stock.ask("create definer=`shop`@`%` procedure clear_items() sql security definer delete from items")
    with pytest.raises(stock.ERRORS, match="shop"):
        stock.ask("call clear_items()")
    stock.ask("grant select, delete, execute on shop.* to `shop`@`%` identified by 'shop-secret'")
    stock.ask("call clear_items()")
    assert stock.ask("select * from changes") == []


def test_a_dump_has_nothing_of_quorate_in_it(region, managed):
    shop = database(region, managed)
    given = {"PGPASSWORD": shop.parameters["password"], "PGSSLMODE": "require"}
    place = ["--host", shop.host, "--port", str(shop.port), "--username", "app", "--dbname", "shop"]
    command = [programs() / "pg_dump", "--schema-only", *place]
    text = subprocess.run(command, env={**os.environ, **given}, capture_output=True, text=True, check=True).stdout
    assert "CREATE PUBLICATION everything" in text
    assert not [word for word in ("rdsadmin", "rds_", "quorate", "GRANT") if word in text]
