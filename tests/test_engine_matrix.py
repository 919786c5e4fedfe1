"""The main paths on every engine version that can be had. docs/reference/engine-versions.md shows the result."""

import datetime

import pytest

from harness import faults
from harness.aurora import Clusters
from harness.faults import wait_in_sync, wait_primary
from harness.ledger import Ledger
from harness.matrix import ENGINES, WITHIN_S, open_site
from harness.mysql import MysqlClusters, MysqlDatabase
from harness.poll import until

pytestmark = [
    pytest.mark.rotates("repeats its cases on each engine"),
    pytest.mark.takes_turns("site"),
]

# As access managers such as Teleport do it, with roles that somebody else has created.
ROLE_WORK = [
    "create role team",
    "create user alice bypassrls in role rds_iam, team",
    "grant rds_superuser, reader, pg_read_all_stats to alice",
    "revoke rds_superuser, pg_read_all_stats from alice",
    "grant reader to current_user",
    "alter role reader nosuperuser nologin password 'reader-secret'",
    "alter role alice connection limit 3",
    "alter role reader set work_mem = 999; alter role reader reset all",
    "alter role current_user set role = reader; alter role current_user reset role",
    "comment on role reader is 'reads'",
    "alter role reader rename to viewer; alter role viewer rename to reader",
    "create publication feed; alter publication feed add tables in schema public; drop publication feed",
    "create role gone; drop role gone",
    "select count(*) from pg_authid",
]
NO_ROLE_WORK = [
    "grant rdsadmin to alice",
    "grant rdsrepladmin to alice",
    "grant reader, pg_execute_server_program to alice",
    "create role spy in role pg_read_server_files",
    "create role spy superuser",
    "alter role current_user superuser",
    "alter role rdsadmin password 'known'",
    "alter role rdsrepladmin nologin",
    "alter group pg_write_server_files add user alice",
    "alter role alice set session_preload_libraries = 'x'",
    "alter role reader set session_preload_libraries = 'x'",
    "alter role rdsadmin set work_mem = 999",
    "alter role rdsrepladmin reset all",
    "alter role all set work_mem = 999",
    "alter role rdsrepladmin rename to other",
    "alter publication others add tables in schema public",
    "drop role rdsrepladmin",
    "select rolpassword from pg_authid",
]


@pytest.fixture(scope="module", params=ENGINES, ids=str)
def site(request, make_region):
    site = open_site(make_region, request.param)
    site.create()
    yield site
    site.region.close()


def test_clients_verify_the_server_and_log_in_with_a_token(site):
    shop = site.shop
    if site.is_postgres:
        assert shop.one("select ssl from pg_stat_ssl where pid = pg_backend_pid()") is True
        shop.ask("create role jane login")
        shop.ask("grant rds_iam to jane")
    else:
        assert shop.ask("show status like 'Ssl_version'")[0][1].startswith("TLS")
        shop.ask("create user jane identified with AWSAuthenticationPlugin as 'RDS'")
        shop.ask("grant select on shop.* to jane")
    token = site.rds.api.generate_db_auth_token(shop.host, shop.port, "jane")
    assert shop.one("select current_user", user="jane", password=token).startswith("jane")
    without_tls = {"sslmode": "disable"} if site.is_postgres else {"ssl_disabled": True}
    for refused in ({"password": "no-token"}, {"password": token, **without_tls}):
        with pytest.raises(shop.ERRORS):
            shop.ask("select 1", user="jane", **refused)


def test_the_master_user_makes_another_administrator(site):
    shop, second = site.shop, {"user": "second", "password": "second-secret"}
    if not site.is_postgres:
        shop.ask("create user second identified by 'second-secret'")
        shop.ask("grant all on shop.* to second")
        if site.engine.name == "mysql":
            shop.ask("grant rds_superuser_role to second")
            shop.ask("set default role all to second")
            shop.ask("create user third", **second)
        else:
            with pytest.raises(shop.ERRORS, match="Unknown query id"):
                shop.ask("call mysql.rds_kill_query_id(999999999)")
        return
    shop.ask("create role second login createrole password 'second-secret' in role rds_superuser")
    shop.ask("create role reader; create publication others; grant create on database shop to second")
    # One session, as its logins may be refused for a moment once a user of its own has rds_iam.
    with shop.connect(**second) as session:
        for statement in ROLE_WORK:
            session.execute(statement)
        for statement in NO_ROLE_WORK:
            with pytest.raises(shop.ERRORS, match=r"permission denied|must (be|have)|reserved"):
                session.execute(statement)
    shop.ask("grant team to reader; alter role current_user with login connection limit -1 valid until 'infinity'")
    held = "select rolname from pg_roles where pg_has_role('alice', oid, 'usage') and rolname = any(%s) order by 1"
    asked = ["pg_read_all_stats", "rds_iam", "rds_superuser", "reader"]
    assert shop.ask(held, asked) == [("rds_iam",), ("reader",)]
    assert shop.one("select rolbypassrls and rolconnlimit = 3 from pg_roles where rolname = 'alice'")
    assert shop.one("select pg_has_role('second', 'reader', 'usage') and to_regrole('gone') is null")
    signals = "select bool_and(pg_has_role(oid, 'usage')) from pg_roles where rolname ~ '^pg_signal_'"
    assert shop.one(signals), "sessions, and from version 18 on autovacuum"
    shop.ask("drop role alice; drop publication others")


def test_a_replica_follows(site):
    site.shop.ask("create table followed (n int primary key)")
    site.rds.ask_replica("replica", "shop")
    replica = site.database("replica")
    site.shop.ask("insert into followed values (1)")
    replica.wait("select count(*) from followed", 1)
    site.rds.delete("replica")


def test_a_snapshot_is_restored(site):
    api = site.rds.api
    site.shop.ask("create table kept (n int primary key)")
    site.shop.ask("insert into kept values (1)")
    site.rds.wait_available("shop")
    api.create_db_snapshot(DBInstanceIdentifier="shop", DBSnapshotIdentifier="kept")
    patience = {"Delay": 1, "MaxAttempts": WITHIN_S}
    api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="kept", WaiterConfig=patience)
    site.shop.ask("insert into kept values (2)")
    api.restore_db_instance_from_db_snapshot(DBInstanceIdentifier="restored", DBSnapshotIdentifier="kept")
    assert site.database("restored").ask("select n from kept") == [(1,)]
    site.rds.delete("restored")


def test_a_moment_is_restored(site):
    def now():
        return datetime.datetime.now(datetime.UTC)

    rds = site.rds
    rds.wait("shop", lambda found: found.get("LatestRestorableTime"), "there is a base")
    site.shop.ask("create table moments (n int primary key)")
    if isinstance(site.shop, MysqlDatabase):
        # The replay then has to go from one file to the next, which begins with a change outside InnoDB.
        site.shop.ask("create table plain (n int) engine = MyISAM")
        site.shop.ask("flush binary logs")
        site.shop.ask("insert into plain values (1)")
    site.shop.ask("insert into moments values (1)")
    # Binary logs have whole seconds: the moment has one to itself.
    second = datetime.timedelta(seconds=1)
    moment = now().replace(microsecond=0) + second
    until(lambda: now() >= moment + second, 5, "the moment has passed")
    site.shop.ask("insert into moments values (2)")
    written = now()
    rds.wait("shop", lambda found: found["LatestRestorableTime"] > written, "it is archived")
    rds.api.restore_db_instance_to_point_in_time(
        SourceDBInstanceIdentifier="shop", TargetDBInstanceIdentifier="earlier", RestoreTime=moment
    )
    assert site.database("earlier").ask("select n from moments") == [(1,)]
    rds.delete("earlier")


def test_the_standby_takes_over_with_every_commit(site):
    primary, standby = wait_in_sync(site.region, "shop")
    with Ledger(site.shop) as ledger:
        ledger.wait_for_more(20)
        faults.kill_zone(site.region, primary)
        wait_primary(site.region, "shop", standby)
        ledger.wait_for_more(20)
        ledger.check()
    site.region.zone("start", primary)
    wait_in_sync(site.region, "shop")


def test_a_reader_of_a_cluster_takes_over_with_every_commit(site):
    site.rds.delete("shop")
    clusters = (Clusters if site.is_postgres else MysqlClusters)(site.region)
    version = site.version if site.is_postgres else f"8.0.mysql_aurora.3.{site.engine.name}.{site.version}"
    clusters.create("cluster", members=2, EngineVersion=version)
    database = site.checked(clusters.database("cluster"))
    if not site.is_postgres:
        database.wait("select count(*) from information_schema.replica_host_status", 2)
    clusters.wait_running("cluster")
    with Ledger(database) as ledger:
        ledger.wait_for_more(20)
        first = clusters.writer("cluster")
        faults.kill_zone(site.region, clusters.zone(first))
        clusters.wait("cluster", lambda _: clusters.writer("cluster") != first, "another writer")
        ledger.wait_for_more(20)
        ledger.check()
