"""CloudWatch: users' metrics, the services' metrics under known loads, alarms, and the history through faults."""

import json
import os
import shutil
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer

import botocore.model
import pytest

from harness import disasters, roots
from harness.aurora import Clusters
from harness.aws import Rds, client, error_of
from harness.caches import Caches, connect, memcached
from harness.database import Database
from harness.dynamodb import dynamodb, index, make_table, put
from harness.fis import put_alarm
from harness.mysql import MysqlDatabase
from harness.poll import until
from harness.watch import Watch

pytestmark = pytest.mark.rotates("waits for metrics over time")

GIB = 1 << 30


class Hook(BaseHTTPRequestHandler):
    """Fails its first call."""

    def do_POST(self):
        self.server.calls.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
        self.send_response(200 if len(self.server.calls) > 1 else 500)
        self.end_headers()


@pytest.fixture(scope="module")
def hook():
    with HTTPServer(("127.0.0.1", 0), Hook) as server:
        server.calls = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def region(make_region, hook):
    region = make_region(scaling_minute_s=1, **{"alarm_webhooks.ops": f"http://127.0.0.1:{hook.server_port}/token"})
    region.start()
    return region


def send(api, name, value, **more):
    api.put_metric_data(Namespace="Shop", MetricData=[{"MetricName": name, "Value": value, **more}])


@pytest.mark.parametrize("protocol", ["smithy-rpc-v2-cbor", "json", "query"])
def test_metrics_are_put_listed_and_calculated(region, monkeypatch, protocol):
    monkeypatch.setattr(botocore.model.ServiceModel, "resolved_protocol", protocol)
    api, start = client(region, "cloudwatch"), int(time.time()) // 60 * 60 - 13 * 86_400

    def till(name):
        return {"MetricName": "Sales", "Dimensions": [{"Name": "Till", "Value": name}]}

    # So many that the SDK compresses them, and that their list has two pages.
    data = [till(str(n)) | {"Value": n, "Timestamp": start} for n in range(600)]
    data += [
        till("<&>") | {"Values": list(range(1, 101)), "Timestamp": start + at, "Unit": "Count"} for at in (0, 1, 60)
    ]
    api.put_metric_data(Namespace=protocol, MetricData=data)
    pages = api.get_paginator("list_metrics").paginate(Namespace=protocol, Dimensions=[{"Name": "Till"}])
    assert [len(page["Metrics"]) for page in pages] == [500, 101]

    metric, span = {"Namespace": protocol, **till("<&>")}, {"StartTime": start, "EndTime": start + 180}
    asked = {"Period": 60, "Statistics": ["Sum", "Minimum"], "ExtendedStatistics": ["p90"]}
    first, _ = api.get_metric_statistics(**metric, **span, **asked)["Datapoints"]
    assert (first["Sum"], first["Minimum"], first["Unit"], first["Timestamp"].timestamp()) == (
        10_100,
        1,
        "Count",
        start,
    )
    assert first["ExtendedStatistics"]["p90"] == pytest.approx(90, rel=0.01)

    search = f"""SEARCH('{{"{protocol}",Till}} Till=("7" OR "8")', 'Sum', 60)"""
    queries = [
        {"Id": "m", "MetricStat": {"Metric": metric, "Period": 60, "Stat": "SampleCount"}, "ReturnData": False},
        {"Id": "half", "Expression": "FILL(m, 0) / 2"},
        {"Id": "found", "Expression": search, "Label": "till ${PROP('Dim.Till')}"},
    ]
    found = []
    for page in api.get_paginator("get_metric_data").paginate(MetricDataQueries=queries, **span, MaxDatapoints=2):
        for line in page["MetricDataResults"]:
            found += [
                (line["Label"], at.timestamp() - start, v)
                for at, v in zip(line["Timestamps"], line["Values"], strict=True)
            ]
    assert found == [("half", 120, 0), ("half", 60, 50), ("half", 0, 100), ("till 7", 0, 7), ("till 8", 0, 8)]


def test_bad_input_gets_the_errors_of_aws(region):
    api, now = client(region, "cloudwatch"), time.time()
    asked = {"Namespace": "n", "MetricName": "m", "Statistics": ["Sum"], "StartTime": now - 2 * 86_400, "EndTime": now}
    assert "exceeds the limit of 1440" in error_of(api.get_metric_statistics, **asked, Period=60)[2]
    assert error_of(api.get_metric_statistics, **asked, Period=61)[0] == "InvalidParameterValue"
    for expression, words in (("e + 1", "itself"), ("TIME_SERIES(1)", "too many"), ("(" * 999, "nested")):
        query = {"Id": "e", "Expression": expression, "Period": 1}
        assert words in error_of(api.get_metric_data, MetricDataQueries=[query], StartTime=0, EndTime=now)[2]
    for more in ({"Timestamp": now - 15 * 86_400}, {"Unit": "Miles"}, {"Value": 1e200}):
        assert error_of(send, api=api, name="m", value=1, **more)[0] == "InvalidParameterValue"
    assert "AWS/" in error_of(api.put_metric_data, Namespace="AWS/RDS", MetricData=[{"MetricName": "m", "Value": 1}])[2]


def test_a_table_reports_what_its_client_counted(region):
    api = dynamodb(region, retries={"total_max_attempts": 1})
    make_table(api, "counted", attributes={"by": "S"}, GlobalSecondaryIndexes=[index("by-by", "by")])
    make_table(api, "narrow", OnDemandThroughput={"MaxReadRequestUnits": 1, "MaxWriteRequestUnits": 1})
    table, narrow = (Watch(region, "AWS/DynamoDB", TableName=name) for name in ("counted", "narrow"))
    by = Watch(region, "AWS/DynamoDB", TableName="counted", GlobalSecondaryIndexName="by-by")
    puts, everything = (
        Watch(region, "AWS/DynamoDB", TableName="counted", Operation="PutItem"),
        Watch(region, "AWS/DynamoDB"),
    )
    key, throttled = {"pk": {"S": "0"}}, {"Read": 0, "Write": 0}
    for number in range(20):
        put(api, "counted", str(number), by="x", text="x" * 1500)
        api.get_item(TableName="counted", Key=key)
        for side, call in (("Read", api.get_item), ("Write", api.delete_item)):
            try:
                call(TableName="narrow", Key=key)
            except api.exceptions.ClientError as error:
                assert "Throttling" in str(error)
                throttled[side] += 1
    error_of(api.get_item, TableName="counted", Key={"other": {"S": "0"}})
    error_of(api.delete_item, TableName="counted", Key=key, ConditionExpression="attribute_not_exists(pk)")
    table.sums_to("ConsumedWriteCapacityUnits", 42)
    table.sums_to("ConsumedReadCapacityUnits", 10)
    table.sums_to("ConditionalCheckFailedRequests", 1)
    by.sums_to("ConsumedWriteCapacityUnits", 40)
    puts.sums_to("SuccessfulRequestLatency", 20, "SampleCount")
    everything.sums_to("UserErrors", 1)
    for side, count in throttled.items():
        assert count
        narrow.sums_to(f"{side}ThrottleEvents", count)
    assert table.values("ProvisionedReadCapacityUnits") == []
    line = b'metric="ConsumedReadCapacityUnits",dimensions="TableName=counted"} 0'
    until(
        lambda: line in urllib.request.urlopen(f"http://127.0.0.1:{region.api_port}/metrics").read(),
        40,
        "the page has it",
        pause=1,
    )


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_an_instance_reports_its_load(region, engine):
    rds, is_postgres = Rds(region), engine == "postgres"
    made = rds.create(engine, Engine=engine, DBInstanceClass="db.t3.micro", BackupRetentionPeriod=0)
    database, watch = (
        (Database if is_postgres else MysqlDatabase)(region, made),
        Watch(region, "AWS/RDS", DBInstanceIdentifier=engine),
    )
    watch.reaches("DatabaseConnections", 0)
    watch.reaches("CPUUtilization", 0, 3)
    database.ask("create table t as select 1 as n")
    with ThreadPoolExecutor() as pool, database.connect() as holder, database.connect() as other:
        holder.execute("begin")
        holder.execute("update t set n = 2")
        waiter = pool.submit(database.ask, "update t set n = 3")
        for name, value in (("DatabaseConnections", 3), ("BlockedTransactions", 1), ("DBLoad", 1)):
            watch.reaches(name, value)
        holder.execute("commit")
        waiter.result()
        holder.execute("begin")
        holder.execute("select * from t")
        before = (
            max(
                watch.values(
                    aging := "MaximumUsedTransactionIDs" if is_postgres else "RollbackSegmentHistoryListLength"
                )[-1:]
            )
            * is_postgres
        )
        for _ in range(200):
            other.execute("update t set n = n + 1")
        watch.reaches(aging, before + 200, before + 300)
    busy = (
        "select count(md5(n::text)) from generate_series(1, 500000) n"
        if is_postgres
        else "do benchmark(2000000, md5(1))"
    )
    until(
        lambda: database.ask(busy) != 0 and max(watch.values("CPUUtilization")[-2:]) > 5,
        40,
        "the engine is busy",
        pause=0,
    )
    watch.reaches("FreeableMemory", GIB / 2, GIB - (5 << 20))
    watch.reaches("FreeStorageSpace", GIB / 10, 20 * GIB)
    watch.reaches("BufferCacheHitRatio", 50, 100)
    watch.reaches("DiskQueueDepth", 0)
    uptime = watch.values("EngineUptime")
    assert uptime[-1] - uptime[0] == pytest.approx(time.time() - watch.since, abs=8)
    assert watch.values("ReadLatency") and watch.values("ReplicaLag") == []
    rds.ask_delete(engine)


def test_caches_report_their_load(region):
    caches = Caches(region)
    server = connect(caches.create_group("hot", replicas=1)["NodeGroups"][0]["PrimaryEndpoint"])
    primary, replica = (
        Watch(region, "AWS/ElastiCache", CacheClusterId=f"hot-00{n}", CacheNodeId="0001") for n in (1, 2)
    )
    for number in range(30):
        server.get(number)
        server.set(number, "x" * 1_000_000)
    server.mget(range(12))
    primary.sums_to("CacheMisses", 30)
    primary.sums_to("CacheHits", 12)
    replica.reaches("CurrItems", 30)
    replica.reaches("ReplicationLag", 0, 1)
    info = server.info()
    full = 100 * info["used_memory"] / info["maxmemory"]
    primary.reaches("DatabaseMemoryUsagePercentage", full * 0.6, full * 1.4)
    primary.reaches("CurrConnections", 1)
    busy = "for i = 1, 1e7 do end return 1"
    until(lambda: server.eval(busy, 0) and primary.values("EngineCPUUtilization")[-1] > 10, 40, "it is busy", pause=0)
    caches.delete_group("hot", wait=False)

    node = memcached(caches.create_memcached("small", nodes=1)["CacheNodes"][0]["Endpoint"])
    watch, count = Watch(region, "AWS/ElastiCache", CacheClusterId="small"), 7
    for number in range(count):
        node.get(str(number))
    watch.sums_to("GetMisses", count)
    watch.reaches("Evictions", 0)
    assert watch.values("EngineCPUUtilization") == []


def test_an_alarm_follows_its_metric_and_calls_a_webhook_until_it_answers(region, hook):
    api, topics = client(region, "cloudwatch"), ["arn:aws:sns:us-east-1:123456789012:ops"]
    put_alarm(region, 'say "hi"', Period=5, AlarmActions=topics, OKActions=topics)
    for value, state in ((9, "ALARM"), (0, "OK")):
        until(
            lambda v=value, s=state: send(api, "Errors", v) or api.describe_alarms(StateValue=s)["MetricAlarms"],
            40,
            state,
            pause=0.5,
        )
    until(
        lambda: len(api.describe_alarm_history(HistoryItemType="Action")["AlarmHistoryItems"]) == 3,
        40,
        "all is delivered",
    )
    assert [(call["AlarmName"], call["NewStateValue"]) for call in hook.calls] == [
        ('say "hi"', state) for state in ("ALARM", "ALARM", "OK")
    ]
    history = str(api.describe_alarm_history(AlarmName='say "hi"')["AlarmHistoryItems"])
    assert "from ALARM to OK" in history and "500" in history and "token" not in history
    assert api.describe_alarms_for_metric(Namespace="Shop", MetricName="Errors")["MetricAlarms"]


def test_acknowledged_points_outlast_the_disk_of_each_zone_and_a_power_cut(region):
    api, at = client(region, "cloudwatch"), int(time.time()) - 86_400
    files = {zone: region.node_folder(f"us-east-1{zone}-1") / "metrics" / f"{at // 3600}.v1" for zone in "abc"}
    for zone, file in files.items():
        region.zone("kill", f"us-east-1{zone}")
        shutil.rmtree(file.parent)
        send(api, "Kept", 1, Timestamp=at)
        region.zone("start", f"us-east-1{zone}")
        until(lambda file=file: file.exists() and file.stat().st_size > 20, 40, "the zone has fetched the hour")
    disasters.cut_power(region)
    region.start()
    asked = {"Namespace": "Shop", "MetricName": "Kept", "StartTime": at, "EndTime": at + 1, "Period": 60}
    assert client(region, "cloudwatch").get_metric_statistics(**asked, Statistics=["Sum"])["Datapoints"][0]["Sum"] == 3


@pytest.mark.timeout(480)
@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse")
def test_newest_postgres_reports_reads_writes_deadlocks_and_lags(region):
    region.run("engine", "add", "--no-trial", "--root", str(roots.made("sid-postgres")))
    rds, clusters = Rds(region), Clusters(region)
    until(
        lambda: rds.api.describe_db_engine_versions(Engine="postgres", EngineVersion="18")["DBEngineVersions"],
        60,
        "18 is offered",
    )
    database = Database(region, rds.create("newest", EngineVersion="18", DBInstanceClass="db.t3.micro"))
    rds.replica("behind", "newest")
    watch = Watch(region, "AWS/RDS", DBInstanceIdentifier="newest")
    watch.reaches("ReadIOPS", 0)
    # Ten thousand pages, most of which bypass the cache.
    for sql in (
        "create table t as select n, repeat('x', 1900) from generate_series(1, 40000) n",
        "checkpoint",
        "select count(*) from t",
    ):
        database.ask(sql)
    for side in ("Read", "Write"):
        until(lambda side=side: 5_000 < sum(watch.values(f"{side}IOPS")) < 40_000, 40, f"the pages of {side}IOPS")
        assert max(watch.values(f"{side}Throughput")) == pytest.approx(8192 * max(watch.values(f"{side}IOPS")))
        watch.reaches(f"{side}Latency", 1e-9, 0.1)
    with ThreadPoolExecutor() as pool, database.connect() as one, database.connect() as other:
        for number, session in enumerate((one, other)):
            session.execute(f"begin; select pg_advisory_xact_lock({number})")
        crossed = [
            pool.submit(session.execute, f"select pg_advisory_xact_lock({n})") for n, session in enumerate((other, one))
        ]
        assert sum(call.exception() is not None for call in crossed) == 1
    watch.reaches("Deadlocks", 0.5, 2)
    watch.reaches("SwapUsage", 0)
    Watch(region, "AWS/RDS", DBInstanceIdentifier="behind").reaches("ReplicaLag", 0, 5)
    source = clusters.create("source", members=2)["DBClusterArn"]
    clusters.api.create_db_cluster(
        DBClusterIdentifier="copy", Engine=clusters.ENGINE, ReplicationSourceIdentifier=source
    )
    clusters.begin("copy")
    Watch(region, "AWS/RDS", DBClusterIdentifier="source", Role="READER").reaches("AuroraReplicaLag", 0, 1000)
    copy = Watch(region, "AWS/RDS", DBClusterIdentifier="copy", Role="WRITER")
    copy.reaches("AuroraBinlogReplicaLag", 0, 5)
    clusters.api.delete_db_instance(DBInstanceIdentifier="source-2")
    clusters.api.delete_db_instance(DBInstanceIdentifier="source-1")
    copy.reaches("AuroraBinlogReplicaLag", -1)


def test_a_table_without_a_quorum_reports_system_errors_afterwards(region):
    api = dynamodb(region, retries={"total_max_attempts": 1}, read_timeout=60)
    make_table(api, "alone")
    watch = Watch(region, "AWS/DynamoDB", TableName="alone", Operation="PutItem")
    for zone in "ab":
        region.zone("kill", f"us-east-1{zone}")
    assert error_of(put, api=api, table="alone", pk="a")[1] >= 500
    assert error_of(send, api=watch.api, name="m", value=1)[0] == "ServiceUnavailable"
    for zone in "ab":
        region.zone("start", f"us-east-1{zone}")
    until(watch.api.list_metrics, 40, "the history answers", quiet=(watch.api.exceptions.ClientError,))
    watch.sums_to("SystemErrors", 1)
