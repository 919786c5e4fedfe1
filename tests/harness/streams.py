"""A reader of a DynamoDB stream that keeps the rules of the Kinesis adapter: pages, parents first, children at a shard's end."""

import re

from .aws import client


def stream_of(view):
    return {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": view}}


class StreamReader:
    def __init__(self, region, arn):
        self.api, self.arn = client(region, "dynamodbstreams", name=arn.split(":")[3]), arn
        self.records = []
        shards = self.shards()
        known = {shard["ShardId"] for shard in shards}
        roots = [shard["ShardId"] for shard in shards if shard.get("ParentShardId") not in known]
        self.open = {shard: self.iterator(shard) for shard in roots}

    def shards(self, **asked):
        found = self.api.describe_stream(StreamArn=self.arn, Limit=3, **asked)["StreamDescription"]
        assert all(re.fullmatch(r"shardId-\d{20}-[0-9a-f]+", shard["ShardId"]) for shard in found["Shards"])
        last = found.get("LastEvaluatedShardId")
        return found["Shards"] + (self.shards(**{**asked, "ExclusiveStartShardId": last}) if last else [])

    def iterator(self, shard, kind="TRIM_HORIZON", **more):
        asked = {"StreamArn": self.arn, "ShardId": shard, "ShardIteratorType": kind, **more}
        return self.api.get_shard_iterator(**asked)["ShardIterator"]

    def step(self):
        """Reads a page of each shard. False when nothing was new."""
        before = len(self.records), set(self.open)
        for shard, iterator in list(self.open.items()):
            page = self.api.get_records(ShardIterator=iterator)
            if "NextShardIterator" in page:
                self.open[shard] = page["NextShardIterator"]
            else:
                children = self.shards(ShardFilter={"Type": "CHILD_SHARDS", "ShardId": shard})
                self.open |= {child["ShardId"]: self.iterator(child["ShardId"]) for child in children}
                del self.open[shard]
            self.records += page["Records"]
        return before != (len(self.records), set(self.open))

    def read(self):
        """All records so far."""
        while self.step():
            pass
        return self.records
