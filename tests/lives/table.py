"""The life of a DynamoDB table with its indexes."""

from botocore.exceptions import BotoCoreError, ClientError

from harness.dynamodb import definitions, index, keys, moment, wait_active

from .life import Life, State, assert_same, assert_written
from .steps import move

_INDEXED = {"shelf": "S", "price": "N", "code": "B"}
_AMPLE = {"ReadCapacityUnits": 30_000, "WriteCapacityUnits": 10_000}
_LEDGER = "ledger-"
_YEAR_2200 = 7_258_118_400


def _draw_item(dice):
    """Each attribute may be missing, so that indexes are sparse."""
    number = str(dice.randrange(-(10**30), 10**30))
    attributes = {
        "shelf": {"S": dice.choice(["é", "a b", "𝄞"])},
        "price": {"N": number},
        "code": {"B": dice.randbytes(8)},
        "expires": {"N": str(_YEAR_2200)},
        "text": {"S": "x" * dice.choice([0, 10, 10, 3000] * 10 + [390_000])},
        "nested": {"M": {"list": {"L": [{"NULL": True}, {"BOOL": False}, {"M": {}}]}}},
        "words": {"SS": ["one"]},
        "numbers": {"NS": [number]},
        "bytes": {"BS": [b"\0"]},
    }
    return {"pk": {"S": f"item-{dice.randrange(600)}"}} | {k: v for k, v in attributes.items() if dice.random() < 0.7}


class TableLife(Life):
    SERVICE = "dynamodb"
    ERRORS = (BotoCoreError, ClientError)

    def begin(self, dice):
        self.items, self.times, self.backups = {}, [], {}
        schema = {"KeySchema": keys("pk"), "AttributeDefinitions": definitions(pk="S")}
        self.api.create_table(TableName=self.name, BillingMode="PAY_PER_REQUEST", **schema)
        self.rest()
        for _ in range(3):
            self.write_items(dice)

    def describe(self):
        return self.api.describe_table(TableName=self.name)["Table"]

    def update(self, **changes):
        return self.ask(self.api.update_table, TableName=self.name, **changes)

    def is_provisioned(self):
        return self.describe().get("BillingModeSummary", {}).get("BillingMode") != "PAY_PER_REQUEST"

    def indexes(self):
        return [one["IndexName"] for one in self.describe().get("GlobalSecondaryIndexes", [])]

    def store(self, number):
        self.api.put_item(TableName=self.name, Item={"pk": {"S": f"{_LEDGER}{number}"}})

    def unrest(self):
        described = self.describe()
        states = {
            described["TableStatus"],
            *(one["IndexStatus"] for one in described.get("GlobalSecondaryIndexes", [])),
        }
        return states != {"ACTIVE"} and f"it is {states}"

    def state_of(self, table, **more):
        pages = self.api.get_paginator("scan").paginate(TableName=table, **more)
        items = {item["pk"]["S"]: item for page in pages for item in page["Items"]}
        written = {int(key.removeprefix(_LEDGER)) for key in items if key.startswith(_LEDGER)}
        return State({key: item for key, item in items.items() if not key.startswith(_LEDGER)}, written)

    def check_table(self, table, expected):
        found = self.read(lambda: self.state_of(table, ConsistentRead=True), table)
        assert_same(expected.content, found.content, table)
        assert_written(expected.written, found.written, table)
        for one in self.api.describe_table(TableName=table)["Table"].get("GlobalSecondaryIndexes", []):
            name = one["IndexName"]
            indexed = {key: item for key, item in expected.content.items() if name in item}
            self.wait_true(
                lambda name=name, indexed=indexed: assert_same(
                    indexed, self.state_of(table, IndexName=name).content, name
                ),
                f"the index {name} of {table} has the items",
            )

    def check(self):
        self.model = State(dict(self.items), self.writer.acknowledged())
        self.check_table(self.name, self.model)
        if self.describe()["DeletionProtectionEnabled"]:
            assert not self.ask(self.api.delete_table, TableName=self.name), "a protected table is deleted"
        self.times.append((moment(), self.model))

    def check_restores(self):
        for arn in list(self.backups)[:1]:
            self.restore_backup(arn)
        self.restore_time(*self.times[-1])

    def check_restored(self, name, expected):
        self.disturb()
        wait_active(self.api, name, 120)
        self.check_table(name, expected)
        self.api.delete_table(TableName=name)

    def restore_backup(self, arn):
        name = self.new_name("copy")
        assert self.ask(self.api.restore_table_from_backup, TargetTableName=name, BackupArn=arn), f"{arn} is refused"
        self.check_restored(name, self.backups[arn])

    def recovery(self):
        answer = self.api.describe_continuous_backups(TableName=self.name)
        return answer["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]

    def restore_time(self, at, expected):
        self.wait(lambda: self.recovery().get("LatestRestorableDateTime", at) >= at, "it is archived")
        name, restore = self.new_name("copy"), self.api.restore_table_to_point_in_time
        if self.ask(restore, SourceTableName=self.name, TargetTableName=name, RestoreDateTime=at):
            self.check_restored(name, expected)
        else:
            earliest = self.recovery().get("EarliestRestorableDateTime")
            assert not earliest or at < earliest, f"{at} is offered and refused"

    @move(4)
    def write_items(self, dice):
        for item in (_draw_item(dice) for _ in range(100)):
            key, put = item["pk"]["S"], {"TableName": self.name, "Item": item}
            way = dice.choice(["put", "put", "batch", "transaction", "delete", "statement"])
            if way == "put":
                self.api.put_item(**put)
            elif way == "batch":
                answer = self.api.batch_write_item(RequestItems={self.name: [{"PutRequest": {"Item": item}}]})
                assert not answer["UnprocessedItems"]
            elif way == "transaction":
                self.api.transact_write_items(TransactItems=[{"Put": put}])
            elif way == "delete":
                self.api.delete_item(TableName=self.name, Key={"pk": item["pk"]})
            else:
                self.api.execute_statement(Statement=f"delete from {self.name} where pk = '{key}'")
            if way in ("delete", "statement"):
                self.items.pop(key, None)
            else:
                self.items[key] = item

    @move(5, is_one_call=True)
    def change_index(self, dice):
        name = dice.choice(sorted(_INDEXED))
        if name in self.indexes():
            self.update(GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": name}}])
            return
        made = index(name, name) | ({"ProvisionedThroughput": _AMPLE} if self.is_provisioned() else {})
        defined = definitions(pk="S", **{name: _INDEXED[name]})
        self.update(AttributeDefinitions=defined, GlobalSecondaryIndexUpdates=[{"Create": made}])

    @move(2, is_one_call=True)
    def change_billing(self, _dice):
        if self.is_provisioned():
            self.update(BillingMode="PAY_PER_REQUEST")
            return
        own = [{"Update": {"IndexName": name, "ProvisionedThroughput": _AMPLE}} for name in self.indexes()]
        more = {"GlobalSecondaryIndexUpdates": own} if own else {}
        self.update(BillingMode="PROVISIONED", ProvisionedThroughput=_AMPLE, **more)

    @move(4, is_one_call=True)
    def change_setting(self, dice):
        stream = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
        member, on, off = dice.choice(
            [
                ("StreamSpecification", stream, {"StreamEnabled": False}),
                ("SSESpecification", {"Enabled": True, "SSEType": "KMS"}, {"Enabled": False}),
                ("TableClass", "STANDARD_INFREQUENT_ACCESS", "STANDARD"),
                ("DeletionProtectionEnabled", True, False),
            ]
        )
        if self.update(**{member: on}):
            self.reversals.append(lambda: self.update(**{member: off}))

    @move(1, is_one_call=True)
    def change_expiry(self, dice):
        wanted = {"Enabled": dice.random() < 0.6, "AttributeName": "expires"}
        self.ask(self.api.update_time_to_live, TableName=self.name, TimeToLiveSpecification=wanted)

    @move(3, is_one_call=True)
    def change_recovery(self, dice):
        wanted = {"PointInTimeRecoveryEnabled": dice.random() < 0.8}
        self.ask(self.api.update_continuous_backups, TableName=self.name, PointInTimeRecoverySpecification=wanted)

    @move(1, is_one_call=True)
    def change_tags(self, dice):
        arn, key = self.describe()["TableArn"], f"tag{dice.randrange(3)}"
        if self.ask(self.api.tag_resource, ResourceArn=arn, Tags=[{"Key": key, "Value": "x"}]):
            self.reversals.append(lambda: self.ask(self.api.untag_resource, ResourceArn=arn, TagKeys=[key]))

    @move(2)
    def take_backup(self, _dice):
        if made := self.ask(self.api.create_backup, TableName=self.name, BackupName=self.new_name("backup")):
            arn = made["BackupDetails"]["BackupArn"]
            self.disturb()

            def status():
                return self.api.describe_backup(BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"]

            self.wait(lambda: status() == "AVAILABLE", "the backup is taken")
            self.backups[arn] = self.model
            self.reversals.append(lambda: self.ask(self.api.delete_backup, BackupArn=arn) and self.backups.pop(arn))

    @move(2)
    def restore_a_backup(self, dice):
        if self.backups:
            self.restore_backup(dice.choice(list(self.backups)))

    @move(3)
    def restore_a_time(self, dice):
        self.restore_time(*dice.choice(self.times))
