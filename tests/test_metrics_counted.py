"""The metrics that public dashboards plot, against counted loads."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.aws import client
from harness.caches import Caches, connect, memcached, primary_of
from harness.dynamodb import definitions, dynamodb, index, make_table, put
from harness.matrix import ENGINES, open_site
from harness.poll import until
from harness.watch import Watch

pytestmark = [pytest.mark.rotates("waits for metrics over time"), pytest.mark.takes_turns("engine")]
MB = 1_000_000


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(scaling_minute_s=1, dynamodb_eventual_delay_ms=2_000)
    region.start()
    return region


def after_a_point(watch, name):
    """Makes the watch begin after all that has happened so far."""
    watch.since = int(time.time()) + 1
    until(lambda: watch.values(name), 40, f"{name} has a point", pause=0.3)
    watch.since = int(time.time())


@pytest.mark.parametrize("engine", ENGINES, ids=str)
def test_an_engine_reports_its_log_and_its_latencies(make_region, engine):
    site = open_site(make_region, engine, scaling_minute_s=1)
    site.create(EnablePerformanceInsights=True)
    watch = Watch(site.region, "AWS/RDS", DBInstanceIdentifier="shop")
    after_a_point(watch, "ReadIOPS")
    watch.reaches("DatabaseConnections", 0)
    if site.is_postgres:
        watch.reaches("OldestReplicationSlotLag", 0)
        site.shop.ask("select pg_create_physical_replication_slot('mine', true)")
        site.shop.ask("create table t as select repeat('x', 1000) from generate_series(1, 20000)")
        lag = float(
            site.shop.one(
                "select pg_current_wal_lsn() - restart_lsn from pg_replication_slots where slot_name = 'mine'"
            )
        )
        watch.reaches("OldestReplicationSlotLag", lag, lag + 17 * MB)
        watch.reaches("TransactionLogsDiskUsage", lag, lag + 200 * MB)
        watch.reaches("TransactionLogsGeneration", MB, 60 * MB)
        watch.reaches("ReplicationSlotDiskUsage", 100, 1_000)
    else:
        site.shop.ask("create table t (v longtext)")
        site.shop.ask(f"insert into t values ('{'x' * 10 * MB}')")
        logged = sum(row[1] for row in site.shop.ask("show binary logs"))
        watch.reaches("BinLogDiskUsage", logged, logged + MB)
        watch.reaches("NetworkReceiveThroughput", MB, 30 * MB)
        watch.reaches("NetworkTransmitThroughput", MB, 60 * MB)

        def writes_take_time():
            site.shop.ask("insert into t values ('')")
            return any(0 < seconds < 1 for seconds in watch.values("WriteLatency"))

        until(writes_take_time, 40, "writes are timed", pause=0.5)
        watch.reaches("ReadLatency", 0, 1)
    site.region.close()


def test_caches_count_only_their_users_commands_and_connections(region):
    caches = Caches(region)
    group = caches.create_group("hot", replicas=1)
    node = caches.create_memcached("small", nodes=1)["CacheNodes"][0]["Endpoint"]
    primary, replica, small = (
        Watch(region, "AWS/ElastiCache", CacheClusterId=name) for name in ("hot-001", "hot-002", "small")
    )
    for watch in (primary, replica, small):
        watch.reaches("CurrConnections", 0)
        watch.reaches("NewConnections", 0)
        after_a_point(watch, "NewConnections")
    server, other = connect(primary_of(group)), memcached(node)
    other.get("a")
    writes = {
        "String": "set s",
        "Hash": "hset h f",
        "List": "lpush l",
        "Set": "sadd e",
        "SortedSet": "zadd z 1",
        "HyperLogLog": "pfadd p",
    }
    for count, command in enumerate(writes.values(), 1):
        for _ in range(count):
            server.execute_command(*command.split(), "x" * 1_000)
    server.exists("s")
    for count, kind in enumerate(writes, 1):
        primary.sums_to(f"{kind}BasedCmds", count)
    for name, count in [("SetTypeCmds", 21), ("GetTypeCmds", 1), ("KeyBasedCmds", 1)]:
        primary.sums_to(name, count)
    primary.reaches("SetTypeCmdsLatency", 0.1, MB)
    primary.reaches("ReplicationBytes", 3_000, 30_000)
    primary.reaches("SaveInProgress", 0)
    for watch in (primary, small):
        watch.reaches("CurrConnections", 1)
        watch.sums_to("NewConnections", 1)


def test_a_table_reports_returned_and_expired_items_and_its_share_of_the_quotas(region):
    api, streams = dynamodb(region), client(region, "dynamodbstreams")
    made = make_table(
        api,
        "notes",
        BillingMode="PROVISIONED",
        ProvisionedThroughput={"ReadCapacityUnits": 4_000, "WriteCapacityUnits": 400},
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
    )
    account, table = Watch(region, "AWS/DynamoDB"), Watch(region, "AWS/DynamoDB", TableName="notes")
    scans = Watch(region, "AWS/DynamoDB", TableName="notes", Operation="Scan")
    stream = Watch(
        region, "AWS/DynamoDB", TableName="notes", Operation="GetRecords", StreamLabel=made["LatestStreamLabel"]
    )
    put(api, "notes", "kept")
    for name in "abc":
        api.put_item(TableName="notes", Item={"pk": {"S": name}, "until": {"N": str(int(time.time()) - 5)}})
    api.scan(TableName="notes", ConsistentRead=True)
    named, records = {"StreamArn": made["LatestStreamArn"]}, []
    for shard in streams.describe_stream(**named)["StreamDescription"]["Shards"]:
        start = streams.get_shard_iterator(**named, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
        records += streams.get_records(ShardIterator=start["ShardIterator"])["Records"]
    api.update_time_to_live(TableName="notes", TimeToLiveSpecification={"AttributeName": "until", "Enabled": True})
    table.sums_to("TimeToLiveDeletedItemCount", 3)
    scans.sums_to("ReturnedItemCount", 4)
    stream.sums_to("ReturnedRecordsCount", 4)
    stream.sums_to("ReturnedBytes", sum(it["dynamodb"]["SizeBytes"] for it in records))
    account.reaches("AccountMaxReads", api.describe_limits()["AccountMaxReadCapacityUnits"])
    account.reaches("AccountProvisionedReadCapacityUtilization", 5)
    account.reaches("MaxProvisionedTableWriteCapacityUtilization", 1)


def test_a_table_reports_conflicts_and_the_progress_of_an_index(region):
    api = dynamodb(region, retries={"total_max_attempts": 1})
    make_table(api, "fought")
    watch = Watch(region, "AWS/DynamoDB", TableName="fought")
    puts = [{"Put": {"TableName": "fought", "Item": {"pk": {"S": str(number)}}}} for number in range(20)]

    def conflicts(_):
        try:
            api.transact_write_items(TransactItems=puts)
        except api.exceptions.TransactionCanceledException as error:
            return [it["Code"] for it in error.response["CancellationReasons"]].count("TransactionConflict")
        return 0

    with ThreadPoolExecutor(8) as pool:
        watch.sums_to("TransactionConflict", until(lambda: sum(pool.map(conflicts, range(16))), 40, "some conflict"))
    progress = Watch(region, "AWS/DynamoDB", TableName="fought", GlobalSecondaryIndexName="by-by")
    put(api, "fought", "indexed", by="x")
    api.update_table(
        TableName="fought",
        AttributeDefinitions=definitions(by="S"),
        GlobalSecondaryIndexUpdates=[{"Create": index("by-by", "by")}],
    )
    progress.reaches("OnlineIndexPercentageProgress", 0, 100)
