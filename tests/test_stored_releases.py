"""The data folders that releases made and stopped in order open whole. Their keys open these folders and nothing else.

`stored/release-6f84b612` has a KMS key with a table, a secret and a ciphertext, a user with a policy, an alarm, a
scalable target, and two instances. `stored/release-f607361a` has a stack with a table and an export, an event
subscription, and an instance with a proxy and a blue/green deployment.
"""

import base64
import json
from pathlib import Path

import boto3
import psycopg
import pytest

from harness.access import denied
from harness.aws import Rds, client
from harness.database import Database
from harness.global_tables import EU, US
from harness.mysql import MysqlDatabase
from harness.poll import until

pytestmark = [pytest.mark.rotates("opens whole regions"), pytest.mark.timeout(480)]

STORED = Path(__file__).parent / "stored"
OPEN_S = 150
ROWS = "select count(*) from t"


def opened(make_region, release):
    region = make_region(names=[US, EU])
    region.unpack(STORED / f"release-{release}.tar.zst")
    region.start()
    return region


def test_keys_users_and_instances_of_6f84b612_work(make_region):
    region = opened(make_region, "6f84b612")
    secrets = client(region, "secretsmanager")
    notes = json.loads(secrets.get_secret_value(SecretId="notes")["SecretString"])
    assert client(region, "kms").decrypt(CiphertextBlob=base64.b64decode(notes["blob"]))["Plaintext"] == b"kept"
    session = boto3.Session(notes["id"], notes["secret"], region_name=US)
    reader = session.client("dynamodb", endpoint_url=region.env()["AWS_ENDPOINT_URL"])
    item = reader.get_item(TableName="sealed", Key={"k": {"S": "a"}}, ConsistentRead=True)["Item"]
    assert item["v"] == {"S": "kept"}
    denied(reader.put_item, TableName="sealed", Item=item)
    assert len(client(region, "cloudwatch").describe_alarms(AlarmNames=["busy"])["MetricAlarms"]) == 1
    scaling = client(region, "application-autoscaling")
    assert len(scaling.describe_scalable_targets(ServiceNamespace="dynamodb")["ScalableTargets"]) == 1
    for name, kind in (("orders", Database), ("shop", MysqlDatabase)):
        instance = Rds(region).wait_available(name, OPEN_S)
        secret = secrets.get_secret_value(SecretId=instance["MasterUserSecret"]["SecretArn"])
        kind(region, instance, json.loads(secret["SecretString"])["password"], name="app").wait(ROWS, 1000, OPEN_S)


def test_the_stack_the_proxy_and_the_deployment_of_f607361a_work(make_region):
    region = opened(make_region, "f607361a")
    rds, stacks, tables = client(region), client(region, "cloudformation"), client(region, "dynamodb")
    (subscription,) = rds.describe_event_subscriptions()["EventSubscriptionsList"]
    assert subscription["EventCategoriesList"] == ["failure"]

    assert tables.scan(TableName="carts", ConsistentRead=True)["Count"] == 1
    assert [export["Value"] for export in stacks.list_exports()["Exports"]] == ["carts"]
    stacks.delete_stack(StackName="shop")
    until(lambda: "carts" not in tables.list_tables()["TableNames"], OPEN_S, "the stack's table is deleted")

    host, _, port = rds.describe_db_proxies()["DBProxies"][0]["Endpoint"].partition(":")

    def through_proxy(statement):
        with psycopg.connect(host=host, port=port or 5432, user="app", password="secret-123", dbname="app") as session:
            return session.execute(statement).fetchone()[0]

    def deployment():
        return rds.describe_blue_green_deployments()["BlueGreenDeployments"][0]

    assert until(lambda: through_proxy(ROWS), OPEN_S, "the proxy serves", quiet=(psycopg.OperationalError,)) == 1000
    through_proxy("insert into t default values returning n")
    named = {"BlueGreenDeploymentIdentifier": deployment()["BlueGreenDeploymentIdentifier"]}
    not_yet = (rds.exceptions.InvalidBlueGreenDeploymentStateFault,)
    until(lambda: rds.switchover_blue_green_deployment(**named), OPEN_S, "the switchover begins", quiet=not_yet)
    until(lambda: deployment()["Status"] == "SWITCHOVER_COMPLETED", OPEN_S, "the switchover ends")
    through_proxy("insert into t default values returning n")
    assert through_proxy(ROWS) == 1002
    assert Rds(region).describe("orders")["DBInstanceClass"] == "db.t3.small"
