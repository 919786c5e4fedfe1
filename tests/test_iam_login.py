"""Users that come into their databases with the tokens of `aws rds generate-db-auth-token`, in place of passwords."""

import datetime
import os
import subprocess

import botocore.auth
import psycopg
import pytest
from harness import faults
from harness.access import User, allow, arn
from harness.aws import client, command_line
from harness.database import Database
from harness.faults import wait_in_sync, wait_primary
from harness.files import files_with
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

ON = {"EnableIAMDatabaseAuthentication": True}
OWN_PASSWORD = "keeps-her-own-7"


def token_for(api, database, user, **changes):
    """A token as the SDK makes it."""
    asked = {"DBHostname": database.host, "Port": database.port, "DBUsername": user, **changes}
    return api.generate_db_auth_token(**asked)


def refused(database, user, password, **changes):
    """What the server says when it lets nobody in."""
    with pytest.raises(database.ERRORS) as raised:
        database.ask("select 1", user=user, password=password, **changes)
    assert password not in str(raised.value)
    return str(raised.value)


def kept_nowhere(region, token):
    """No file of the region's holds a token that was used, nor its signature."""
    signature = token.rpartition("=")[2]
    assert not files_with(region.data, signature)


@pytest.fixture(scope="module")
def shop(region, rds):
    """A Multi-AZ instance of PostgreSQL with a user that has a token, and one that has a password."""
    database = Database(region, rds.create("shop", MultiAZ=True, **ON))
    database.ask("create role jane login")
    database.ask("grant rds_iam to jane")
    database.ask(f"create role kim login password '{OWN_PASSWORD}'")
    return database


def test_a_token_lets_its_user_in(region, rds, shop):
    assert rds.describe("shop")["IAMDatabaseAuthenticationEnabled"] is True
    token = token_for(rds.api, shop, "jane")
    assert shop.one("select current_user::text", user="jane", password=token) == "jane"
    assert shop.one("select current_user::text", user="kim", password=OWN_PASSWORD) == "kim"
    kept_nowhere(region, token)


@pytest.mark.always("docs/design/security.md names it")
def test_a_limited_key_logs_in_only_as_the_user_that_its_policy_names(region, rds, shop):
    users = arn("rds-db", f"dbuser:{rds.describe('shop')['DbiResourceId']}")
    other, own = (User(region, allow("rds-db:connect", f"{users}/{name}")) for name in ("kim", "jane"))
    token = token_for(own.temporary()("rds"), shop, "jane")
    until(lambda: shop.one("select 1", user="jane", password=token), 10, "the node knows the key", quiet=shop.ERRORS)
    refused(shop, "jane", token_for(other.api("rds"), shop, "jane"))
    records = until(lambda: region.json("audit", "--key", other.key)["Records"], 10, "the refusal is recorded")
    assert f"rds-db:connect on resource: {users}/jane" in records[0]["errorMessage"]


def test_the_instances_tags_decide_on_a_login(region, rds, shop):
    rds.api.add_tags_to_resource(ResourceName=arn("rds", "db:shop"), Tags=[{"Key": "team", "Value": "shop"}])
    other, own = (
        User(region, allow("rds-db:connect", "*", {"StringEquals": {"aws:ResourceTag/team": team}}))
        for team in ("other", "shop")
    )
    token = token_for(own.api("rds"), shop, "jane")
    until(lambda: shop.one("select 1", user="jane", password=token), 10, "the node knows the key", quiet=shop.ERRORS)
    refused(shop, "jane", token_for(other.api("rds"), shop, "jane"))


def test_the_command_line_makes_tokens_too(region, shop):
    asked = ["--hostname", shop.host, "--port", str(shop.port), "--username", "jane"]
    made = command_line(region, "rds", "generate-db-auth-token", *asked)
    assert shop.one("select 1", user="jane", password=made.stdout.strip()) == 1, made.stderr


def test_a_token_for_something_else_is_refused(region, rds, shop, monkeypatch):
    other_port = token_for(rds.api, shop, "jane", Port=shop.port + 1)
    other_host = token_for(rds.api, shop, "jane", DBHostname="db.example.com")
    good = token_for(rds.api, shop, "jane")
    changed = good[:-1] + ("0" if good[-1] != "0" else "1")
    for token in [token_for(rds.api, shop, "kim"), other_port, other_host, changed, "a-password"]:
        assert "authentication failed" in refused(shop, "jane", token)
    refused(shop, "kim", token_for(rds.api, shop, "kim"))
    refused(shop, "jane", good, sslmode="disable")
    made = datetime.datetime.now(datetime.UTC).replace(tzinfo=None) - datetime.timedelta(minutes=16)
    monkeypatch.setattr(botocore.auth, "get_current_datetime", lambda **_: made)
    refused(shop, "jane", token_for(rds.api, shop, "jane"))
    kept_nowhere(region, good)


def test_the_engines_log_says_why_a_token_was_refused(rds, shop):
    refused(shop, "jane", token_for(rds.api, shop, "kim"))
    reason = "The token is for another user."

    def told():
        files = rds.api.describe_db_log_files(DBInstanceIdentifier="shop")["DescribeDBLogFiles"]
        read = rds.api.download_db_log_file_portion
        texts = [read(DBInstanceIdentifier="shop", LogFileName=found["LogFileName"]) for found in files]
        return any(reason in text["LogFileData"] for text in texts)

    until(told, 10, "the log has the reason")


def test_a_token_ends_with_its_access_key(region, shop):
    made = region.json("keys", "create")
    key, secret = made["access_key_id"], made["secret_access_key"]
    token = token_for(client(region, key=key, secret=secret), shop, "jane")
    until(lambda: shop.one("select 1", user="jane", password=token) == 1, 10, "the key is known", quiet=shop.ERRORS)
    region.run("keys", "delete", key)

    def is_refused():
        try:
            shop.one("select 1", user="jane", password=token)
        except psycopg.OperationalError:
            return True
        return False

    until(is_refused, 10, "the deleted key lets nobody in")


def test_tokens_work_after_a_failover(region, rds, shop):
    primary, standby = wait_in_sync(region, "shop")
    faults.kill_engines(region, primary)
    wait_primary(region, "shop", standby)
    shop.serves()
    assert shop.one("select current_user::text", user="jane", password=token_for(rds.api, shop, "jane")) == "jane"


def test_tokens_are_refused_while_the_setting_is_off(rds, shop):
    rds.api.modify_db_instance(DBInstanceIdentifier="shop", EnableIAMDatabaseAuthentication=False)
    waits = rds.describe("shop")
    assert waits["IAMDatabaseAuthenticationEnabled"] is True
    assert waits["PendingModifiedValues"] == {"IAMDatabaseAuthenticationEnabled": False}
    found = rds.modify("shop", EnableIAMDatabaseAuthentication=False)
    assert found["IAMDatabaseAuthenticationEnabled"] is False
    refused(shop, "jane", token_for(rds.api, shop, "jane"))
    rds.modify("shop", **ON)
    assert shop.one("select 1", user="jane", password=token_for(rds.api, shop, "jane")) == 1


def test_replicas_and_restored_instances_ask_for_the_setting_anew(region, rds, shop):
    """As in AWS it is off there unless the request says otherwise. A token is for one instance."""
    rds.ask_replica("shop-read", "shop", **ON)
    rds.api.create_db_snapshot(DBSnapshotIdentifier="shop-kept", DBInstanceIdentifier="shop")
    rds.api.get_waiter("db_snapshot_available").wait(
        DBSnapshotIdentifier="shop-kept", WaiterConfig={"Delay": 1, "MaxAttempts": 60}
    )
    restore = rds.api.restore_db_instance_from_db_snapshot
    restore(DBInstanceIdentifier="shop-on", DBSnapshotIdentifier="shop-kept", **ON)
    restore(DBInstanceIdentifier="shop-off", DBSnapshotIdentifier="shop-kept")
    for name in ("shop-read", "shop-on"):
        other = Database(region, rds.wait_available(name))
        assert other.one("select 1", user="jane", password=token_for(rds.api, other, "jane")) == 1
        refused(other, "jane", token_for(rds.api, shop, "jane"))
    off = Database(region, rds.wait_available("shop-off"))
    assert rds.describe("shop-off")["IAMDatabaseAuthenticationEnabled"] is False
    refused(off, "jane", token_for(rds.api, off, "jane"))


# MySQL and MariaDB.


@pytest.fixture(scope="module")
def made(region, rds):
    """An instance of each engine, one of them Multi-AZ, with a user that has a token, and one that has a password."""
    rds.ask_create("blog", Engine="mysql", MultiAZ=True, **ON)
    rds.ask_create("till", Engine="mariadb", **ON)
    databases = {name: MysqlDatabase(region, rds.wait_available(name)) for name in ("blog", "till")}
    for database in databases.values():
        database.ask("create user jane identified with AWSAuthenticationPlugin as 'RDS'")
        database.ask(f"create user kim identified by '{OWN_PASSWORD}'")
        for user in ("jane", "kim"):
            database.ask(f"grant select on shop.* to {user}")
    return databases


@pytest.fixture(params=["blog", "till"])
def database(request, made):
    return made[request.param]


def test_a_token_lets_a_user_of_mysql_in(region, rds, database):
    assert rds.describe(database.identifier)["IAMDatabaseAuthenticationEnabled"] is True
    token = token_for(rds.api, database, "jane")
    assert database.one("select current_user()", user="jane", password=token) == "jane@%"
    assert database.one("select current_user()", user="kim", password=OWN_PASSWORD) == "kim@%"
    for wrong in [token_for(rds.api, database, "kim"), token[:-4] + "0000", "a-password", ""]:
        with pytest.raises(database.ERRORS, match="Access denied"):
            database.ask("select 1", user="jane", password=wrong)
    kept_nowhere(region, token)


def test_mysql_takes_no_token_without_tls(rds, database):
    token = token_for(rds.api, database, "jane")
    bare = {"ssl_disabled": True, "ssl_ca": None, "ssl_verify_identity": None}
    assert database.one("select 1", user="kim", password=OWN_PASSWORD, **bare) == 1
    assert "Access denied" in refused(database, "jane", token, **bare)


def test_the_client_of_mysql_sends_tokens(rds, database):
    environment = {**os.environ, "MYSQL_PWD": token_for(rds.api, database, "jane")}
    place = [f"--host={database.host}", f"--port={database.port}", f"--ssl-ca={database.parameters['ssl_ca']}"]
    command = ["mysql", *place, "--user=jane", "--enable-cleartext-plugin", "--batch", "--execute=select 6 * 7"]
    done = subprocess.run(command, check=False, env=environment, capture_output=True, text=True, timeout=30)
    assert "42" in done.stdout, done.stderr


def test_tokens_of_mysql_work_after_a_failover(region, rds, made):
    blog = made["blog"]
    primary, standby = wait_in_sync(region, "blog")
    faults.kill_zone(region, primary)
    wait_primary(region, "blog", standby)
    blog.serves()
    assert blog.one("select 1", user="jane", password=token_for(rds.api, blog, "jane")) == 1
    region.zone("start", primary)


def test_tokens_of_mysql_are_refused_while_the_setting_is_off(rds, made):
    till = made["till"]
    rds.modify("till", EnableIAMDatabaseAuthentication=False)
    assert "Access denied" in refused(till, "jane", token_for(rds.api, till, "jane"))
    rds.modify("till", **ON)
    assert till.one("select 1", user="jane", password=token_for(rds.api, till, "jane")) == 1
