"""An upgrade as docs/start/multi-host.md describes it: one host after another, while clients write to every service."""

import os

import pytest

from harness.access import User, allow, denied
from harness.aws import client, error_of
from harness.dynamodb import make_table
from harness.multi_host import ZONES, MultiHost
from harness.region import BINARY, previous_release
from harness.soak_load import Load

pytestmark = pytest.mark.rotates("needs the last release built")

WHOLE_S = 240
KEY = {"pk": {"S": "one"}}
ITEM = KEY | {"nested": {"M": {"list": {"L": [{"N": "1.5"}, {"B": b"\0"}]}}}}
needs_previous = pytest.mark.needs("previous")


@pytest.fixture
def hosts():
    hosts = MultiHost(standby_replace_after_ms=60_000)
    with hosts.config.open("a") as config:
        config.write(f'[archive]\nfolder = "{hosts.folder}/archive"\n')
    try:
        yield hosts
    finally:
        print(hosts.log_tail())
        hosts.close()


@pytest.mark.skipif(not os.access("/dev/fuse", os.R_OK | os.W_OK), reason="needs /dev/fuse, for Aurora")
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("older", "order"),
    [
        pytest.param(lambda: BINARY, [*ZONES, "gw1"], id="same-program"),
        pytest.param(previous_release, [*ZONES, "gw1"], id="previous-nodes-first", marks=needs_previous),
        pytest.param(previous_release, ["gw1", *ZONES], id="previous-gateway-first", marks=needs_previous),
    ],
)
@pytest.mark.always("a rolling restart loses nothing", only="same-program")
def test_hosts_are_changed_one_after_another_and_nothing_is_lost(hosts, older, order):
    hosts.binary = older()
    hosts.lay_out()
    for zone in ZONES:
        hosts.start_node(zone, join=True)
    hosts.start_gateway("gw1", join=True)
    hosts.run("keys", "create")
    load = Load(hosts)
    load.make()
    make_table(load.items, "read")
    load.items.put_item(TableName="read", Item=ITEM)

    hosts.binary = BINARY
    hosts.run("wait", "--timeout", WHOLE_S, within=WHOLE_S + 30)
    load.begin()
    try:
        for name in order:
            load.wait_writes()
            hosts.stop_process(name)
            (hosts.start_node if name in ZONES else hosts.start_gateway)(name)
            hosts.run("wait", "--timeout", WHOLE_S, within=WHOLE_S + 30)
            # The releases' gateways and nodes send items to each other in different forms.
            assert load.items.get_item(TableName="read", Key=KEY, ConsistentRead=True)["Item"] == ITEM
            assert load.items.scan(TableName="read", ConsistentRead=True)["Items"] == [ITEM]
        load.wait_writes()
    finally:
        acknowledged = load.end()
    assert all(acknowledged.values())
    assert not [log.name for log in hosts.folder.glob("*.log") if "unreadable" in log.read_text(errors="replace")]


@needs_previous
def test_a_limited_key_gains_nothing_at_a_previous_gateway(hosts):
    hosts.binary = previous_release()
    hosts.lay_out()
    for zone in ZONES:
        hosts.start_node(zone, join=True)
    hosts.start_gateway("gw1", join=True)
    hosts.run("keys", "create")

    def change_gateway(program):
        hosts.stop_process("gw1")
        hosts.binary = program
        hosts.start_gateway("gw1")

    change_gateway(BINARY)
    user = User(hosts, allow("dynamodb:ListTables"))
    clients = [user.api("dynamodb"), user.temporary()("dynamodb")]
    assert [api.list_tables()["TableNames"] for api in clients] == [[], []]
    change_gateway(previous_release())
    assert error_of(client(hosts, "dynamodb").delete_table, TableName="any")[0] == "ResourceNotFoundException"
    for api in clients:
        denied(api.delete_table, TableName="any")
        assert api.list_tables()["TableNames"] == []
