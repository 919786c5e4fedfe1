"""Performance Insights: planted problems, the API against a counted load, and the console's page."""

import contextlib
import signal
import time
from datetime import datetime

import pytest
from playwright.sync_api import expect

from harness import faults, processes
from harness.access import User, allow, arn, denied, deny
from harness.aurora import Clusters
from harness.aws import Rds, client, error_of
from harness.browser import chromium, link, tab
from harness.console import go, panel, task
from harness.database import Database
from harness.host_region import needs_hosts, three_hosts
from harness.insights import first_finding, lately, overview, repeating
from harness.matrix import ENGINES, open_site
from harness.page import CLIENT
from harness.poll import until
from harness.webhook import webhook

pytestmark = [pytest.mark.timeout(600), pytest.mark.rotates("waits for samples"), pytest.mark.takes_turns("engine")]
LOAD = {"Metric": "db.load.avg"}
SLEEP = "select pg_sleep(?), ? as card"


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(scaling_minute_s=5)
    region.start()
    return region


@pytest.mark.parametrize("engine", ENGINES, ids=str)
def test_each_planted_problem_is_the_first_finding(make_region, engine):
    site = open_site(make_region, engine, standby_loss_ms=120_000)
    site.create(EnablePerformanceInsights=True)
    region, shop = site.region, site.shop
    shop.ask("create table orders (customer varchar(40))")
    shop.ask("insert into orders values ('ann')")
    for _ in range(16):
        shop.ask("insert into orders select * from orders")
    shop.ask("create table stock as select 1 as n")
    with repeating(shop, "select count(*) from orders where lower(customer) = 'bob'", 2):
        assert first_finding(region, "shop", "missing index") and first_finding(region, "shop", "lower(customer) = ?")

    with contextlib.ExitStack() as stack:
        holder = shop.connect()
        holder.execute("begin")
        holder.execute("update stock set n = 2")
        session = first_finding(region, "shop", "has been idle in a transaction").split()[1]
        stack.enter_context(repeating(shop, "update stock set n = n + 1", 3))
        stack.callback(holder.close)
        assert first_finding(region, "shop", "blocks 3 sessions").split()[1] == session
        region.run("top", "shop", "--end", session)
        with pytest.raises(shop.ERRORS):
            holder.execute("commit")

    _, standby = faults.wait_in_sync(region, "shop")
    pids = {*faults.engines(region, standby), *processes.postgres_of(faults.node_folder(region, standby))}

    def send(number):
        for pid in pids:
            processes.send(pid, number)

    with repeating(shop, "insert into stock values (0)", 3):

        def slow_down():
            send(signal.SIGSTOP)
            # This is the fault: the standby answers, but late.
            time.sleep(1)
            send(signal.SIGCONT)
            return "waiting for the standby" in str(overview(region, "shop")["Findings"][:1])

        until(slow_down, 90, "the standby is named")
    region.close()


@pytest.mark.always("README: Performance Insights")
def test_the_api_counts_sessions_hides_literals_and_outlives_a_zone(region):
    described = Rds(region).create("shop", MultiAZ=True, EnablePerformanceInsights=True)
    pi, named = client(region, "pi"), {"ServiceType": "RDS", "Identifier": described["DbiResourceId"]}

    def peak():
        query = {**LOAD, "GroupBy": {"Group": "db.user"}, "Filter": {"db.wait_event.name": "Timeout:PgSleep"}}
        lines = pi.get_resource_metrics(**lately(described), MetricQueries=[query])["MetricList"]
        return [max(point.get("Value", 0) for point in line["DataPoints"]) for line in lines]

    def keys(api, group):
        return api.describe_dimension_keys(**lately(described), **LOAD, GroupBy={"Group": group})["Keys"]

    with repeating(Database(region, described), "select pg_sleep(1), '4111' as card /* 4111 */", 3):
        until(lambda: peak() == [3, 3], 60, "three sessions are counted", pause=0.5)
    (most,) = pi.get_resource_metrics(
        **lately(described) | {"PeriodInSeconds": 60}, MetricQueries=[{"Metric": "db.load.max"}]
    )["MetricList"]
    assert max(point.get("Value", 0) for point in most["DataPoints"]) == 3
    (listed,) = pi.list_available_resource_metrics(**named, MetricTypes=["os"])["Metrics"]
    vcpus, _ = pi.get_resource_metrics(
        **lately(described), MetricQueries=[{"Metric": f"{listed['Metric']}.avg"}, LOAD]
    )["MetricList"]
    assert {point["Value"] for point in vcpus["DataPoints"] if "Value" in point} == {2}
    assert keys(pi, "db.session_type")[0]["Dimensions"] == {"db.session_type.name": "client backend"}
    statement = keys(pi, "db.sql")[0]["Dimensions"]
    assert statement["db.sql.statement"] == SLEEP
    assert (
        pi.get_dimension_key_details(**named, Group="db.sql", GroupIdentifier=statement["db.sql.id"])["Dimensions"][0][
            "Value"
        ]
        == SLEEP
    )
    for group in pi.list_available_resource_dimensions(**named, Metrics=["db.load"])["MetricDimensions"][0]["Groups"]:
        assert set(keys(pi, group["Group"])[0]["Dimensions"]) == {it["Identifier"] for it in group["Dimensions"]}
    assert pi.list_available_resource_metrics(**named, MetricTypes=["db"])["Metrics"][0]["Metric"] == "db.load"
    assert error_of(keys, api=pi, group="db.colour")[0] == "InvalidArgumentException"
    assert error_of(pi.get_resource_metadata, ServiceType="RDS", Identifier="db-NONE")[0] == "NotAuthorizedException"

    no_users = deny("pi:*", condition={"ForAnyValue:StringEquals": {"pi:Dimensions": "db.user.name"}})
    limited = User(region, allow("pi:DescribeDimensionKeys"), no_users).api("pi")
    assert keys(limited, "db.wait_event")
    for group in ("db.sql", "db.user"):
        denied(keys, api=limited, group=group)

    def in_cloudwatch():
        metric = {
            "Namespace": "AWS/RDS",
            "MetricName": "DBLoadNonCPU",
            "Dimensions": [{"Name": "DBInstanceIdentifier", "Value": "shop"}],
        }
        found = client(region, "cloudwatch").get_metric_statistics(
            **metric, StartTime=time.time() - 600, EndTime=time.time() + 60, Period=60, Statistics=["Maximum"]
        )
        return max((point["Maximum"] for point in found["Datapoints"]), default=0)

    until(lambda: in_cloudwatch() == 3, 60, "CloudWatch has the load", pause=0.5)
    primary, standby = faults.wait_in_sync(region, "shop")
    region.zone("kill", primary)
    faults.wait_primary(region, "shop", standby)
    assert peak() == [3, 3]
    region.zone("start", primary)


def test_autovacuum_counts_as_load(region):
    rds = Rds(region)
    database = Database(region, rds.create("vacuumed", EnablePerformanceInsights=True))
    slow = "autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1"
    database.ask(f"create table jobs with ({slow}) as select n, repeat('x', 200) from generate_series(1, 30000) n")
    database.ask("delete from jobs where n % 2 = 0")
    until(lambda: "autovacuum: VACUUM" in str(overview(region, "vacuumed")), 90, "the worker is seen", pause=1)
    rds.delete("vacuumed")


def test_auroras_commits_wait_for_the_volumes_quorum(region):
    clusters = Clusters(region)
    clusters.create("aurora", EnablePerformanceInsights=True)
    database = clusters.database("aurora")
    database.ask("create table t (n int)")
    with repeating(database, "insert into t values (1)", 3):
        first_finding(region, "aurora-1", "the volume's write quorum")
    clusters.delete("aurora")


def test_the_console_names_a_blocker_ends_it_and_marks_a_failover(region):
    database = Database(region, Rds(region).create("paged", MultiAZ=True))
    database.ask('create table "<b>stock" as select 1 as n')
    update = 'update "<b>stock" set n = 2'
    with chromium() as browser, tab(browser) as page:
        page.goto(link(region))
        go(page, "Resources", "paged", "Performance")
        task(page, "Enable Performance Insights: paged")
        expect(panel(page, "Findings")).to_contain_text("Nothing stands out.")
        holder = database.connect()
        holder.execute(f"begin; {update}")
        with repeating(database, update, 2), contextlib.closing(holder):
            expect(panel(page, "Findings")).to_contain_text("blocks 2 sessions")
            expect(panel(page, "Top statements")).to_contain_text('update "<b>stock" set n = ?')
            expect(panel(page, "Load by wait")).to_contain_text("Lock:transactionid")
            task(page, f"End the session: {holder.info.backend_pid}")
            expect(panel(page, "Findings")).not_to_contain_text("idle in a transaction")
        primary, _ = faults.wait_in_sync(region, "paged")
        region.zone("kill", primary)
        expect(panel(page, "Load by wait")).to_contain_text("failover completed")
        # The failover's start and end are too close for a label each.
        expect(panel(page, "Load by wait").get_by_role("img")).to_contain_text("\N{EN DASH}")
        region.zone("start", primary)


@needs_hosts
def test_ten_instances_on_three_hosts_keep_their_histories_and_thirty_subscribers_hear_of_a_dead_host():
    with three_hosts() as region, webhook(CLIENT) as hook:
        rds = Rds(region.create(f'alarm_webhooks.default = "{hook.url}"'))
        names = [f"shop{number}" for number in range(10)]
        for number, name in enumerate(names * 3):
            rds.api.create_event_subscription(
                SubscriptionName=f"team{number}",
                SnsTopicArn=arn("sns", name),
                SourceType="db-instance",
                SourceIds=[name],
                EventCategories=["failover"],
            )
        for name in names:
            rds.ask_create(name, MultiAZ=True, EnablePerformanceInsights=True, BackupRetentionPeriod=0)
        shops = {name: rds.wait_available(name, 300) for name in names}
        pi = client(region, "pi")

        def statements(name):
            # Autovacuum counts as load too, and a sample may catch it.
            clients = {"GroupBy": {"Group": "db.sql"}, "Filter": {"db.session_type.name": "client backend"}}
            found = pi.describe_dimension_keys(**lately(shops[name], 900), **LOAD, **clients)
            return {it["Dimensions"]["db.sql.statement"].split()[-1] for it in found["Keys"]}

        def sample(word):
            with contextlib.ExitStack() as stack:
                for name in names:
                    stack.enter_context(repeating(Database(region, shops[name]), f"select pg_sleep(0.3) {word}_{name}"))
                until(
                    lambda: all(f"{word}_{name}" in statements(name) for name in names), 90, "all are sampled", pause=1
                )

        sample("before")
        hosts = {name: region.host_of(name) for name in names}
        moved = [name for name in names if hosts[name] == hosts["shop0"]]
        region.kill(hosts["shop0"])

        def all_have_heard():
            heard = [it["Source ID"] for it in hook.messages if it["Event ID"].endswith("0049")]
            return all(heard.count(name) >= 3 for name in moved)

        until(all_have_heard, 90, "each subscriber hears of its failover")
        last = max(datetime.fromisoformat(it["Event Time"] + "Z") for it in hook.messages)
        print(f"all messages came within {time.time() - last.timestamp():.1f} s of the last event")
        sample("after")
        for name in names:
            assert statements(name) == {f"before_{name}", f"after_{name}"}
