"""DynamoDB's Contributor Insights against a counted load."""

import time

import pytest

from harness.access import User, allow, arn, denied
from harness.aws import client, error_of
from harness.dynamodb import definitions, dynamodb, eventually, index, make_table, put
from harness.host_region import HOSTS, needs_hosts, three_hosts
from harness.stacks import Stack, table

pytestmark = pytest.mark.rotates("waits for reports")


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(scaling_minute_s=1)
    region.start()
    return region


def enable(api, **named):
    """The rules, by their kinds."""
    api.update_contributor_insights(**named, ContributorInsightsAction="ENABLE")
    return {
        name.split("-")[1]: name for name in api.describe_contributor_insights(**named)["ContributorInsightsRuleList"]
    }


def report(watch, rule):
    """The total, and the first key with its value."""
    found = watch.get_insight_rule_report(RuleName=rule, StartTime=time.time() - 600, EndTime=time.time(), Period=60)
    return [
        found["AggregateValue"],
        *((*it["Keys"], it["ApproximateAggregateValue"]) for it in found["Contributors"][:1]),
    ]


@pytest.mark.always("README: Contributor Insights")
def test_the_hottest_and_the_most_throttled_key_come_first(region):
    api, watch = dynamodb(region, retries={"total_max_attempts": 1}), client(region, "cloudwatch")
    make_table(api, "carts", sort="sk", attributes={"shop": "S"}, GlobalSecondaryIndexes=[index("by-shop", "shop")])
    rules, of_index = enable(api, TableName="carts"), enable(api, TableName="carts", IndexName="by-shop")
    for number in range(60):
        put(api, "carts", str(number), sk="a", shop="north")
    # A period keeps only its 25 hottest keys. If it ended after the first reads, these writes would outrank them.
    eventually(lambda: report(watch, rules["PKC"])[0], 180, "the writes")
    for _ in range(10):
        api.get_item(TableName="carts", Key={"pk": {"S": "hot"}, "sk": {"S": "b"}}, ConsistentRead=True)
        api.execute_statement(Statement="select * from carts where pk = 'hot'", ConsistentRead=True)
    eventually(lambda: report(watch, rules["PKC"]), [200, ("hot", 20)], "the partition keys")
    eventually(lambda: report(watch, rules["SKC"]), [190, ("hot", "b", 10)], "the items")
    eventually(lambda: report(watch, of_index["PKC"]), [180, ("north", 180)], "the index's keys")
    assert report(watch, rules["PKT"]) == [0] and set(of_index) == {"PKC", "PKT"}

    make_table(api, "narrow", OnDemandThroughput={"MaxWriteRequestUnits": 1})
    rule, throttled = enable(api, TableName="narrow")["PKT"], 0
    while throttled < 5:
        try:
            put(api, "narrow", "greedy")
        except api.exceptions.ClientError as error:
            assert "Throttling" in str(error)
            throttled += 1
    limited = User(region, allow("cloudwatch:*", arn("cloudwatch", f"insight-rule/{rule}"))).api("cloudwatch")
    eventually(lambda: report(limited, rule), [5, ("greedy", 5)], "the throttled keys")
    denied(report, watch=limited, rule=rules["PKC"])
    api.update_contributor_insights(TableName="narrow", ContributorInsightsAction="DISABLE")
    assert error_of(report, watch=watch, rule=rule)[1] == 404


def test_a_stack_enables_it_and_drops_an_index_that_has_it(region):
    stack, api = Stack(region, "ranked"), dynamodb(region)
    on = {"ContributorInsightsSpecification": {"Enabled": True}}
    indexed = {
        "AttributeDefinitions": definitions(pk="S", by="S"),
        "GlobalSecondaryIndexes": [index("by-by", "by") | on],
    }
    for settings, expected in [(on | indexed, [None, "by-by"]), ({}, []), (indexed, ["by-by"])]:
        stack.deploy({"T": table(TableName="ranked", **settings)})
        assert [
            it.get("IndexName")
            for it in api.list_contributor_insights(TableName="ranked")["ContributorInsightsSummaries"]
        ] == expected


@needs_hosts
def test_the_counts_of_three_gateways_add_up_and_outlive_a_host():
    with three_hosts() as region:
        make_table(dynamodb(region.create("scaling_minute_s = 1")), "carts")
        apis = [dynamodb(region.through(host)) for host in HOSTS]
        (rule,) = {enable(api, TableName="carts")["PKC"] for api in apis}
        for api in apis * 10:
            put(api, "carts", "hot")
        watch = client(region.through(HOSTS[0]), "cloudwatch")
        eventually(lambda: report(watch, rule), [90, ("hot", 90)], "the sum")
        region.kill(HOSTS[2])
        assert report(watch, rule) == [90, ("hot", 90)]
