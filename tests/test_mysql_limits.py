"""MySQL's master user may change the grant tables. That makes nobody an administrator, or a writer on a replica."""

import pymysql
import pytest

from harness import roots
from harness.aws import PASSWORD, Rds
from harness.mysql import MysqlDatabase, check_pause
from judge import allowances
from judge.compare import contents, differences
from judge.grammar.draft import Draft
from judge.grammar.mysql_tables import odd_index_without_key

pytestmark = [pytest.mark.rotates("repeats its cases on each engine"), pytest.mark.takes_turns("rds")]

SET_GLOBAL = "set global sync_binlog = 0"
RESERVED = [
    SET_GLOBAL,
    "set global read_only = default",
    "set persist_only skip_name_resolve = 0",
    "set session sql_log_bin = 0",
    "stop replica",
    "purge binary logs before now()",
    "alter instance disable innodb redo_log",
    "alter user rdsadmin@localhost account lock",
    "select 1 into outfile 'note'",
    "shutdown",
]


@pytest.fixture(scope="module", params=["newest", "mysql-8.4", "mysql-8.0"])
def rds(request, make_region):
    region = make_region()
    if request.param != "newest":
        roots.configure_mysql(region, request.param)
    region.start()
    if request.param == "newest":
        roots.add_mysql(region, Rds(region))
    yield Rds(region)
    region.stop()


@pytest.fixture(scope="module")
def database(rds):
    """The tables say that its user `written` has every privilege."""
    database = MysqlDatabase(rds.region, rds.create("guarded", Engine="mysql"))
    assert "MariaDB" not in database.one("select version()")
    for statement in (
        f"create user written identified by '{PASSWORD}', member identified by '{PASSWORD}'",
        "grant all on shop.* to written, member",
        "grant create user on *.* to written",
        "grant written to member",
        "update mysql.user set Super_priv = 'Y', File_priv = 'Y', Shutdown_priv = 'Y' where User = 'written'",
    ):
        database.ask(statement)
    for (privilege,) in database.ask("select priv from mysql.global_grants where user = 'rdsadmin'"):
        database.ask("insert into mysql.global_grants values ('written', '%%', %s, 'Y')", privilege)
    database.ask("flush privileges")
    return database


@pytest.fixture(scope="module")
def replica(rds, database):
    return MysqlDatabase(rds.region, rds.replica("copy", database.identifier))


def assert_denied(connection, statement):
    with pytest.raises(pymysql.Error, match="Access denied"):
        connection.execute(statement)


def test_the_master_user_grants_no_privilege_of_the_administrator(database):
    with database.connect() as connection:
        for privilege in ("system_variables_admin", "ROLE_ADMIN, SYSTEM_USER", "super", "file"):
            assert_denied(connection, f"grant {privilege} on *.* to member")
        assert_denied(connection, "grant rdsadmin@localhost to member")
        connection.execute("grant connection_admin, show_routine on *.* to member")


def test_mysqls_grant_tables_give_none_of_them(database):
    for user, first in [("written", "do 0"), ("written", "set role none"), ("member", "set role all")]:
        with database.connect(user=user) as connection:
            for statement in RESERVED:
                connection.execute(first)
                assert_denied(connection, statement)


def test_the_procedures_of_rds_keep_their_rights_and_the_plugin_stays(database):
    for verb in ("dump_now", "load_now", "load_abort"):
        database.ask(f"call mysql.rds_innodb_buffer_pool_{verb}()")
    with database.connect(user="member") as other:
        database.ask("call mysql.rds_kill(%s)", other.execute("select connection_id()")[0][0])
        with pytest.raises(pymysql.OperationalError):
            other.execute("select 1")
    with pytest.raises(pymysql.Error, match="force_plus_permanent"):
        database.ask("uninstall plugin rds_limits")


def test_a_replica_is_paused_and_configured_but_takes_no_write(rds, database, replica):
    check_pause(rds, database, replica)
    replica.ask("call mysql.rds_set_configuration('binlog retention hours', 5)")
    assert ("binlog retention hours", 5) in [row[:2] for row in replica.ask("call mysql.rds_show_configuration()")]
    for statement in ("insert into paused values (2)", "drop table paused", "create user more"):
        with pytest.raises(pymysql.Error, match="read-only"):
            replica.ask(statement, user="written")


def test_a_replica_finds_the_rows_of_tables_with_odd_indexes_and_no_key(database, replica):
    with replica.connect() as uninterrupted:
        for seed in range(30):
            for statement in odd_index_without_key(Draft("mysql", seed)):
                database.ask(statement)
        database.ask("create table last as select 1 n")
        replica.wait("select n from last", 1, within=60)
        # A replica that had stopped would have been replaced.
        assert uninterrupted.execute("select n from last") == ((1,),)
    assert differences(contents(database), contents(replica), allowances.FOLLOWING) == []


def test_no_definer_lends_them(database):
    # Without this privilege, the master user may name an account as a definer.
    database.ask("delete from mysql.global_grants where priv = 'SYSTEM_USER'")
    database.ask("flush privileges")
    with database.connect() as connection:
        for definer in ("written", "rdsadmin@localhost"):
            for statement in (
                SET_GLOBAL,
                "set session sql_log_bin = 0",
                "select 1 into outfile 'note'",
                "STOP REPLICA",
            ):
                connection.execute(f"create definer = {definer} procedure lent() {statement}")
                assert_denied(connection, "call lent()")
                connection.execute("drop procedure lent")
