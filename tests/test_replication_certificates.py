"""An engine's certificate opens the replication of its own resource and of its source, and no other."""

import shutil

import pytest

from harness import roots
from harness.database import Database
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = pytest.mark.rotates("repeats its cases on each engine")


def certificate_of(region, made, folder):
    """A copy of the files that an instance's engine has."""
    (own,) = region.data.glob(f"regions/*/nodes/*/members/{made['DbiResourceId']}/tls")
    copy = shutil.copytree(own, folder / made["DBInstanceIdentifier"])
    return str(copy / "client.crt"), str(copy / "client.key")


def opens(database, certificate):
    cert, key = certificate
    login = {"sslcert": cert, "sslkey": key, "replication": "true"}
    if isinstance(database, MysqlDatabase):
        login = {"ssl_cert": cert, "ssl_key": key, "database": None}
    try:
        database.connect(user="rdsrepladmin", password="", **login).close()
    except database.ERRORS:
        assert database.one("select 1") == 1
        return False
    return True


@pytest.mark.parametrize("engine", ["postgres", "mariadb", "mysql"])
@pytest.mark.always("docs/design/security.md names it", only="postgres")
def test_a_certificate_opens_only_its_own_replication(region, rds, engine, tmp_path):
    version = {"EngineVersion": roots.add_mysql(region, rds)} if engine == "mysql" else {}
    made = rds.create(engine, Engine=engine, **version), rds.replica(f"{engine}-copy", engine)
    source, replica = ((Database if engine == "postgres" else MysqlDatabase)(region, one) for one in made)
    of_source, of_replica = (certificate_of(region, one, tmp_path) for one in made)
    source.ask("create table followed as select 7 as n")
    replica.wait("select n from followed", 7)
    assert opens(source, of_source) and opens(source, of_replica) and opens(replica, of_replica)
    assert not opens(replica, of_source)

    rds.api.promote_read_replica(DBInstanceIdentifier=replica.identifier)
    until(lambda: not opens(source, of_replica), 60, "the promoted replica is a stranger to its source")
    assert opens(source, of_source)
