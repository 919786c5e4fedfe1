"""A guard on a request's system calls in the gateway and the nodes. Unlike a rate, they hardly vary."""

import os
import signal
import subprocess
import time
from collections import Counter

import pytest

from harness.dynamodb import dynamodb, make_table

REQUESTS = 400
KEY = {"pk": {"S": "one"}}
# Threads wake each other with futex, epoll and an eventfd's write, more or less often as they are scheduled.
COUNTED = "%file,%network,%fstat,read,pread64,pwrite64,writev,fsync,fdatasync,getrandom"
IDLE_S = 2

pytestmark = [
    pytest.mark.skipif(os.getuid() != 0, reason="only root may trace a running region"),
    pytest.mark.always("every request pays for a slip here"),
]


@pytest.fixture(scope="module")
def api(region):
    api = dynamodb(region)
    make_table(api, "cost", "pk")
    api.put_item(TableName="cost", Item=KEY)
    return api


def traced(region, work):
    """The calls by name while `work` runs, and its seconds."""
    processes = [region.process.pid, *(node["pid"] for node in region.zones())]
    command = ["strace", "-fc", "-Uname,calls", f"--trace={COUNTED}", *(f"-p{pid}" for pid in processes)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as strace:
        try:
            for _ in processes:
                assert "attached" in strace.stderr.readline()
            began = time.monotonic()
            work()
            took = time.monotonic() - began
        finally:
            strace.send_signal(signal.SIGINT)
        rows = [line.split() for line in strace.stderr]
    return Counter({row[0]: int(row[1]) for row in rows if len(row) == 2 and row[1].isdigit()}), took


def cost_of(region, request):
    """The calmest of three samples: a node that finds its peers slow opens many connections to test for loss."""
    return min((sample(region, request) for _ in range(3)), key=lambda cost: abs(cost["connect"]))


def sample(region, request):
    """Calls for each request, less those of an idle region."""
    idle, idle_s = traced(region, lambda: time.sleep(IDLE_S))
    busy, busy_s = traced(region, lambda: [request(number) for number in range(REQUESTS)])
    cost = Counter({name: round((calls - idle[name] * busy_s / idle_s) / REQUESTS, 1) for name, calls in busy.items()})
    print(+cost)
    return cost


def test_a_strong_read_is_one_hop_without_the_disk(region, api):
    cost = cost_of(region, lambda _: api.get_item(TableName="cost", Key=KEY, ConsistentRead=True))
    assert 4 <= cost["total"] <= 8, cost
    assert cost["fdatasync"] + cost["fsync"] < 0.3, cost


def test_a_write_syncs_once_in_each_zone(region, api):
    cost = cost_of(region, lambda number: api.put_item(TableName="cost", Item=KEY | {"n": {"N": str(number)}}))
    assert 1.7 <= cost["fdatasync"] + cost["fsync"] <= 3.5, cost
    assert cost["total"] <= 46, cost
