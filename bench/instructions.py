"""The instructions of a GetItem, and those that a policy adds. Needs Valgrind, and a build with `--profile dist`.

QUORATE_BIN=target/dist/quorate PYTHONPATH=tests:bench python bench/instructions.py
"""

import json
from functools import partial

from security import LEADING_KEYS, ONE_TABLE

from harness.dynamodb import make_table
from harness.instructions import counted_region

REQUESTS = 500
KEY = {"pk": {"S": "one"}}


def main() -> None:
    with counted_region() as region:
        iam, admin = region.client("iam"), region.client("dynamodb")
        make_table(admin, "bench")
        admin.put_item(TableName="bench", Item=KEY | {"payload": {"S": "x" * 200}})
        clients = {"administrator": admin}
        for name, statement in (("one-table", ONE_TABLE), ("leading-keys", LEADING_KEYS)):
            iam.create_user(UserName=name)
            iam.put_user_policy(UserName=name, PolicyName=name, PolicyDocument=json.dumps({"Statement": statement}))
            key = iam.create_access_key(UserName=name)["AccessKey"]
            clients[name] = region.client("dynamodb", (key["AccessKeyId"], key["SecretAccessKey"]))
        request = {"TableName": "bench", "Key": KEY, "ConsistentRead": True}
        cases = {name: partial(client.get_item, **request) for name, client in clients.items()}
        for name, each in region.measure(cases, REQUESTS).items():
            print(f"{name}: gateway {each.gateway:.0f}, nodes {each.nodes:.0f}")


if __name__ == "__main__":
    main()
