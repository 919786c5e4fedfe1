"""A shop on Aurora: readers run reports while orders come in and the writer's zone dies."""

import random
import secrets
from contextlib import ExitStack

import boto3
import psycopg
from outage import check, retry, work_through_outage

SCHEMA = """
    create table orders (id int primary key, total int not null);
    create table lines (order_id int references orders, price int not null)"""
REPORT = "select count(*), coalesce(sum(total), 0), (select coalesce(sum(price), 0) from lines) from orders"


class Behind(Exception):
    """A reader does not have the last order yet."""


def place(writer: str, order: int, prices: list[int]) -> None:
    """The order's number is its idempotency key."""
    with psycopg.connect(writer) as db:
        if db.execute("insert into orders values (%s, %s) on conflict do nothing", [order, sum(prices)]).rowcount:
            db.execute("insert into lines select %s, unnest(%s::int[])", [order, prices])


def report(readers: str, orders_min: int = 0) -> tuple[int, int, int]:
    """The number of orders, and the revenue by orders and by their lines."""
    with psycopg.connect(readers) as db:
        ((orders, by_orders, by_lines),) = db.execute(REPORT)
    if orders < orders_min:
        raise Behind(f"the reader has {orders} of {orders_min} orders")
    return orders, by_orders, by_lines


def run(writer: str, readers: str) -> None:
    with psycopg.connect(writer) as db:
        db.execute(SCHEMA)
    totals: list[int] = []
    reports: list[tuple[int, int, int]] = []

    def customer(order: int) -> None:
        prices = [random.randint(1, 99) for _ in range(3)]
        retry(lambda: place(writer, order, prices), psycopg.OperationalError)
        totals.append(sum(prices))

    def analyst(_step: int) -> None:
        # A reader is a little behind, so at first it may lack the tables.
        reports.append(retry(lambda: report(readers), psycopg.OperationalError, psycopg.errors.UndefinedTable))

    def writer_zone() -> str:
        members = rds.describe_db_clusters(DBClusterIdentifier=name)["DBClusters"][0]["DBClusterMembers"]
        member = next(member["DBInstanceIdentifier"] for member in members if member["IsClusterWriter"])
        return rds.describe_db_instances(DBInstanceIdentifier=member)["DBInstances"][0]["AvailabilityZone"]

    work_through_outage(writer_zone, customer, analyst)
    is_whole = all(by_orders == by_lines == sum(totals[:orders]) for orders, by_orders, by_lines in reports)
    check(is_whole, f"each of {len(reports)} reports showed whole orders, without gaps")
    last = retry(lambda: report(readers, len(totals)), psycopg.OperationalError, Behind)
    check(last == (len(totals), sum(totals), sum(totals)), f"the last report has all {len(totals)} confirmed orders")


def address(endpoint: str, port: int) -> str:
    # A reader endpoint that shares the writer's address carries a port of its own.
    host, _, own_port = endpoint.partition(":")
    return f"host={host} port={own_port or port} user=shop password={password} sslmode=require connect_timeout=5"


rds = boto3.client("rds")
name, password, engine = f"shop-{secrets.token_hex(3)}", secrets.token_hex(16), "aurora-postgresql"
with ExitStack() as cleanup:
    cluster = rds.create_db_cluster(
        DBClusterIdentifier=name, Engine=engine, DatabaseName="shop", MasterUsername="shop", MasterUserPassword=password
    )["DBCluster"]
    cleanup.callback(rds.delete_db_cluster, DBClusterIdentifier=name, SkipFinalSnapshot=True)
    instances = [f"{name}-{number}" for number in (1, 2, 3)]
    for instance in instances:
        rds.create_db_instance(
            DBInstanceIdentifier=instance, DBClusterIdentifier=name, Engine=engine, DBInstanceClass="db.t3.medium"
        )
        cleanup.callback(rds.delete_db_instance, DBInstanceIdentifier=instance)
    available = rds.get_waiter("db_instance_available")
    for instance in instances:
        available.wait(DBInstanceIdentifier=instance, WaiterConfig={"Delay": 1, "MaxAttempts": 180})
    run(address(cluster["Endpoint"], cluster["Port"]), address(cluster["ReaderEndpoint"], cluster["Port"]))
