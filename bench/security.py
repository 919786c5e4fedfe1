"""The cost of sealing, beside a program from before it, and that of policies, beside an administrator's key."""

import argparse
import json
import statistics
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Any
from uuid import uuid4

from harness import schema
from harness.aurora import Clusters, programs
from harness.aws import Rds, client
from harness.database import Database
from harness.dynamodb import dynamodb, make_table
from harness.poll import until
from harness.region import BINARY, OUTSIDE_TMP, Region

ONE_TABLE = {"Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "arn:aws:dynamodb:*:*:table/bench"}
LEADING_KEYS = {**ONE_TABLE, "Condition": {"ForAllValues:StringNotLike": {"dynamodb:LeadingKeys": "other#*"}}}


def compare(case: str, sides: Sequence[Any], rounds: int, figure: Callable[[Any], float]) -> None:
    """The two sides take turns to go first, as the machine's speed drifts."""
    figures: list[list[float]] = [[], []]
    for number in range(rounds):
        for side in (number % 2, 1 - number % 2):
            figures[side].append(figure(sides[side]))
    low, middle, high = statistics.quantiles(ours / other for ours, other in zip(*figures, strict=True))
    medians = " | ".join(f"{statistics.median(own):.1f}" for own in figures)
    print(f"| {case} | {medians} | {middle:.2f} ({low:.2f} to {high:.2f}) |", flush=True)


def requests(load: Path, operation: str, env: dict[str, str], *more: str) -> float:
    at = env["AWS_ENDPOINT_URL"].removeprefix("http://")
    options = f"--endpoint {at} --table bench --op {operation} --connections 16 --items 10000 --seconds 1"
    return float(json.loads(subprocess.check_output([load, *options.split(), *more], env=env))["per_second"])


def limited(region: Any, statement: object) -> dict[str, str]:
    iam, name = client(region, "iam"), uuid4().hex
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName=name, PolicyDocument=json.dumps({"Statement": statement}))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return {**region.env(), "AWS_ACCESS_KEY_ID": key["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"]}


def tables(regions: list[Any], load: Path) -> None:
    for region in regions:
        make_table(dynamodb(region), "bench", sort="sk", attributes={"sk": "N"})
        requests(load, "put", region.env(), "--fill")
    keys = [region.env() for region in regions]
    for name, statement in (("a policy for one table", ONE_TABLE), ("`LeadingKeys`", LEADING_KEYS)):
        sides = [limited(regions[0], statement), keys[0]]
        compare(f"get-eventual with {name}, /s", sides, 40, partial(requests, load, "get-eventual"))
    for operation in ("get-strong", "query", "put"):
        compare(f"{operation}, /s", keys, 40, partial(requests, load, operation))


def pgbench(options: str, database: Any) -> float:
    began, env = time.monotonic(), schema.client_environment(database)
    subprocess.run([programs() / "pgbench", *options.split()], env=env, check=True, capture_output=True)
    return time.monotonic() - began


def clusters(regions: list[Any]) -> None:
    for region in regions:
        Clusters(region).create("books", StorageEncrypted=True)
    databases = [Clusters(region).database("books") for region in regions]
    compare("Aurora: a load of 150 MB, s", databases, 6, partial(pgbench, "-iqs10"))
    compare("Aurora: 4,000 transactions of TPC-B, s", databases, 8, partial(pgbench, "-nMprepared -c8 -j2 -t500"))


def snapshot(region: Any) -> float:
    rds, name = Rds(region), f"s{uuid4().hex}"
    rds.wait_available("shop")
    began = time.monotonic()
    rds.api.create_db_snapshot(DBInstanceIdentifier="shop", DBSnapshotIdentifier=name)
    describe = partial(rds.api.describe_db_snapshots, DBSnapshotIdentifier=name)
    until(lambda: describe()["DBSnapshots"][0]["Status"] == "available", 300, "the snapshot is taken")
    return time.monotonic() - began


def instances(regions: list[Any]) -> None:
    made = {it: Database(it, Rds(it).create("shop", StorageEncrypted=True, BackupRetentionPeriod=0)) for it in regions}

    def of_new_data(region: Any) -> float:
        rows = "select uuid_send(gen_random_uuid()), repeat(md5(random()::text), 8) from generate_series(1, 1000000)"
        for statement in ("drop table if exists wide", f"create table wide as {rows}", "checkpoint"):
            made[region].ask(statement)
        return snapshot(region)

    compare("an instance's snapshot of 300 MB, s", regions, 4, of_new_data)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", type=Path, required=True, help="a program without sealing, built the same way")
    parser.add_argument("--load", type=Path, required=True, help="DynamoDB's load generator")
    parser.add_argument("--only", choices=("tables", "clusters", "instances"))
    asked = parser.parse_args()
    parts: dict[str, Callable[[list[Any]], None]] = {
        "tables": partial(tables, load=asked.load),
        "clusters": clusters,
        "instances": instances,
    }
    for part in [asked.only] if asked.only else parts:
        with ExitStack() as stack:
            regions = [stack.enter_context(closing(Region(below=OUTSIDE_TMP))) for _ in range(2)]
            for region, program in zip(regions, (BINARY, asked.before.resolve()), strict=True):
                region.binary = program
                region.start()
            parts[part](regions)


if __name__ == "__main__":
    main()
