"""Requests at the edges of DynamoDB's rules, through every operation that the rule applies to."""

import pytest

from harness.aws import error_of
from harness.dynamodb import definitions, dynamodb, index, keys, wait_active

pytestmark = pytest.mark.rotates("details of tables, beyond the main path")

TABLE = "edges"
KEY = {"pk": {"S": "a"}}
ONE = {"N": "1"}


@pytest.fixture(scope="module")
def api(region):
    return dynamodb(region, parameter_validation=False)


@pytest.fixture(scope="module")
def arn(api):
    shape = {"AttributeDefinitions": definitions(pk="S", g="S"), "GlobalSecondaryIndexes": [index("by-g", "g")]}
    api.create_table(TableName=TABLE, KeySchema=keys("pk"), BillingMode="PAY_PER_REQUEST", **shape)
    made = wait_active(api, TABLE)
    api.put_item(TableName=TABLE, Item=KEY)
    return made["TableArn"]


def refusal(call, **asked):
    code, _, message = error_of(call, **asked)
    assert code == "ValidationException"
    return message


def test_batches_answer_under_the_arn_that_was_asked_for(api, arn):
    found = api.batch_get_item(RequestItems={arn: {"Keys": [KEY], "ConsistentRead": True}})
    assert found["Responses"] == {arn: [KEY]}
    put = [{"PutRequest": {"Item": KEY}}]
    written = api.batch_write_item(RequestItems={arn: put}, ReturnConsumedCapacity="TOTAL")
    assert written["ConsumedCapacity"][0]["TableName"] == arn
    assert "duplicates" in refusal(api.batch_write_item, RequestItems={arn: put, TABLE: put})


@pytest.mark.parametrize("name", ["", "x" * 65_536], ids=["empty", "long"])
def test_a_name_of_an_attribute_has_bounds(api, arn, name):
    item, named = {**KEY, name: ONE}, {"ExpressionAttributeNames": {"#n": name}}
    for call, asked in [
        (api.put_item, {"Item": item}),
        (api.update_item, {"Key": KEY, "UpdateExpression": "REMOVE #n", **named}),
        (api.update_item, {"Key": KEY, "AttributeUpdates": {name: {"Value": ONE}}}),
        (api.get_item, {"Key": KEY, "AttributesToGet": [name]}),
        (api.scan, {"ProjectionExpression": "#n", **named}),
    ]:
        assert "ttribute name" in refusal(call, TableName=TABLE, **asked)
    assert "ttribute name" in refusal(api.batch_write_item, RequestItems={TABLE: [{"PutRequest": {"Item": item}}]})
    refusal(api.execute_statement, Statement=f"INSERT INTO {TABLE} VALUE {{'pk': 'b', '{name}': 1}}")


@pytest.mark.parametrize(("path", "words"), [("pk.x", ": Key: pk"), ("g[0]", ": IndexKey: g")])
def test_no_path_leads_into_a_key(api, arn, path, words):
    only = {"ProjectionExpression": path}
    get = {"TableName": TABLE, "Key": KEY, **only}
    for call, asked in [
        (api.get_item, get),
        (api.batch_get_item, {"RequestItems": {TABLE: {"Keys": [KEY], **only}}}),
        (api.transact_get_items, {"TransactItems": [{"Get": get}]}),
        (api.scan, {"TableName": TABLE, "FilterExpression": f"attribute_exists({path})"}),
        (api.update_item, {"TableName": TABLE, "Key": KEY, "UpdateExpression": f"SET v = {path}"}),
    ]:
        assert refusal(call, **asked).endswith(words)


def test_a_query_of_one_row_has_no_second_page(api, arn):
    asked = {"TableName": TABLE, "KeyConditionExpression": "pk = :p", "ExpressionAttributeValues": {":p": KEY["pk"]}}
    page = api.query(Limit=1, ConsistentRead=True, **asked)
    assert page["Items"] == [KEY] and "LastEvaluatedKey" not in page
    assert "at most one row" in refusal(api.query, ExclusiveStartKey=KEY, **asked)


def test_tags_have_awss_characters(api, arn):
    api.tag_resource(ResourceArn=arn, Tags=[{"Key": "Größe 1+-=._:/@", "Value": ""}])
    assert "Tag Key" in refusal(api.tag_resource, ResourceArn=arn, Tags=[{"Key": "hi!", "Value": "a"}])
    assert "Tag Value" in refusal(api.tag_resource, ResourceArn=arn, Tags=[{"Key": "a", "Value": "d%g"}])


def test_transactions_check_their_options_and_leave_an_empty_item_out(api, arn):
    put = {"TableName": TABLE, "Item": KEY, "ReturnValuesOnConditionCheckFailure": "all_old"}
    assert "enum value set" in refusal(api.transact_write_items, TransactItems=[{"Put": put}])
    get = {"TableName": TABLE, "Key": KEY, "ProjectionExpression": "absent"}
    assert api.transact_get_items(TransactItems=[{"Get": get}])["Responses"] == [{}]
