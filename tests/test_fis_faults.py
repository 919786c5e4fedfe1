"""Experiments break real databases and are undone, and the metrics page has what dashboard and alerts read."""

import re
import urllib.request

import pytest
import redis

from harness import processes
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches, connect, primary_of
from harness.database import Database
from harness.dynamodb import dynamodb, put
from harness.fis import Fis, put_alarm, stopped_by, target
from harness.global_tables import EU, US, all_hold, make_global, values
from harness.ledger import Ledger
from harness.monitoring import metrics_in_use, promtool
from harness.poll import holds, until
from harness.region import ROOT

pytestmark = pytest.mark.rotates("plays rounds of faults")

CHAOS = {"chaos": "yes"}
TAGS = [{"Key": "chaos", "Value": "yes"}]
PAUSE = "aws:dynamodb:global-table-pause-replication"
POWER = "aws:elasticache:replicationgroup-interrupt-az-power"


@pytest.fixture(scope="module")
def region(make_region):
    """Two regions, with one resource of each kind and a cache that no experiment names."""
    region = make_region(names=(US, EU))
    region.start()
    rds, caches = Rds(region), Caches(region)
    rds.ask_create("orders", MultiAZ=True, Tags=TAGS)
    caches.create_group("carts", wait=False, Tags=TAGS)
    caches.create_group("spared", wait=False)
    Clusters(region).create("books", members=2, Tags=TAGS)
    make_global("scores", dynamodb(region), dynamodb(region, name=EU), Tags=TAGS)
    rds.wait_available("orders")
    caches.wait_group("carts")
    caches.wait_group("spared")
    return region


@pytest.fixture(scope="module")
def fis(region):
    return Fis(region)


def lasting(action, key, name, duration):
    return {"actionId": action, "parameters": {"duration": duration}, "targets": {key: name}}


def in_zone(zone):
    return target(
        "aws:elasticache:replicationgroup", resourceTags=CHAOS, parameters={"availabilityZoneIdentifier": zone}
    )


def node_in(region, group, zone):
    """A client of the group's cache node in a zone."""
    members = Caches(region).group(group)["NodeGroups"][0]["NodeGroupMembers"]
    member = next(member for member in members if member["PreferredAvailabilityZone"] == zone)
    return connect(member["ReadEndpoint"], socket_timeout=1, retry=None)


def primary_zone(region, group):
    members = Caches(region).group(group)["NodeGroups"][0]["NodeGroupMembers"]
    return next(member["PreferredAvailabilityZone"] for member in members if member["CurrentRole"] == "primary")


def cuts(region):
    return region.run("link", "list").stdout.count("cut")


def answers(node):
    try:
        return node.ping()
    except (redis.ConnectionError, redis.TimeoutError):
        return False


def page(region):
    with urllib.request.urlopen(f"http://127.0.0.1:{region.api_port}/metrics", timeout=10) as answer:
        return answer.read().decode()


def shows(region, *lines):
    until(lambda: set(lines) <= set(page(region).splitlines()), 30, f"the page has {lines}", pause=0.5)


@pytest.mark.needs("promtool")
def test_the_page_has_every_metric_that_dashboard_and_alerts_name(region):
    def sampled():
        return set(re.findall(r"^quorate_\w+", page(region), re.MULTILINE))

    until(lambda: sampled() >= metrics_in_use(), 60, "each metric has a sample", pause=0.5)
    kinds = {"orders": "db-instance", "books": "db-cluster", "carts": "cache", "scores": "table"}
    for name, copies in {"orders": 2, "books": 8, "carts": 3}.items():
        shows(region, f'quorate_resource_ready_copies{{region="{US}",kind="{kinds[name]}",id="{name}"}} {copies}')
    shows(region, *(f'quorate_resource_takes_writes{{region="{US}",kind="{k}",id="{n}"}} 1' for n, k in kinds.items()))

    text = page(region)
    manual = (ROOT / "docs" / "how-to/monitoring.md").read_text()
    assert not [name for name in re.findall(r"# TYPE quorate_(\w+)", text) if f"`{name}`" not in manual]
    # Names in milliseconds were released, and Prometheus prefers seconds.
    linted = promtool("check", "metrics", stdin=text, expect=3)
    assert not [line for line in linted.splitlines() if line and 'instead of "milliseconds"' not in line]


@pytest.mark.always("README: faults from FIS")
def test_a_reboot_with_failover_moves_the_primary_and_loses_no_commit(region, fis):
    rds = Rds(region)
    before = rds.wait_available("orders")
    force = {"forceFailover": "true"}
    actions = {
        "boot": {"actionId": "aws:rds:reboot-db-instances", "parameters": force, "targets": {"DBInstances": "db"}}
    }
    filters = [{"path": "MultiAZ", "values": ["true"]}, {"path": "Engine", "values": ["postgres"]}]
    targets = {"db": target("aws:rds:db", resourceTags=CHAOS, filters=filters)}

    preview = fis.start(actions, mode="skip-all", targets=targets)
    fis.ended(preview, "completed")
    assert (fis.states(preview), list(fis.resolved(preview))) == ({"boot": "skipped"}, ["orders"])

    with Ledger(Database(region, before), writers=1) as ledger:
        ledger.wait_for_more()
        experiment = fis.start(actions, targets=targets)
        reason = fis.ended(experiment, "completed")
        ledger.wait_for_more()
        ledger.check()
    old, new = before["AvailabilityZone"], rds.describe("orders")["AvailabilityZone"]
    assert f"Verdict: passed. orders failed over from {old} to {new}. It took no writes for " in reason
    assert "2 of 2 copies" in reason
    assert int(fis.resolved(experiment)["orders"]["withoutWritesMilliseconds"]) > 0


def test_a_refusal_of_rds_fails_the_experiment_in_its_words(region, fis):
    arn = Clusters(region).instance("books-1")["DBInstanceArn"]
    force = {"forceFailover": "true"}
    actions = {
        "boot": {"actionId": "aws:rds:reboot-db-instances", "parameters": force, "targets": {"DBInstances": "db"}}
    }
    reason = fis.ended(fis.start(actions, targets={"db": target("aws:rds:db", resourceArns=[arn])}), "failed")
    assert "books-1 was not hit. RebootDBInstance was refused with " in reason


def test_the_power_scenario_hits_only_its_targets_and_skips_ec2(region, fis):
    caches, clusters = Caches(region), Clusters(region)
    zone, writer = primary_zone(region, "carts"), clusters.writer("books")
    hit, spared = node_in(region, "carts", zone), node_in(region, "spared", zone)
    with connect(primary_of(caches.group("carts"))) as primary:
        assert primary.set("cart", "pear") and primary.wait(2, 2_000) == 2
    runs = hit.info("server")["run_id"], spared.info("server")["run_id"]
    writer_zone = {"writerAvailabilityZoneIdentifiers": clusters.zone(writer)}
    experiment = fis.start(
        {
            "Stop-Instances": {"actionId": "aws:ec2:stop-instances", "targets": {"Instances": "EC2"}},
            "Launches": lasting("aws:ec2:api-insufficient-instance-capacity-error", "Roles", "IAM", "PT30M"),
            "RDS": {
                "actionId": "aws:rds:failover-db-cluster",
                "targets": {"Clusters": "RDS"},
                "startAfter": ["Launches"],
            },
            "Cache": lasting(POWER, "ReplicationGroups", "Cache", "PT8S"),
        },
        targets={
            "EC2": target(
                "aws:ec2:instance", resourceTags=CHAOS, filters=[{"path": "State.Name", "values": ["running"]}]
            ),
            "IAM": target("aws:iam:role", resourceArns=[]),
            "RDS": target("aws:rds:cluster", resourceTags=CHAOS, parameters=writer_zone),
            "Cache": in_zone(zone),
        },
        experimentOptions={"accountTargeting": "single-account", "emptyTargetResolutionMode": "skip"},
    )
    until(lambda: not answers(hit), 20, "the cache node is silent")
    assert spared.ping()

    reason = fis.ended(experiment, "completed")
    assert fis.states(experiment) == {
        "Stop-Instances": "skipped",
        "Launches": "skipped",
        "RDS": "completed",
        "Cache": "completed",
    }
    assert "Verdict: passed." in reason and f"carts failed over from {zone}" in reason and "books failed over" in reason
    assert clusters.writer("books") != writer and primary_zone(region, "carts") != zone
    assert hit.get("cart") == "pear"
    assert hit.info("server")["run_id"] != runs[0] and spared.info("server")["run_id"] == runs[1]


def test_paused_replication_raises_an_alarm_which_ends_the_pause(region, fis):
    us, eu = dynamodb(region), dynamodb(region, name=EU)
    dimensions = [{"Name": "TableName", "Value": "scores"}, {"Name": "ReceivingRegion", "Value": EU}]
    alarm = put_alarm(
        region, "waiting", Namespace="AWS/DynamoDB", MetricName="PendingReplicationCount", Dimensions=dimensions
    )
    experiment = fis.start(
        {"pause": lasting(PAUSE, "Tables", "table", "PT1H")},
        targets={"table": target("aws:dynamodb:global-table", resourceTags=CHAOS)},
        stopConditions=stopped_by(alarm),
    )
    until(lambda: cuts(region) == 2, 20, "both ways are cut")
    put(us, "scores", "ann", v="1")
    put(eu, "scores", "bo", v="2")
    holds(lambda: (values(us, "scores"), values(eu, "scores")) == ({"ann": "1"}, {"bo": "2"}), 1.5, "nothing crosses")
    put(us, "scores", "cy", v="3")

    reason = fis.ended(experiment, "stopped")
    assert alarm in reason and "Verdict: passed." in reason and "Up to 3 writes waited" in reason
    assert "all their global tables were paused" in reason
    assert values(us, "scores") == values(eu, "scores") == {"ann": "1", "bo": "2", "cy": "3"}


def test_faults_are_undone_after_a_gateway_that_died(region, fis):
    zone = f"{US}b"
    experiment = fis.start(
        {
            "pause": lasting(PAUSE, "Tables", "table", "PT1H"),
            "power": lasting(POWER, "ReplicationGroups", "cache", "PT1H"),
        },
        targets={"table": target("aws:dynamodb:global-table", resourceTags=CHAOS), "cache": in_zone(zone)},
    )
    node = node_in(region, "carts", zone)
    until(lambda: cuts(region) == 2 and not answers(node), 20, "both faults are in force")
    region.kill()
    processes.kill_all(region.folder)
    region.start()

    reason = fis.ended(experiment, "failed")
    assert reason.startswith("The gateway that ran the experiment ended.") and "undone. Verdict: none." in reason
    assert cuts(region) == 0
    us, eu = dynamodb(region), dynamodb(region, name=EU)
    put(us, "scores", "di", v="4")
    all_hold([eu], "scores", values(us, "scores"))
    until(lambda: answers(node), 60, "the cache node is back")


def test_the_page_tells_of_a_lost_zone_and_of_a_lost_quorum(region):
    region.zone("kill", f"{EU}a")
    shows(region, f'quorate_node_alive{{region="{EU}",node="{EU}a-1"}} 0', f'quorate_catalog_up{{region="{EU}"}} 1')
    region.zone("kill", f"{EU}b")
    shows(region, f'quorate_catalog_up{{region="{EU}"}} 0', f'quorate_catalog_up{{region="{US}"}} 1')
