"""A bank on RDS Multi-AZ: money moves between accounts while the primary's zone dies."""

import random
import secrets
import uuid

import boto3
import psycopg
from outage import check, retry, work_through_outage

ACCOUNTS, OPENING, TELLERS = 20, 1_000, 3
SCHEMA = """
    create table accounts (id int primary key, balance bigint not null check (balance >= 0));
    create table transfers (key uuid primary key)"""


def transfer(database: str, key: uuid.UUID, source: int, target: int, amount: int) -> None:
    """Moves money once for each key. After a failover the client cannot know whether its commit arrived."""
    with psycopg.connect(database) as db:
        if not db.execute("insert into transfers values (%s) on conflict do nothing", [key]).rowcount:
            return
        # All transfers lock their accounts in the same order, so none deadlock.
        for account, change in sorted([(source, -amount), (target, amount)]):
            db.execute("update accounts set balance = balance + %s where id = %s", [change, account])


def run(database: str) -> None:
    with psycopg.connect(database) as db:
        db.execute(SCHEMA)
        db.execute("insert into accounts select generate_series(0, %s - 1), %s", [ACCOUNTS, OPENING])
    receipts: list[tuple[int, int, int]] = []

    def teller(_step: int) -> None:
        key, (source, target), amount = uuid.uuid4(), random.sample(range(ACCOUNTS), 2), random.randint(1, 100)
        try:
            retry(lambda: transfer(database, key, source, target, amount), psycopg.OperationalError)
        except psycopg.errors.CheckViolation:
            return  # The bank declines a transfer that the account does not cover.
        receipts.append((source, target, amount))

    def primary_zone() -> str:
        return rds.describe_db_instances(DBInstanceIdentifier=name)["DBInstances"][0]["AvailabilityZone"]

    work_through_outage(primary_zone, *[teller] * TELLERS)
    expected = [OPENING] * ACCOUNTS
    for source, target, amount in receipts:
        expected[source] -= amount
        expected[target] += amount
    with psycopg.connect(database) as db:
        balances = [balance for (balance,) in db.execute("select balance from accounts order by id")]
    check(sum(balances) == ACCOUNTS * OPENING, f"the bank still has {ACCOUNTS * OPENING} in all")
    check(balances == expected, f"each of {len(receipts)} confirmed transfers was booked once")


rds = boto3.client("rds")
name, password = f"bank-{secrets.token_hex(3)}", secrets.token_hex(16)
rds.create_db_instance(
    DBInstanceIdentifier=name,
    Engine="postgres",
    DBInstanceClass="db.t3.micro",
    AllocatedStorage=20,
    MultiAZ=True,
    DBName="bank",
    MasterUsername="bank",
    MasterUserPassword=password,
)
try:
    rds.get_waiter("db_instance_available").wait(
        DBInstanceIdentifier=name, WaiterConfig={"Delay": 1, "MaxAttempts": 180}
    )
    at = rds.describe_db_instances(DBInstanceIdentifier=name)["DBInstances"][0]["Endpoint"]
    run(f"host={at['Address']} port={at['Port']} user=bank password={password} sslmode=require connect_timeout=5")
finally:
    rds.delete_db_instance(DBInstanceIdentifier=name, SkipFinalSnapshot=True)
