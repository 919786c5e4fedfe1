"""Application Auto Scaling really scales tables, readers and caches. A second stands for a minute."""

import contextlib
import os
import subprocess
from datetime import UTC, datetime, timedelta

import pytest

from harness import disasters
from harness.aurora import Clusters
from harness.aws import client, error_of
from harness.caches import Caches, ClusterLedger, follow_slots
from harness.dynamodb import dynamodb, index, make_table, put, wait_active
from harness.fis import put_alarm
from harness.global_tables import change_replica, updates
from harness.ledger import Ledger
from harness.multi_host import ZONES, MultiHost
from harness.poll import holds, until
from harness.region import BINARY
from harness.watch import Watch

pytestmark = pytest.mark.rotates("waits for metrics over time")

US, EU = "us-east-1", "eu-west-1"
UNITS = {"ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}}


class Target:
    def __init__(self, region, resource, dimension, low, high, **more):
        self.api = client(region, "application-autoscaling")
        self.at = {"ServiceNamespace": dimension.split(":")[0], "ResourceId": resource, "ScalableDimension": dimension}
        self.arn = self.bound(low, high, **more)["ScalableTargetARN"]

    def bound(self, low, high, **more):
        return self.api.register_scalable_target(**self.at, MinCapacity=low, MaxCapacity=high, **more)

    def track(self, metric, value):
        policy = {"TargetValue": value, "PredefinedMetricSpecification": {"PredefinedMetricType": metric}}
        self.api.put_scaling_policy(
            **self.at,
            PolicyName=metric,
            PolicyType="TargetTrackingScaling",
            TargetTrackingScalingPolicyConfiguration=policy,
        )

    def steps(self):
        """The capacity and the status of each activity, oldest first."""
        listed = self.api.describe_scaling_activities(**self.at)["ScalingActivities"]
        return [(int(found["Description"].split()[-1][:-1]), found["StatusCode"]) for found in reversed(listed)]

    def reaches(self, capacity, load=lambda: None):
        def is_there():
            load()
            assert self.steps()[-1:] == [(capacity, "Successful")]
            return True

        until(is_there, 120, f"the capacity is {capacity}", quiet=(AssertionError,))


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(names=(US, EU), scaling_minute_s=1)
    region.start()
    return region


def table(region, name, side="Write", **more):
    make_table(dynamodb(region), name, BillingMode="PROVISIONED", **UNITS, **more)
    return Target(region, f"table/{name}", f"dynamodb:table:{side}CapacityUnits", 5, 20, Tags={"team": "a"})


def units(api, name):
    found = api.describe_table(TableName=name)["Table"]
    owners = (found, *found.get("GlobalSecondaryIndexes", []))
    return [owner["ProvisionedThroughput"][f"{side}CapacityUnits"] for owner in owners for side in ("Read", "Write")]


def test_a_table_and_its_index_follow_their_load_up_and_down(region):
    api = dynamodb(region)
    own = table(region, "busy", attributes={"by": "S"}, GlobalSecondaryIndexes=[index("by-by", "by") | UNITS])
    targets = [own, Target(region, "table/busy/index/by-by", "dynamodb:index:WriteCapacityUnits", 5, 20)]
    for target in targets:
        target.track("DynamoDBWriteCapacityUtilization", 20)
    for target in targets:
        target.reaches(20, lambda: put(api, "busy", os.urandom(4).hex(), by="x", text="x" * 3500))
    assert units(api, "busy") == [5, 20, 5, 20]
    for target in targets:
        target.reaches(5)
    assert units(api, "busy") == [5] * 4


def test_a_schedule_moves_the_bounds_and_an_alarm_takes_steps(region):
    target, watch = table(region, "planned", "Read"), client(region, "cloudwatch")
    soon = f"at({datetime.now(UTC) + timedelta(hours=9, seconds=4):%Y-%m-%dT%H:%M:%S})"
    action = {"Schedule": soon, "Timezone": "Asia/Seoul", "ScalableTargetAction": {"MinCapacity": 8}}
    target.api.put_scheduled_action(**target.at, ScheduledActionName="morning", **action)
    assert target.api.describe_scheduled_actions(**target.at)["ScheduledActions"][0].items() >= action.items()
    target.reaches(8)
    steps = [
        {"MetricIntervalUpperBound": 5, "ScalingAdjustment": 1},
        {"MetricIntervalLowerBound": 5, "ScalingAdjustment": 7},
    ]
    policy = {"AdjustmentType": "ChangeInCapacity", "StepAdjustments": steps, "Cooldown": 60}
    arn = target.api.put_scaling_policy(**target.at, PolicyName="steps", StepScalingPolicyConfiguration=policy)[
        "PolicyARN"
    ]
    put_alarm(region, "errors", Period=5, AlarmActions=[arn])
    target.reaches(
        20, lambda: watch.put_metric_data(Namespace="Shop", MetricData=[{"MetricName": "Errors", "Value": 9}])
    )
    assert [to for to, _ in target.steps()] == [8, 15, 20] and units(dynamodb(region), "planned") == [20, 5]


def test_bad_input_is_refused_and_a_refused_change_says_why(region):
    target = table(region, "strict")
    assert "less than minimum" in error_of(target.bound, low=9, high=8)[2]
    assert "between" in error_of(target.track, metric="DynamoDBWriteCapacityUtilization", value=95)[2]
    assert "only supports" in error_of(target.track, metric="RDSReaderAverageCPUUtilization", value=50)[2]
    for resource, dimension in (
        ("table/none", "dynamodb:table:ReadCapacityUnits"),
        ("cluster:none", "rds:cluster:ReadReplicaCount"),
    ):
        code, _, message = error_of(Target, region=region, resource=resource, dimension=dimension, low=1, high=2)
        assert code == "ValidationException" and "does not exist" in message
    target.bound(2_000_000_000, 2_000_000_000)
    until(lambda: target.steps() == [(2_000_000_000, "Failed")], 30, "the change has failed")
    assert "UpdateTable was refused" in str(target.api.describe_scaling_activities(**target.at))
    target.api.tag_resource(ResourceARN=target.arn, Tags={"b": "c"})
    target.api.untag_resource(ResourceARN=target.arn, TagKeys=["team"])
    assert target.api.list_tags_for_resource(ResourceARN=target.arn)["Tags"] == {"b": "c"}
    target.api.deregister_scalable_target(**target.at)
    assert error_of(target.api.deregister_scalable_target, **target.at)[0] == "ObjectNotFoundException"


def test_each_replica_of_a_provisioned_global_table_scales(region):
    us, eu, target = dynamodb(region), dynamodb(region, name=EU), table(region, "wide")
    target.api.deregister_scalable_target(**target.at)
    assert "AutoScaled" in error_of(us.update_table, TableName="wide", ReplicaUpdates=updates("Create", EU))[2]
    target.bound(5, 20)
    target.track("DynamoDBWriteCapacityUtilization", 20)
    change_replica(us, "wide", "Create", EU)
    wait_active(eu, "wide")
    until(
        lambda: (put(eu, "wide", "a", text="x" * 3500), units(eu, "wide"))[1] == [5, 20], 60, "the new replica scales"
    )
    reads = {
        "RegionName": EU,
        "ReplicaProvisionedReadCapacityAutoScalingUpdate": {"MinimumUnits": 7, "MaximumUnits": 9},
    }
    writes = {"MinimumUnits": 30, "MaximumUnits": 40}
    us.update_table_replica_auto_scaling(
        TableName="wide", ReplicaUpdates=[reads], ProvisionedWriteCapacityAutoScalingUpdate=writes
    )
    until(lambda: (units(us, "wide"), units(eu, "wide")) == ([5, 30], [7, 30]), 90, "both are within their bounds")
    replicas = eu.describe_table_replica_auto_scaling(TableName="wide")["TableAutoScalingDescription"]["Replicas"]
    assert {
        it["RegionName"]: it["ReplicaProvisionedReadCapacityAutoScalingSettings"].get("MinimumUnits") for it in replicas
    } == {US: None, EU: 7}
    wait_active(us, "wide")
    us.update_table(TableName="wide", BillingMode="PAY_PER_REQUEST")
    until(lambda: units(eu, "wide") == [0, 0], 60, "the other replica is on demand")
    put(eu, "wide", "b")


@pytest.mark.timeout(480)
def test_shards_follow_memory_and_replicas_their_bounds_without_losing_a_write(region):
    caches = Caches(region)
    group = caches.create_group("keys", NumNodeGroups=1, ReplicasPerNodeGroup=1, ClusterMode="enabled")
    shards, replicas = (
        Target(region, "replication-group/keys", f"elasticache:replication-group:{what}", 1, 2)
        for what in ("NodeGroups", "Replicas")
    )
    shards.track("ElastiCacheDatabaseCapacityUsageCountedForEvictPercentage", 8)
    with ClusterLedger(group, writers=1, pause=0.05) as ledger:
        for number in range(40):
            follow_slots(group).set(number, "x" * 1_000_000)
        shards.reaches(2)
        assert len(caches.group("keys")["NodeGroups"]) == 2
        follow_slots(group).delete(*range(40))
        shards.reaches(1)
        replicas.bound(2, 2)
        replicas.reaches(2)
        replicas.track("ElastiCacheReplicaEngineCPUUtilization", 60)
        replicas.bound(1, 2)
        replicas.reaches(1)
        ledger.wait_for_more()
    assert not ledger.lost() and len(caches.group("keys")["MemberClusters"]) == 2
    caches.delete_group("keys")


@pytest.mark.timeout(480)
@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse")
def test_readers_follow_connections_and_none_is_added_twice_after_a_power_cut(region):
    clusters = Clusters(region)
    clusters.create("shop", members=2)
    target = Target(region, "cluster:shop", "rds:cluster:ReadReplicaCount", 0, 4)
    with Ledger(clusters.database("shop"), writers=1, pause=0.1) as ledger:
        with contextlib.ExitStack() as sessions:
            for _ in range(6):
                sessions.enter_context(clusters.database("shop", reader=True).connect())
            target.track("RDSReaderAverageDatabaseConnections", 4)
            target.reaches(2)
        target.reaches(1)
    ledger.check()
    assert clusters.readers("shop") == ["shop-2"]
    target.bound(2, 4)
    until(lambda: len(target.steps()) == 3, 30, "an activity has begun", pause=0)
    disasters.cut_power(region)
    region.start()
    target.api, clusters = client(region, "application-autoscaling"), Clusters(region)
    target.reaches(2)
    holds(lambda: len(clusters.readers("shop")) == 2 and len(target.steps()) == 3, 3, "one reader was added")


def test_two_gateways_act_once_while_the_leader_and_one_of_them_die():
    with contextlib.closing(MultiHost(gateways=("gw1", "gw2"), scaling_minute_s=1)) as hosts:
        hosts.lay_out()
        for zone in ZONES:
            hosts.start_node(zone, join=True)
        for name in hosts.api_ports:
            hosts.start_gateway(name, join=True)
        hosts.run("keys", "create")
        hosts.run("wait")
        target, watch = table(hosts, "twice"), client(hosts, "cloudwatch")
        policy = {
            "AdjustmentType": "ChangeInCapacity",
            "StepAdjustments": [{"MetricIntervalLowerBound": 0, "ScalingAdjustment": 1}],
            "Cooldown": 120,
        }
        arn = target.api.put_scaling_policy(**target.at, PolicyName="one", StepScalingPolicyConfiguration=policy)[
            "PolicyARN"
        ]
        # The table's own capacity is always above 1, and both gateways report it.
        metric = {
            "Namespace": "AWS/DynamoDB",
            "MetricName": "ProvisionedReadCapacityUnits",
            "Dimensions": [{"Name": "TableName", "Value": "twice"}],
        }
        put_alarm(hosts, "always", **metric, AlarmActions=[arn])
        reported = Watch(hosts, "AWS/DynamoDB", TableName="twice")
        for count, victim in ((4, hosts.status()["leader"][-3]), (9, "gw2")):
            until(lambda count=count: len(target.steps()) >= count, 90, "it scales")
            hosts.kill_process(victim)
        target.reaches(20)
        assert target.steps() == [(to, "Successful") for to in range(6, 21)]
        assert len(watch.describe_alarm_history(HistoryItemType="StateUpdate")["AlarmHistoryItems"]) == 1
        assert set(reported.values("ProvisionedReadCapacityUnits", "Sum")) == {5}


def test_the_drill_plots_capacity_beside_use():
    ran = subprocess.run([BINARY, "drill", "scaling"], capture_output=True, text=True, timeout=200, check=False)
    assert "Capacity followed the load. 0 of" in ran.stdout and "4 of  10  ####     |" in ran.stdout, (
        ran.stdout + ran.stderr
    )
    assert ran.returncode == 0
