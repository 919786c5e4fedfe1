"""The procedures that the last release made are replaced, and whoever could call them still can."""

import pytest

from harness import roots
from harness.aws import Rds
from harness.mysql import MysqlDatabase
from harness.region import BINARY, OUTSIDE_TMP, previous_release

pytestmark = [pytest.mark.rotates("runs the last release"), pytest.mark.needs("previous")]

IS_CURRENT = """select routine_definition like '%rds_limits_follows%' from information_schema.routines
    where routine_name = 'rds_set_configuration'"""


@pytest.mark.parametrize("engine", ["mariadb", "mysql"])
def test_grants_on_a_procedure_outlast_its_replacement(make_region, engine):
    region = make_region(below=OUTSIDE_TMP)
    if engine == "mysql":
        roots.configure_mysql(region, "mysql-8.4")
    region.binary = previous_release()
    region.start()
    rds = Rds(region)
    shop = MysqlDatabase(region, rds.create("shop", Engine=engine, MultiAZ=True))
    assert ("MariaDB" in shop.one("select version()")) == (engine == "mariadb")
    shop.ask("create user ops identified by 'a-password'")
    shop.ask("grant execute on procedure mysql.rds_set_configuration to ops")
    assert shop.one(IS_CURRENT) == 0
    region.stop()
    region.binary = BINARY
    region.start()
    shop.wait(IS_CURRENT, 1, 120)
    rds.wait_available("shop")
    rds.api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)
    rds.wait_available("shop")
    shop.serves()
    call = "call mysql.rds_set_configuration('binlog retention hours', 2)"
    shop.ask(call, user="ops", password="a-password", database=None)
    assert ("binlog retention hours", 2) in [row[:2] for row in shop.ask("call mysql.rds_show_configuration")]
    region.close()
