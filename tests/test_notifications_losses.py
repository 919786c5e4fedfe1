"""Each loss of data or of protection reaches a subscriber."""

import shutil

import pytest

from harness import faults
from harness.access import arn
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches
from harness.database import Database
from harness.dynamodb import dynamodb, make_table
from harness.poll import until
from harness.watch import Watch
from harness.webhook import webhook

pytestmark = [pytest.mark.timeout(600), pytest.mark.rotates("waits until a loss has lasted")]
TOPIC = arn("sns", "ops")


@pytest.fixture
def hook():
    with webhook() as hook:
        yield hook


@pytest.fixture
def region(make_region, hook):
    region = make_region(scaling_minute_s=1, standby_replace_after_ms=600_000, **{"alarm_webhooks.ops": hook.url})
    region.start()
    Rds(region).api.create_event_subscription(
        SubscriptionName="losses", SnsTopicArn=TOPIC, EventCategories=["failure", "recovery"]
    )
    yield region
    region.close()


def hears(hook, *words):
    def has_come():
        assert any(all(word in str(message) for word in words) for message in hook.messages), hook.messages
        return True

    until(has_come, 150, f"a message has {words}", quiet=(AssertionError,))


def test_caches_say_that_they_have_lost_data(region, hook):
    caches = Caches(region)
    caches.create_group("lone", replicas=0, NotificationTopicArn=TOPIC)
    caches.create_memcached("pages", nodes=1, NotificationTopicArn=TOPIC)
    assert "lost" not in str(caches.api.describe_events()["Events"])
    faults.kill_all_nodes_and_start_them(region)
    hears(hook, "lone-001 came back with its last save")
    hears(hook, "pages node 0001 came back empty")


def test_a_lost_disk_reduces_redundancy_until_its_copies_are_rebuilt(region, hook):
    Rds(region).create("shop", MultiAZ=True)
    Clusters(region).create("books")
    Caches(region).create_group("carts", replicas=2, NotificationTopicArn=TOPIC)
    make_table(dynamodb(region), "notes")
    _, zone = faults.wait_in_sync(region, "shop")
    assert "rebuilt" not in str(Rds(region).events("shop"))
    region.zone("kill", zone)
    for name in ("shop", "books", "carts"):
        hears(hook, name, "Redundancy is reduced")
    Watch(region, "Quorate/DynamoDB").reaches("UnderReplicatedPartitions", 1, 100)
    hook.messages.clear()
    for part in ("members", "segments"):
        shutil.rmtree(faults.node_folder(region, zone) / part)
    region.zone("start", zone)
    for name in ("shop", "books"):
        hears(hook, name, "A copy is rebuilt")
    for name in ("shop", "books", "carts"):
        hears(hook, name, "Redundancy is restored")


def test_a_backup_is_overdue_while_the_archive_is_away(region, hook):
    rds = Rds(region)
    shop = Database(region, rds.create("shop", BackupRetentionPeriod=1))
    until(lambda: rds.describe("shop").get("LatestRestorableTime"), 120, "the first backup is taken")
    assert {"Backing up DB instance", "Finished DB Instance backup"} <= set(rds.events("shop"))
    archive = region.data / "archive"
    away = archive.rename(archive.with_name("away"))
    archive.touch()
    shop.ask("create table t as select 1")
    hears(hook, "shop", "The backup is overdue")
    archive.unlink()
    away.rename(archive)
    hears(hook, "shop", "The backup has caught up")
