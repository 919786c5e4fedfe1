"""Policies on tables, indexes, items and attributes."""

import pytest

from harness.access import User, allow, arn, denied, deny, limited, policy
from harness.aws import client, error_of
from harness.dynamodb import keys, make_table

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

ORDERS = arn("dynamodb", "table/orders")
KEY = {"pk": {"S": "one"}}


@pytest.fixture(scope="module", autouse=True)
def admin(region):
    api = client(region, "dynamodb")
    index = {"IndexName": "by-shop", "KeySchema": keys("shop", None), "Projection": {"ProjectionType": "ALL"}}
    stream = {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}
    make_table(api, "orders", attributes={"shop": "S"}, GlobalSecondaryIndexes=[index], StreamSpecification=stream)
    make_table(api, "wages")
    return api


def ways_to(api, table, value):
    """Each way to read or write one item, as a call with its arguments."""
    key, named = {"pk": {"S": value}}, {"TableName": table}
    item, where = {**named, "Key": key}, f"where pk = '{value}'"
    return [
        (api.put_item, {**named, "Item": key}),
        (api.get_item, item),
        (api.get_item, item | {"TableName": arn("dynamodb", f"table/{table}")}),
        (api.update_item, item),
        (api.query, {**named, "KeyConditionExpression": "pk = :v", "ExpressionAttributeValues": {":v": key["pk"]}}),
        (
            api.query,
            {**named, "KeyConditions": {"pk": {"ComparisonOperator": "EQ", "AttributeValueList": [key["pk"]]}}},
        ),
        (api.batch_get_item, {"RequestItems": {table: {"Keys": [key]}}}),
        (api.batch_write_item, {"RequestItems": {table: [{"PutRequest": {"Item": key}}]}}),
        (api.transact_get_items, {"TransactItems": [{"Get": item}]}),
        (
            api.transact_write_items,
            {"TransactItems": [{"ConditionCheck": item | {"ConditionExpression": "attribute_exists(pk)"}}]},
        ),
        (api.execute_statement, {"Statement": f"select * from {table} where pk in [?]", "Parameters": [key["pk"]]}),
        (api.batch_execute_statement, {"Statements": [{"Statement": f"update {table} set n = 1 {where}"}]}),
        (api.execute_transaction, {"TransactStatements": [{"Statement": f"delete from {table} {where}"}]}),
        (api.execute_statement, {"Statement": f"insert into {table} value {{'pk': '{value}'}}"}),
        (api.delete_item, item),
    ]


def test_a_key_for_one_table_reaches_no_other(region):
    made = limited(region, "--table", "orders", "--user", "shop")
    api = made("dynamodb")
    for call, arguments in ways_to(api, "orders", "one"):
        call(**arguments)
    for call, arguments in ways_to(api, "wages", "one"):
        assert "table/wages" in denied(call, **arguments)
    denied(api.delete_table, TableName="orders")
    assert {row["access_key_id"]: row["user"] for row in region.json("keys", "list")}[made.key] == "shop"


def test_a_read_only_key_for_one_service_does_no_more(region):
    made = limited(region, "--read-only", "--service", "dynamodb")
    made("dynamodb").scan(TableName="wages")
    denied(made("dynamodb").execute_statement, Statement="delete from wages where pk = 'one'")
    denied(made("rds").describe_db_instances)


@pytest.mark.always("docs/design/security.md names it")
def test_leading_keys_hold_on_every_way(region, admin):
    own = {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": ["${aws:username}"]}}
    user = User(
        region,
        allow("dynamodb:*", ORDERS, own),
        deny("dynamodb:PartiQLSelect", "*", {"Bool": {"dynamodb:FullTableScan": True}}),
    )
    api = user.api("dynamodb")
    for call, arguments in ways_to(api, "orders", user.name):
        call(**arguments)
    for call, arguments in ways_to(api, "orders", "other"):
        denied(call, **arguments)
    denied(api.execute_statement, Statement=f"select * from orders where pk = '{user.name}' or n = 1")
    mixed = [{"PutRequest": {"Item": {"pk": {"S": name}}}} for name in (user.name, "other")]
    denied(api.batch_write_item, RequestItems={"orders": mixed})
    assert "Item" not in admin.get_item(TableName="orders", Key={"pk": {"S": user.name}}, ConsistentRead=True)


def test_an_allowed_key_admits_no_other_of_the_same_request(region):
    own = {"ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": ["ann", "amy"]}}
    api = User(region, allow("dynamodb:*", ORDERS, own)).api("dynamodb")

    def ways(second):
        both = [{"pk": {"S": name}} for name in ("ann", second)]
        return [
            (
                api.execute_statement,
                {"Statement": "select * from orders where pk in [?, ?]", "Parameters": [it["pk"] for it in both]},
            ),
            (api.execute_statement, {"Statement": f"select * from orders where pk = 'ann' or pk = '{second}'"}),
            (api.batch_get_item, {"RequestItems": {"orders": {"Keys": both}}}),
            (api.batch_write_item, {"RequestItems": {"orders": [{"DeleteRequest": {"Key": key}} for key in both]}}),
        ]

    for call, arguments in ways("amy"):
        call(**arguments)
    for call, arguments in ways("bob"):
        denied(call, **arguments)


def test_other_attributes_are_neither_read_nor_written(region):
    narrow = {
        "ForAllValues:StringEquals": {"dynamodb:Attributes": ["pk", "note"]},
        "StringEqualsIfExists": {
            "dynamodb:Select": "SPECIFIC_ATTRIBUTES",
            "dynamodb:ReturnValues": ["NONE", "UPDATED_NEW"],
        },
    }
    api, item = User(region, allow("dynamodb:*", ORDERS, narrow)).api("dynamodb"), {"TableName": "orders", "Key": KEY}
    api.get_item(**item, ProjectionExpression="note.inner_part")
    api.update_item(**item, UpdateExpression="remove note")
    denied(api.get_item, **item)
    denied(api.get_item, **item, ProjectionExpression="#a", ExpressionAttributeNames={"#a": "price"})
    denied(api.scan, TableName="orders", ProjectionExpression="pk", FilterExpression="attribute_exists(price)")
    denied(api.update_item, **item, UpdateExpression="set note = price")
    denied(api.update_item, **item, ReturnValues="ALL_NEW")
    denied(api.update_item, **item, ReturnValuesOnConditionCheckFailure="ALL_OLD")
    denied(api.execute_statement, Statement="update orders set note = 1 where pk = 'one' returning all old *")


def test_indexes_streams_batches_and_transactions_need_their_own_rights(region, admin):
    enclosed = {"StringEquals": {"dynamodb:EnclosingOperation": "TransactWriteItems"}}
    user = User(
        region,
        allow("dynamodb:Scan dynamodb:Get* dynamodb:PartiQLSelect", ORDERS),
        allow("dynamodb:PutItem", ORDERS, enclosed),
    )
    api, put = user.api("dynamodb"), {"TableName": "orders", "Item": KEY}
    assert "/index/by-shop" in denied(api.scan, TableName="orders", IndexName="by-shop")
    assert "/index/by-shop" in denied(api.execute_statement, Statement='select * from "orders"."by-shop"')
    denied(api.batch_get_item, RequestItems={"orders": {"Keys": [KEY]}})
    denied(api.put_item, **put)
    api.transact_write_items(TransactItems=[{"Put": put}])

    streams, stream = (
        client(region, "dynamodbstreams"),
        admin.describe_table(TableName="orders")["Table"]["LatestStreamArn"],
    )
    shard = streams.describe_stream(StreamArn=stream)["StreamDescription"]["Shards"][0]["ShardId"]
    iterator = streams.get_shard_iterator(StreamArn=stream, ShardId=shard, ShardIteratorType="LATEST")["ShardIterator"]
    denied(user.api("dynamodbstreams").get_records, ShardIterator=iterator)
    user.may(allow("dynamodb:GetRecords", stream))
    user.api("dynamodbstreams").get_records(ShardIterator=iterator)


def test_a_tables_policy_grants_and_denies_but_not_to_an_administrator(region, admin):
    table = make_table(admin, "guarded")["TableArn"]
    guest, staff = User(region), User(region, allow("dynamodb:*"))
    one = {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "one"}}
    rules = policy(
        allow("dynamodb:GetItem", table, one, Principal={"AWS": guest.arn}), deny("dynamodb:Scan", table, Principal="*")
    )
    admin.put_resource_policy(ResourceArn=table, Policy=rules)
    guest.api("dynamodb").get_item(TableName="guarded", Key=KEY)
    denied(guest.api("dynamodb").get_item, TableName="guarded", Key={"pk": {"S": "two"}})
    assert "resource-based policy: statement 2" in denied(staff.api("dynamodb").scan, TableName="guarded")
    admin.scan(TableName="guarded")
    assert (
        "cannot evaluate"
        in error_of(admin.put_resource_policy, ResourceArn=table, Policy=rules.replace("Leading", "Some"))[2]
    )
