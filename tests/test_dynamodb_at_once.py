"""A hundred operations on different tables at once, as parallel test workers and Terraform send them."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.aws import client
from harness.dynamodb import definitions, keys, wait_active, wait_gone
from harness.streams import stream_of

pytestmark = pytest.mark.rotates("needs much data or load")

NAMES = [f"table-{n}" for n in range(100)]


@pytest.fixture(scope="module")
def api(make_region):
    region = make_region()
    region.start()
    return client(region, "dynamodb", max_pool_connections=len(NAMES))


def test_operations_on_different_tables_do_not_disturb_each_other(api):
    def at_once(call, then=wait_active):
        with ThreadPoolExecutor(len(NAMES)) as pool:
            answers = dict(zip(NAMES, pool.map(call, NAMES), strict=True))
        for name in NAMES:
            then(api, name)
        return answers

    shape = {"KeySchema": keys("pk"), "AttributeDefinitions": definitions(pk="S"), "BillingMode": "PAY_PER_REQUEST"}
    made = at_once(lambda name: api.create_table(TableName=name, **shape)["TableDescription"]["TableArn"])
    at_once(lambda name: api.tag_resource(ResourceArn=made[name], Tags=[{"Key": "name", "Value": name}]))
    at_once(lambda name: api.put_item(TableName=name, Item={"pk": {"S": name}}))
    at_once(lambda name: api.update_table(TableName=name, **stream_of("KEYS_ONLY")))
    found = at_once(lambda name: api.scan(TableName=name, ConsistentRead=True)["Items"])
    assert found == {name: [{"pk": {"S": name}}] for name in NAMES}
    at_once(lambda name: api.delete_table(TableName=name), then=wait_gone)
    assert api.list_tables()["TableNames"] == []
