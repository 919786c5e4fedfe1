"""A server that Quorate starts on a copy of the data touches nothing outside."""

import pytest

from harness.aws import MASTER, PASSWORD
from harness.blue_green import Instance, open_region
from harness.database import Database
from harness.poll import until

pytestmark = pytest.mark.rotates("waits for trial restores")


def test_the_trial_restore_of_a_subscriber_does_not_reach_its_publisher(make_region):
    region = open_region(make_region, "postgres", backup_trial_every_ms=5_000)
    source = Instance(region, "postgres", BackupRetentionPeriod=0)
    rds, publisher = source.rds, source.database
    publisher.ask("create table orders (n int primary key); create publication moving for table orders")
    subscriber = Database(region, rds.create("target"))
    subscriber.ask("create table orders (n int primary key)")
    at = source.describe()["Endpoint"]
    login = f"host={publisher.parameters.get('hostaddr', at['Address'])} port={at['Port']} dbname=shop"
    login += f" user={MASTER} password={PASSWORD}"
    subscriber.ask(f"create subscription moving connection '{login}' publication moving")
    publisher.ask("insert into orders values (1)")
    subscriber.wait("select count(*) from orders", 1)

    def trials():
        return sum("was restored for a test" in event for event in rds.events("target"))

    def failed_connections():
        """Only the subscriber's own worker may use the slot, and a second one would be told that it is taken."""
        logs = region.data.glob(f"regions/*/nodes/*/members/{source.describe()['DbiResourceId']}/log/*")
        return [line for log in logs for line in log.read_text().splitlines() if "is active for PID" in line]

    before = trials()
    until(lambda: trials() >= before + 3, 150, "backups with the subscription were tried", pause=1)
    assert failed_connections() == []
