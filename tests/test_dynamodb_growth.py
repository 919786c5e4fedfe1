"""A table that grows from empty under load while it splits: nothing is lost and nothing repeated.

`make growth` lets it grow to a million items.
"""

import multiprocessing
import os
import random
import time

import botocore.exceptions
import pytest
from harness.items import dynamodb, make_table

pytestmark = pytest.mark.rotates("needs much data or load")

ITEMS = int(os.environ.get("QUORATE_GROWTH_ITEMS", "20000"))
LOADERS = 4
BATCH = 25
COUNTERS = 50
SEGMENTS = 4
TEXT = "x" * 80
# Items have about this size; the table ends with some two dozen partitions.
ITEM_BYTES = 100
SPLIT_BYTES = max(1 << 16, ITEMS * ITEM_BYTES // 16)
ERRORS = (botocore.exceptions.ClientError, botocore.exceptions.BotoCoreError)
# Processes, not threads: one interpreter cannot load two cores.
FORK = multiprocessing.get_context("fork")


def item_of(loader, number):
    return {"id": {"S": f"{loader}-{number}"}, "text": {"S": TEXT}}


def load(region, loader, results):
    """Puts items under keys of its own; a batch is put again until all of it is acknowledged."""
    api = dynamodb(region)
    errors, worst = [], 0.0
    for first in range(0, ITEMS // LOADERS, BATCH):
        numbers = range(first, min(first + BATCH, ITEMS // LOADERS))
        waiting = [{"PutRequest": {"Item": item_of(loader, number)}} for number in numbers]
        while waiting:
            began = time.monotonic()
            try:
                answer = api.batch_write_item(RequestItems={"grows": waiting})
                waiting = answer["UnprocessedItems"].get("grows", [])
            except ERRORS as error:
                errors.append(str(error))
                time.sleep(0.05)
            worst = max(worst, time.monotonic() - began)
    results.put((f"loader {loader}", errors, worst, {}))


def count(region, stop, results):
    """Adds to counters. What becomes of an addition without an answer is unknown: it may be there or not."""
    api = dynamodb(region)
    draw = random.Random(1)
    errors, worst = [], 0.0
    surely, perhaps = [0] * COUNTERS, [0] * COUNTERS
    while not stop.is_set():
        at = draw.randrange(COUNTERS)
        began = time.monotonic()
        try:
            api.update_item(
                TableName="grows",
                Key={"id": {"S": f"counter-{at}"}},
                UpdateExpression="ADD n :one",
                ExpressionAttributeValues={":one": {"N": "1"}},
            )
            surely[at] += 1
        except ERRORS as error:
            errors.append(str(error))
            perhaps[at] += 1
        worst = max(worst, time.monotonic() - began)
    results.put(("counter", errors, worst, {"surely": surely, "perhaps": perhaps}))


def look(region, segment, results):
    """How often each item is in a segment, and what the counters are."""
    api = dynamodb(region)
    seen = [bytearray(ITEMS // LOADERS) for _ in range(LOADERS)]
    counters, strange = {}, []
    pages = api.get_paginator("scan").paginate(
        TableName="grows",
        ConsistentRead=True,
        Segment=segment,
        TotalSegments=SEGMENTS,
        ProjectionExpression="id, n",
    )
    for page in pages:
        for item in page["Items"]:
            owner, _, number = item["id"]["S"].rpartition("-")
            if owner == "counter":
                counters.setdefault(int(number), []).append(int(item["n"]["N"]))
            elif owner.isdigit() and int(owner) < LOADERS and int(number) < ITEMS // LOADERS:
                seen[int(owner)][int(number)] += 1
            else:
                strange.append(item["id"]["S"])
    results.put((seen, counters, strange))


def run(target, argument_lists):
    """The results of processes that run beside each other."""
    results = FORK.Queue()
    processes = [FORK.Process(target=target, args=(*arguments, results), daemon=True) for arguments in argument_lists]
    for process in processes:
        process.start()
    # They must be taken before the processes can end.
    found = [results.get(timeout=3_000) for _ in processes]
    for process in processes:
        process.join()
    return found


def splits(region):
    logs = region.data.glob("regions/*/nodes/*/node.log")
    return sum(log.read_text(errors="replace").count("a partition is split") for log in logs)


@pytest.mark.timeout(240 + ITEMS // 250)
def test_a_table_grows_while_it_splits_and_loses_and_repeats_nothing(make_region):
    region = make_region(dynamodb_split_bytes=SPLIT_BYTES)
    region.start()
    api = dynamodb(region)
    make_table(api, "grows")
    stop, counted = FORK.Event(), FORK.Queue()
    counter = FORK.Process(target=count, args=(region, stop, counted), daemon=True)
    counter.start()
    began = time.monotonic()
    told = run(load, [(region, loader) for loader in range(LOADERS)])
    duration = time.monotonic() - began
    stop.set()
    told.append(counted.get(timeout=60))
    counter.join()

    totals, strange = {}, []
    looked = run(look, [(region, segment) for segment in range(SEGMENTS)])
    seen = [[sum(found) for found in zip(*(segment[0][loader] for segment in looked))] for loader in range(LOADERS)]
    for _, counters, odd in looked:
        strange += odd
        for at, values in counters.items():
            totals.setdefault(at, []).extend(values)
    lost = sum(loader.count(0) for loader in seen)
    repeated = sum(1 for loader in seen for times in loader if times > 1)
    errors = [error for _, failed, _, _ in told for error in failed]
    partitions = next(found for found in region.status()["tables"] if found["name"] == "grows")["partitions"]
    additions = told[-1][3]
    print(
        f"\n{ITEMS} items in {duration:.1f} s ({ITEMS / duration:.0f}/s), {sum(additions['surely'])} additions, "
        f"{splits(region)} splits, {len(partitions)} partitions, {len(errors)} failed requests, "
        f"worst request {max(worst for _, _, worst, _ in told):.3f} s, lost {lost}, repeated {repeated}"
    )
    assert lost == 0 and repeated == 0 and not strange, strange[:5]
    # On a machine that is full a leader may be taken for lost. What it was asked then is unknown, and counted as that.
    assert all("it is not known whether it was done" in error for error in errors), errors[:5]
    assert splits(region) >= 8
    for at in range(COUNTERS):
        surely, perhaps = additions["surely"][at], additions["perhaps"][at]
        values = totals.get(at, [0])
        assert len(values) == 1 and surely <= values[0] <= surely + perhaps, f"counter {at}: {values}, {surely} to {surely + perhaps}"
