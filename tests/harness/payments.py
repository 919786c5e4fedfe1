"""Clients that move money between the items of a table by transactions, while other items make it split."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor

import botocore.exceptions

from .dynamodb import dynamodb
from .poll import until

ACCOUNTS = 8


class Payments:
    """Each transaction also puts a receipt, which says what it has moved."""

    def __init__(self, region, table, clients=3):
        self.api, self.table, self.count = dynamodb(region), table, clients
        self.begun, self.acknowledged = [], []
        self.stop = threading.Event()

    def __enter__(self):
        self.pool = ThreadPoolExecutor(self.count)
        self.clients = [self.pool.submit(self.work, number) for number in range(self.count)]
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.pool.shutdown()
        for client in self.clients:
            client.result()

    def work(self, client):
        draw = random.Random(client)
        while not self.stop.is_set():
            payer, payee = (f"account-{client}-{number}" for number in draw.sample(range(ACCOUNTS), 2))
            name = f"receipt-{draw.getrandbits(64)}"
            receipt = {"pk": {"S": name}, "payer": {"S": payer}, "payee": {"S": payee}, "text": {"S": "x" * 1500}}
            actions = [{"Put": {"TableName": self.table, "Item": receipt}}, self.add(payer, -1), self.add(payee, 1)]
            self.begun.append(name)
            try:
                self.api.transact_write_items(TransactItems=actions)
                self.acknowledged.append(name)
            except botocore.exceptions.ClientError as error:
                assert error.response["Error"]["Code"].startswith(("Transaction", "InternalServerError")), error

    def add(self, account, amount):
        update = {"UpdateExpression": "ADD balance :n", "ExpressionAttributeValues": {":n": {"N": str(amount)}}}
        return {"Update": {"TableName": self.table, "Key": {"pk": {"S": account}}, **update}}

    def wait_for_more(self, count):
        wanted = len(self.acknowledged) + count
        until(lambda: len(self.acknowledged) >= wanted, 60, f"{count} more transactions are acknowledged")


def receipts_of(items):
    """The names of the receipts, once the balances are seen to be just what these have moved."""
    balances = {name: int(item["balance"]["N"]) for name, item in items.items() if "balance" in item}
    receipts = items.keys() - balances.keys()
    for name in receipts:
        balances[items[name]["payer"]["S"]] += 1
        balances[items[name]["payee"]["S"]] -= 1
    assert not any(balances.values()), f"a transaction is there in part: {balances}"
    return receipts
