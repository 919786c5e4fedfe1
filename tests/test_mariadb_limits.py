"""MariaDB's master user may change the grant tables and name any definer. Neither gives it SUPER or FILE."""

import re

import pymysql
import pytest

from harness import roots
from harness.aws import MASTER, PASSWORD
from harness.mysql import MysqlDatabase, check_pause
from harness.poll import until

pytestmark = pytest.mark.rotates("repeats its cases on each engine")

DENIED = {1045, 1227}
ADMIN = "definer = rdsadmin@localhost"
SET_GLOBAL = "set global general_log = 0"


@pytest.fixture(scope="module", params=["host", "newest"])
def database(request, region, rds):
    asked = {"Engine": "mariadb"}
    if request.param == "newest":
        region.run("engine", "add", "--no-trial", "--root", roots.trixie())
        asked["EngineVersion"] = re.search(
            r"\d+\.\d+\.\d+", roots.version("/usr/sbin/mariadbd", roots.trixie())
        ).group()
        until(lambda: rds.api.describe_db_engine_versions(**asked)["DBEngineVersions"], 20, "the version is offered")
    return MysqlDatabase(region, rds.create(request.param, **asked))


@pytest.fixture(scope="module")
def file(database):
    """A file that FILE would open."""
    path = database.one("select @@secure_file_priv") + "note"
    with open(path, "w") as note:
        note.write("1")
    return path


def reserved(file):
    return [SET_GLOBAL, "set session sql_log_bin = 0", "stop slave", f"select 1 into outfile '{file}.new'", "shutdown"]


def assert_denied(connection, statement):
    with pytest.raises(pymysql.Error) as refusal:
        connection.execute(statement)
        connection.execute("do 'the results of later statements are read first'")
    assert refusal.value.args[0] in DENIED, statement


def write_all_privileges(database, name):
    access = database.one("select json_value(Priv, '$.access') from mysql.global_priv where User = 'rdsadmin'")
    database.ask(f"update mysql.global_priv set Priv = json_set(Priv, '$.access', {access}) where User = '{name}'")
    database.ask("flush privileges")


@pytest.mark.always("docs/design/security.md names it", only="newest")
def test_privileges_written_to_the_grant_tables_have_no_effect(database, file):
    database.ask(f"create user written identified by '{PASSWORD}'")
    write_all_privileges(database, "written")
    with database.connect(user="written") as connection:
        assert "ALL PRIVILEGES" in connection.execute("show grants")[0][0]
        for statement in reserved(file):
            assert_denied(connection, statement)
        assert connection.execute(f"select load_file('{file}')") == ((None,),)


def test_a_role_brings_none_of_them(database):
    database.ask(f"create role mighty with admin {MASTER}")
    write_all_privileges(database, "mighty")
    with database.connect(client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS) as connection:
        assert_denied(connection, f"set role mighty; {SET_GLOBAL}")
        assert_denied(connection, f"begin not atomic set role mighty; {SET_GLOBAL}; end")


def test_the_administrator_as_definer_lends_none_of_them(database, file):
    with database.connect() as connection:
        for statement in [*reserved(file), f"execute immediate '{SET_GLOBAL}'"]:
            connection.execute(f"create or replace {ADMIN} procedure lent() {statement}")
            assert_denied(connection, "call lent()")
        connection.execute("create table fired (n int)")
        connection.execute(f"create {ADMIN} trigger lent before insert on fired for each row {SET_GLOBAL}")
        assert_denied(connection, "insert into fired values (1)")
        connection.execute(f"create {ADMIN} function loaded() returns blob return load_file('{file}')")
        assert connection.execute("select loaded()") == ((None,),)


def test_the_plugin_stays(database):
    with pytest.raises(pymysql.Error, match="force_plus_permanent"):
        database.ask("uninstall plugin rds_limits")


def test_the_procedures_of_rds_keep_their_rights(database):
    for verb in ("dump_now", "load_now", "load_abort"):
        database.ask(f"call mysql.rds_innodb_buffer_pool_{verb}()")
    database.ask(f"create user other identified by '{PASSWORD}'")
    with database.connect(user="other", database=None) as other:
        database.ask("call mysql.rds_kill(%s)", other.execute("select connection_id()")[0][0])
        with pytest.raises(pymysql.OperationalError):
            other.execute("select 1")


def test_a_replica_is_still_configured_by_procedure(region, rds, database):
    replica = MysqlDatabase(region, rds.replica(f"{database.identifier}-copy", database.identifier))
    with replica.connect() as connection:
        connection.execute("call mysql.rds_set_configuration('target delay', 5)")
        assert connection.execute("select @@session.sql_log_bin") == ((1,),)
        assert ("target delay", 5) in [row[:2] for row in connection.execute("call mysql.rds_show_configuration()")]
        connection.execute("call mysql.rds_set_configuration('target delay', 0)")
    database.ask(f"create user overriding identified by '{PASSWORD}'")
    write_all_privileges(database, "overriding")
    check_pause(rds, database, replica)
    with pytest.raises(pymysql.Error, match="read-only"):
        replica.ask("insert into paused values (2)", user="overriding")
