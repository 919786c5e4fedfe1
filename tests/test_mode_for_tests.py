"""`quorate up --test`: any key, tables at once, resets, scripts, and a folder that is kept apart from real data."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
import pytest

from harness import faults, manual, processes, raw
from harness.aurora import Clusters
from harness.aws import Rds, client, error_of
from harness.caches import Caches, connect, primary_of
from harness.database import Database
from harness.dynamodb import definitions, index, keys
from harness.poll import until

pytestmark = pytest.mark.rotates("starts regions with settings of their own")

RESET = "/_quorate/reset"
TABLE = {"KeySchema": keys("pk"), "AttributeDefinitions": definitions(pk="S"), "BillingMode": "PAY_PER_REQUEST"}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region()
    region.options = ["--test"]
    region.start()
    return region


def refusal_to_start(region):
    region.start(wait=False)
    assert region.process.wait(60) == 1
    return region.log.read_text()


@pytest.mark.parametrize("name", ["localhost", "eu-west-3", "us-east-1"])
def test_any_key_token_and_region_will_do(region, name):
    assert region.log.read_text().startswith("Test mode")
    session, url = boto3.Session("any", "thing", "token", name), region.env()["AWS_ENDPOINT_URL"]
    assert session.client("dynamodb", endpoint_url=url).list_tables()["TableNames"] == []
    assert session.client("rds", endpoint_url=url).describe_db_instances()["DBInstances"] == []


def test_only_web_pages_from_this_host_are_served(region):
    call = {"body": b"{}", "headers": {"X-Amz-Target": "DynamoDB_20120810.ListTables"}}
    for origin, status in (("http://localhost:3000", 200), ("http://localhost.example.com", 400), ("null", 400)):
        call["headers"]["Origin"] = origin
        assert raw.send(region, **call).status == status
    assert raw.send(region, path=RESET, headers={"Origin": "https://example.com"}).status == 403


def test_tables_need_no_waiter_and_have_no_limit_of_throughput(region):
    api = client(region, "dynamodb", retries={"total_max_attempts": 1})
    units = {"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}}
    for _ in range(2):
        made = api.create_table(TableName="small", **TABLE | units | {"BillingMode": "PROVISIONED"})
        assert made["TableDescription"]["TableStatus"] == "ACTIVE"
        for number in range(20):
            api.put_item(TableName="small", Item={"pk": {"S": str(number)}, "text": {"S": "x" * 50_000}})
        update = {"GlobalSecondaryIndexUpdates": [{"Create": index("again", "pk") | units}]}
        api.update_table(TableName="small", AttributeDefinitions=definitions(pk="S"), **update)
        for number in range(20, 30):
            api.put_item(TableName="small", Item={"pk": {"S": str(number)}})
            assert api.scan(TableName="small", IndexName="again", Select="COUNT")["Count"] == number + 1
        api.update_time_to_live(TableName="small", TimeToLiveSpecification={"Enabled": True, "AttributeName": "end"})
        assert api.describe_time_to_live(TableName="small")["TimeToLiveDescription"]["TimeToLiveStatus"] == "ENABLED"
        api.delete_table(TableName="small")
        assert api.list_tables()["TableNames"] == []


def test_unused_definitions_of_a_table_with_an_index_are_dropped(region):
    api = client(region, "dynamodb")
    table = TABLE | {"TableName": "loose", "AttributeDefinitions": definitions(pk="S", used="S", spare="N")}
    with pytest.raises(api.exceptions.ClientError, match="does not exactly match"):
        api.create_table(**table)
    made = api.create_table(**table, GlobalSecondaryIndexes=[index("by-used", "used")])
    assert made["TableDescription"]["AttributeDefinitions"] == definitions(pk="S", used="S")
    api.delete_table(TableName="loose")


def test_a_reset_removes_everything_and_revives_a_killed_zone(region):
    rds, tables, caches = Rds(region), client(region, "dynamodb"), Caches(region)
    tables.create_table(TableName="orders", **TABLE)
    caches.create_group("carts", replicas=1, wait=False)
    if os.path.exists("/dev/fuse"):
        Clusters(region).create("shop")
    before = rds.create("orders", MultiAZ=True)
    Database(region, before).ask("create table kept as select 1")
    primary, standby = faults.wait_in_sync(region, "orders")
    region.zone("kill", primary)
    faults.wait_primary(region, "orders", standby)
    assert Database(region, before).one("table kept") == 1
    for line in (f"the node {primary}-1 is down", "orders: Multi-AZ instance failover completed"):
        until(lambda line=line: line in region.log.read_text(), 30, f"the journal has: {line}")
    region.run("reset")
    assert [rds.identifiers(), tables.list_tables()["TableNames"], region.mounts()] == [[], [], []]
    assert not caches.exists("carts") and rds.api.describe_db_snapshots()["DBSnapshots"] == []
    assert [(row["state"], row["engines"]) for row in region.zones()] == [("running", [])] * 3
    assert Database(region, rds.create("orders")).one("select to_regclass('kept')") is None


def test_resets_may_come_together_and_leave_no_files_or_threads_open(region):
    def reset(_=None):
        assert raw.send(region, path=RESET).status == 200

    def held():
        return sum(len(os.listdir(f"/proc/{region.process.pid}/{kind}")) for kind in ("fd", "task"))

    with ThreadPoolExecutor() as pool:
        list(pool.map(reset, range(4)))
    before = held()
    for _ in range(10):
        Caches(region).create_memcached("pages", nodes=1, wait=False)
        reset()
    until(lambda: held() < before + 10, 30, "no more is open than before")


def test_the_nearest_version_stands_in_and_an_event_says_so(region):
    rds, caches = Rds(region), Caches(region)
    for engine, version, family in (("postgres", "11.4", "postgres11"), ("mysql", "5.7.44", "mysql5.7")):
        (offered,) = rds.api.describe_db_engine_versions(Engine=engine, EngineVersion=version)["DBEngineVersions"]
        assert offered["DBParameterGroupFamily"] == family
        assert rds.api.describe_db_engine_versions(Engine=engine, DBParameterGroupFamily=family)["DBEngineVersions"]
        group = {"DBParameterGroupName": engine}
        rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description="old")
        setting = {"ParameterName": "max_connections", "ParameterValue": "77", "ApplyMethod": "pending-reboot"}
        rds.api.modify_db_parameter_group(**group, Parameters=[setting])
        assert rds.create(engine, Engine=engine, EngineVersion=version, **group)["EngineVersion"] == version
        assert f"runs in place of {version}" in str(rds.api.describe_events()["Events"])
    assert Database(region, rds.describe("postgres")).one("show max_connections") == "77"

    def upgrade(to):
        return rds.api.modify_db_instance(DBInstanceIdentifier="postgres", EngineVersion=to)["DBInstance"]

    assert upgrade("11.5")["EngineVersion"] == "11.5"
    assert "AllowMajorVersionUpgrade" in error_of(upgrade, to="12.1")[2]
    assert "Cannot find upgrade target from 11.5" in error_of(upgrade, to="11.4")[2]
    old = caches.create_group("old", replicas=0, EngineVersion="5.0.6", CacheParameterGroupName="default.redis5.0")
    assert connect(primary_of(old)).ping()
    assert caches.cluster("old-001")["EngineVersion"] == "5.0.6"
    assert "runs in place of 5.0.6" in str(caches.events("old"))
    assert error_of(rds.ask_create, identifier="none", EngineVersion="latest")[0] == "InvalidParameterCombination"
    region.run("reset")


def test_scripts_run_in_order_before_health_and_after_a_reset(make_region):
    region = make_region(
        wrapper=["env", f"PATH={Path(sys.executable).parent}:{os.environ['PATH']}", "AWS_PROFILE=real"]
    )
    scripts = region.folder / "my scripts"
    scripts.mkdir()
    (scripts / "1.sh").write_text("touch ../begun; until [ -e ../go ]; do sleep 0.05; done")
    (scripts / "2.py").write_text(f"import boto3; boto3.client('dynamodb').create_table(TableName='seed', **{TABLE})")
    (scripts / "3").write_text("#!/bin/sh\nawslocal dynamodb put-item --table-name seed --item file://item.json")
    (scripts / "item.json").write_text('{"pk": {"S": "one"}}')
    region.options = ["--test", "--init", scripts]
    region.start(wait=False)
    until((region.folder / "begun").exists, 60, "the first script runs")
    assert raw.send(region, "GET", "/health").status == 503
    (region.folder / "go").touch()
    until(lambda: raw.send(region, "GET", "/health").status == 200, 60, "the scripts are done")
    api = client(region, "dynamodb")
    assert api.delete_item(TableName="seed", Key={"pk": {"S": "one"}}, ReturnValues="ALL_OLD")["Attributes"]
    region.run("reset")
    assert api.scan(TableName="seed")["Count"] == 1
    region.stop()
    # The table has outlasted the stop, so it cannot be created again.
    assert "2.py has failed" in refusal_to_start(region)
    assert not processes.of_folder(region.folder)
    region.options = []
    assert "was made by `quorate up --test`" in refusal_to_start(region)


def test_a_normal_region_takes_a_chosen_key_and_is_never_reset(make_region, monkeypatch):
    region = make_region(names=("us-west-2", "eu-west-1"))
    monkeypatch.setenv("QUORATE_ACCESS_KEY_ID", "mine")
    monkeypatch.setenv("QUORATE_SECRET_ACCESS_KEY", "first")
    region.start()
    assert region.env()["AWS_REGION"] == "us-west-2"
    client(region, "dynamodb", key="mine", secret="first").create_table(TableName="real", **TABLE)
    assert error_of(client(region, "dynamodb", key="test", secret="test").list_tables)[1] == 400
    assert "us-west-2" in error_of(client(region, "dynamodb", name="sa-east-1").list_tables)[2]
    assert "session token" in raw.post(region, b"", more={"X-Amz-Security-Token": "token"}).body
    assert raw.send(region, path=RESET).status == 403
    assert "nothing was changed" in region.run("reset", check=False).stderr
    region.stop()
    region.options = ["--test"]
    assert "the data of a normal region" in refusal_to_start(region)
    (region.folder / "key").write_text("[default]\naws_access_key_id = mine\naws_secret_access_key = second\n")
    region.options = ["--key-file", "key"]
    region.start()
    assert client(region, "dynamodb", key="mine", secret="second").list_tables()["TableNames"] == ["real"]
    assert error_of(client(region, "dynamodb", key="mine", secret="first").list_tables)[1] == 400
    region.stop()


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_after_a_failed_env_no_command_has_the_users_account(region, tmp_path, shell):
    (tmp_path / "aws").write_text("#!/bin/sh\necho reached")
    (tmp_path / "aws").chmod(0o755)
    script = 'eval "$("$0" env --data nowhere)" || echo stopped; aws rds; echo "$AWS_ACCESS_KEY_ID" $AWS_PROFILE'
    variables = {"PATH": f"{tmp_path}:/bin", "AWS_ACCESS_KEY_ID": "real", "AWS_PROFILE": "real"}
    said = subprocess.check_output([shell, "-c", script, region.binary], env=variables, cwd=tmp_path, text=True)
    assert said.split() == ["stopped", "quorate-env-failed"]


@pytest.mark.skipif(not faults.is_root(), reason="needs root, for a network namespace")
def test_the_pages_commands_work_and_leave_no_data():
    up, use, _container = manual.blocks("start/testing.md")
    with manual.started(up) as hosts:
        said = manual.run(hosts, use)
        assert '"ACTIVE"' in said and "is reset" in said
        (folder,) = hosts.srv(manual.HOST).glob("quorate-*")
        hosts.stop(manual.HOST, 60)
        assert not folder.exists() and hosts.pids(manual.HOST) == []
