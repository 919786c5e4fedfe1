"""Tests with the fixture of Quorate's wheel. They need pytest and boto3, and no engine or container."""

import boto3
from pytest_quorate import Region


def test_an_order_survives_the_loss_of_a_zone(quorate: Region) -> None:
    orders = boto3.resource("dynamodb").create_table(
        TableName="orders",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    orders.put_item(Item={"id": "1", "total": 42})
    quorate.run("zone", "kill", "us-east-1a")
    assert orders.get_item(Key={"id": "1"}, ConsistentRead=True)["Item"]["total"] == 42


def test_each_test_begins_with_an_empty_region(quorate: Region) -> None:
    assert boto3.client("dynamodb").list_tables()["TableNames"] == []
