"""Events reach webhooks and SNS, and logs reach CloudWatch Logs."""

import json
import time

import pytest

from harness import faults
from harness.access import arn
from harness.aws import Rds, client
from harness.caches import Caches, connect, primary_of
from harness.database import Database
from harness.host_region import HOSTS, needs_hosts, three_hosts
from harness.mysql import MysqlDatabase
from harness.page import CLIENT
from harness.poll import until
from harness.stacks import WITH_TOOLS
from harness.watch import Watch
from harness.webhook import webhook

pytestmark = [pytest.mark.timeout(600), pytest.mark.rotates("runs moto, or three hosts")]
FAILOVERS = {"SubscriptionName": "failovers", "SourceType": "db-instance", "EventCategories": ["failover"]}


def numbers(messages):
    return list(dict.fromkeys(it["Event ID"][-4:] for it in messages if "Event ID" in it))


@pytest.mark.always("README: notifications")
def test_subscribed_events_wait_for_their_webhook_and_arrive_in_order(make_region):
    with webhook() as hook:
        region = make_region(**{"alarm_webhooks.ops": hook.url})
        region.start()
        rds, caches, topic = Rds(region), Caches(region), arn("sns", "ops")
        rds.api.create_event_subscription(**FAILOVERS, SnsTopicArn=topic)
        rds.api.create_event_subscription(SubscriptionName="off", SnsTopicArn=topic, Enabled=False)
        rds.api.create_event_subscription(
            SubscriptionName="other", SnsTopicArn=topic, SourceType="db-instance", SourceIds=["other"]
        )
        caches.create_group("carts", replicas=1, NotificationTopicArn=topic)
        shop = rds.create("shop", MultiAZ=True, Tags=[{"Key": "team", "Value": "shop"}])
        caches.delete_group("carts")
        until(
            lambda: {"ElastiCache:DeleteCacheClusterComplete": "carts"} in hook.messages,
            60,
            "the deletion is published",
        )
        assert {"ElastiCache:CreateReplicationGroupComplete": "carts"} in hook.messages
        hook.takes = lambda _sender: False
        region.zone("kill", faults.wait_in_sync(region, "shop")[0])
        until(lambda: len(hook.refused) > 2, 60, "it is tried again")
        hook.takes = lambda _sender: True
        until(lambda: "0049" in numbers(hook.messages), 60, "the failover is published")
        assert numbers(hook.messages) == ["0013", "0049"]
        assert (hook.messages[-1]["Source ARN"], hook.messages[-1]["Tags"]) == (shop["DBInstanceArn"], {"team": "shop"})
        region.close()


def test_settings_without_a_receiver_are_named_as_without_effect(make_region):
    with webhook() as hook:
        region = make_region(**{"alarm_webhooks.ops": hook.url})
        region.start()
        rds = Rds(region)
        for name in ("ops", "nobody"):
            rds.api.create_event_subscription(SubscriptionName=name, SnsTopicArn=arn("sns", name))
            Caches(region).create_group(f"to-{name}", replicas=0, NotificationTopicArn=arn("sns", name))
        rds.create("shop", EnableCloudwatchLogsExports=["postgresql"])
        settings = {"SnsTopicArn", "NotificationTopicArn", "EnableCloudwatchLogsExports"}
        named = {(name, it) for name, idle in region.status()["without_effect"].items() for it in settings & set(idle)}
        assert named == {
            ("event subscription nobody", "SnsTopicArn"),
            ("to-nobody", "NotificationTopicArn"),
            ("shop", "EnableCloudwatchLogsExports"),
        }
        findings = region.run("doctor", "--config", region.config).stdout
        assert "events or logs of: event subscription nobody, shop, to-nobody." in findings
        region.close()


def test_a_cache_reports_the_nodes_that_join_and_leave_it(make_region):
    with webhook() as hook:
        region = make_region(**{"alarm_webhooks.ops": hook.url})
        region.start()
        caches = Caches(region)
        caches.create_memcached("pages", nodes=1, NotificationTopicArn=arn("sns", "ops"))
        for change in ({"NumCacheNodes": 2}, {"NumCacheNodes": 1, "CacheNodeIdsToRemove": ["0002"]}):
            caches.api.modify_cache_cluster(CacheClusterId="pages", ApplyImmediately=True, **change)
            caches.wait_cluster("pages")
        names = ("CacheClusterProvisioningComplete", "AddCacheNodeComplete", "RemoveCacheNodeComplete")
        expected = [{f"ElastiCache:{name}": "pages"} for name in names]
        until(lambda: expected[-1] in hook.messages, 60, "the removal is published")
        assert [it for it in hook.messages if it in expected] == expected
        region.close()


@needs_hosts
def test_another_host_sends_the_message_of_one_that_died_while_sending():
    with three_hosts() as region, webhook(CLIENT) as hook:
        rds = Rds(region.create(f'alarm_webhooks.ops = "{hook.url}"'))
        rds.api.create_event_subscription(**FAILOVERS, SnsTopicArn=arn("sns", "ops"))
        rds.create("shop", MultiAZ=True)
        faults.wait_in_sync(region, "shop")
        died = {}

        def kill_the_first(sender):
            if not died:
                died[sender] = time.monotonic()
                region.kill(sender)
            return sender not in died

        hook.takes = kill_the_first
        rds.api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)
        until(lambda: hook.messages, 60, "another host sends it")
        ((sender, at),) = died.items()
        print(f"sent again after {time.monotonic() - at:.1f} s")
        assert sender in HOSTS and numbers(hook.messages)[0] == "0013"


def test_events_and_logs_reach_the_forwarded_services(make_region):
    region = make_region(wrapper=WITH_TOOLS)
    region.options = ["--test", "--with", "moto"]
    region.start()
    rds, (sns, sqs, logs) = Rds(region), (client(region, name) for name in ("sns", "sqs", "logs"))
    topic, queue = sns.create_topic(Name="ops")["TopicArn"], sqs.create_queue(QueueName="ops")["QueueUrl"]
    only_creations = {"FilterPolicy": json.dumps({"EventID": ["RDS-EVENT-0005"]})}
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=topic.replace(":sns:", ":sqs:"), Attributes=only_creations)
    rds.api.create_event_subscription(SubscriptionName="all", SnsTopicArn=topic)

    def logged(group, words):
        def found():
            return [it for it in logs.filter_log_events(logGroupName=group)["events"] if words in it["message"]]

        return until(found, 90, f"{group} has {words!r}", quiet=(logs.exceptions.ResourceNotFoundException,), pause=0.5)

    shop = Database(region, rds.create("shop", MultiAZ=True, EnableCloudwatchLogsExports=["postgresql"]))
    envelope = json.loads(
        until(lambda: sqs.receive_message(QueueUrl=queue).get("Messages"), 60, "it is published")[0]["Body"]
    )
    assert (envelope["Subject"], json.loads(envelope["Message"])["Event Message"]) == (
        "RDS Notification Message",
        "DB instance created",
    )
    for word in ("before", "after"):
        _, standby = faults.wait_in_sync(region, "shop")
        shop.ask(f"do $$ begin raise warning E'{word}\\nit'; end $$")
        logged("/aws/rds/instance/shop/postgresql", f"{word}\n\tit")
        rds.wait_available("shop")
        rds.api.reboot_db_instance(DBInstanceIdentifier="shop", ForceFailover=True)
        faults.wait_primary(region, "shop", standby)
    assert logged("/aws/rds/instance/shop/postgresql", "before\n")[0]["logStreamName"] == "shop"

    with MysqlDatabase(region, rds.create("maria", Engine="mariadb", EnableCloudwatchLogsExports=["error"])).connect():
        logged("/aws/rds/instance/maria/error", "ready for connections")

    deliveries = [
        {
            "LogType": kind,
            "LogFormat": "json",
            "DestinationType": "cloudwatch-logs",
            "DestinationDetails": {"CloudWatchLogsDetails": {"LogGroup": kind}},
        }
        for kind in ("slow-log", "engine-log")
    ]
    group = Caches(region).create_group("carts", replicas=1, LogDeliveryConfigurations=deliveries)
    connect(primary_of(group)).eval("for i = 1, 2e7 do end", 0, "secret")
    assert json.loads(logged("slow-log", "EVAL")[0]["message"])["Command"] == "EVAL (3 more arguments)"
    assert json.loads(logged("engine-log", "Ready to accept")[0]["message"])["LogLevel"] == "NOTICE"
    region.close()


def test_a_failing_receiver_of_logs_holds_up_nobody_and_the_dropped_text_is_counted(make_region):
    with webhook() as hook:
        region = make_region(scaling_minute_s=1, **{"forward.logs.url": hook.url})
        region.start()
        shop = Database(region, Rds(region).create("shop", EnableCloudwatchLogsExports=["postgresql"]))
        watch = Watch(region, "Quorate/Delivery", Destination="/aws/rds/instance/shop/postgresql")
        watch.reaches("Dropped", 0)
        hook.takes = lambda _sender: False
        shop.ask(
            "do $$ begin for n in 1..1400 loop raise log '%', repeat('x', 100000); end loop; raise log 'last'; end $$"
        )
        watch.reaches("FailedAttempts", 1)

        def kept_bytes():
            files = Rds(region).api.describe_db_log_files(DBInstanceIdentifier="shop")["DescribeDBLogFiles"]
            return sum(it["Size"] for it in files)

        until(lambda: kept_bytes() < 100e6, 120, "the log is trimmed", pause=1)
        hook.takes = lambda _sender: True
        until(lambda: "LOG:  last" in str(hook.messages[-3:]), 200, "the end arrives", pause=1)
        delivered = sum(len(event["message"]) for it in hook.messages for event in it["logEvents"])
        assert delivered + sum(watch.values("Dropped", "Sum")) == pytest.approx(140e6, rel=0.02)
        region.close()
