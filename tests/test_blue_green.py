"""Blue/green deployments from their creation to their deletion."""

import json

import pytest

from harness.aws import client, error_of
from harness.blue_green import UPGRADES, Aurora, Deployment, Instance, open_region, takes_writes
from harness.poll import until
from harness.proxies import Proxy

pytestmark = [pytest.mark.rotates("copies and upgrades databases"), pytest.mark.timeout(900)]

LARGER = "db.r6g.xlarge"


@pytest.mark.always("README: a switchover loses no write, and fails no statement through a proxy")
def test_a_switchover_fails_no_statement_through_a_proxy(make_region):
    source = Instance(open_region(make_region, "postgres"), "postgres")
    before = source.describe()
    with source.ledger(Proxy("front", source.database).database) as ledger:
        deployment = Deployment(source).provisioned()
        deployment.switch_over()
        ledger.wait_for_more()
        print("the longest pause:", ledger.check().longest_silence_s)
        assert not ledger.errors()
    after = source.describe()
    assert after["Endpoint"] == before["Endpoint"]
    assert after["DbiResourceId"] != before["DbiResourceId"]
    ledger.compare(source.database).assert_clean()
    assert not takes_writes(deployment.database("Source"))


def use_managed_password(source, *databases):
    """Waits until the secret has a password that the databases have not used yet."""
    secrets = client(source.region, "secretsmanager")
    arn = source.describe()["MasterUserSecret"]["SecretArn"]

    def stored():
        return json.loads(secrets.get_secret_value(SecretId=arn)["SecretString"])["password"]

    until(lambda: stored() != source.database.parameters["password"], 60, "the secret has another password")
    for database in (source.database, *databases):
        database.parameters["password"] = stored()
        database.serves()
    return arn


def create_schema(source):
    source.database.ask("create table orders (id serial primary key, note text)")
    source.database.ask("insert into orders (note) values ('before')")
    if source.program != "mysql":
        source.database.ask("create sequence tickets")
    if not source.is_postgres:
        source.database.ask("create table ticks (id serial primary key, version text)")
        for event in ("tick on schedule every 1 second", "idle on schedule every 1 second disable"):
            source.database.ask(f"create event {event} do insert into ticks (version) values (version())")


def draw_numbers(source):
    """Draws from each counter, and leaves no row that has the number."""
    with source.database.connect() as connection:
        connection.execute("insert into orders (note) values ('drawn')")
        numbers = [source.database.one("select max(id) from orders")]
        connection.execute("delete from orders where note = 'drawn'")
    if source.program != "mysql":
        numbers.append(source.database.one(source.pick("select nextval('tickets')", "select nextval(tickets)")))
    return numbers


@pytest.mark.takes_turns("program")
@pytest.mark.parametrize("program", UPGRADES)
@pytest.mark.parametrize("kind", [Instance, Aurora])
def test_the_green_side_takes_over_with_another_version_class_and_group(make_region, kind, program):
    older, newer = UPGRADES[program]
    source = kind(open_region(make_region, program, (older, newer)), program, series=older, redundant=True)
    shop, reader = source.database, source.reader()
    version = source.pick("show server_version", "select version()")
    create_schema(source)
    source.modify(ManageMasterUserPassword=True)
    secret = use_managed_password(source, reader)
    proxy = Proxy("front", shop, source.cluster, auth={"SecretArn": secret})
    parameters = source.pick({"geqo_threshold": "7"}, {"div_precision_increment": "7", "event_scheduler": "ON"})

    with source.ledger(proxy.database) as ledger:
        target = source.target(newer, **parameters)
        deployment = Deployment(source, TargetDBInstanceClass=LARGER, **target).provisioned()
        green = deployment.database("Target")
        shop.ask("insert into orders (note) values ('during')")
        green.wait("select count(*) from orders", 2)
        assert green.one(version).startswith(newer)
        assert not takes_writes(green)
        drawn = draw_numbers(source)
        deployment.switch_over()
        ledger.wait_for_more()
        verdict = ledger.check()
        print("the longest pause:", verdict.longest_silence_s)
        assert not ledger.errors()

    reader.wait("select count(*) from ledger", verdict.acknowledged)
    assert all(database.one(version).startswith(newer) for database in (shop, reader, proxy.database))
    assert int(shop.one(source.pick("show geqo_threshold", "select @@div_precision_increment"))) == 7
    assert source.writer()["DBInstanceClass"] == LARGER
    assert source.describe()["MultiAZ"]
    assert all(after > before for before, after in zip(drawn, draw_numbers(source), strict=True))
    if not source.is_postgres:
        shop.wait("select count(*) > 0 from ticks where version = version()", 1)
        events = dict(shop.ask("select event_name, status from information_schema.events where event_schema = 'shop'"))
        assert events == {"tick": "ENABLED", "idle": "DISABLED"}

    old = deployment.database("Source")
    assert (deployment.name("Source"), deployment.name("Target")) == ("shop-old1", "shop")
    assert not takes_writes(old)
    assert old.one(version).startswith(older)
    assert "shop-2-old1" in source.rds.identifiers()
    refused = error_of(source.api.delete_blue_green_deployment, **deployment.named, DeleteTarget=True)
    assert refused[0] == "InvalidBlueGreenDeploymentStateFault"
    deployment.delete()
    source.delete("shop-old1")
    source.modify(RotateMasterUserPassword=True)
    assert use_managed_password(source, reader, proxy.database) == secret
