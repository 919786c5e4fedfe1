"""Who the console answers, and what it says to bad input."""

import http.client
import json
import os
import subprocess
import sys

import pytest

from harness import faults
from harness.browser import ask, session
from harness.poll import until
from harness.region import BINARY

pytestmark = pytest.mark.rotates("details of security, beyond the main path")

CALLS = ["watch", "aws", "act", "backups", "logs", "metric", "security-group"]
KILL = {"on": "zone", "zone": "us-east-1a", "verb": "kill"}


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(nodes_per_zone=2)
    region.start()
    return region


def call(region, name, question, token):
    status, _, body = ask(region, f"/console/api/{name}", question, x_quorate_session=token)
    return status, json.loads(body)


def states(region):
    return {row["node"]: row["state"] for row in region.zones()}


def test_nothing_is_read_or_done_without_a_session_or_by_another_page(region):
    token = session(region)
    for name in CALLS:
        assert call(region, name, KILL, "guessed")[0] == 401
        for foreign in [{"origin": "http://127.0.0.1:8000"}, {"sec_fetch_site": "cross-site"}]:
            status, headers, _ = ask(region, f"/console/api/{name}", KILL, x_quorate_session=token, **foreign)
            assert status == 403 and "access-control-allow-origin" not in headers
    asks = {"origin": "http://127.0.0.1:8000", "access_control_request_method": "POST"}
    assert "access-control-allow-origin" not in ask(region, "/console/api/act", method="OPTIONS", **asks)[1]
    assert set(states(region).values()) == {"running"}
    status, headers, page = ask(region, "/", b"", method="GET")
    assert status == 200 and "AWS_ENDPOINT_URL" in page
    assert "frame-ancestors 'none'" in headers["content-security-policy"]


def test_one_node_of_a_zone_is_paused_killed_and_started(region):
    token = session(region)
    for verb, state in [("pause", "paused"), ("resume", "running"), ("kill", "down"), ("start", "running")]:
        assert call(region, "act", {"on": "node", "node": "us-east-1b-2", "verb": verb}, token)[0] == 200
        until(lambda state=state: states(region)["us-east-1b-2"] == state, 10, f"the node is {state}")
        assert states(region)["us-east-1b-1"] == "running"


@pytest.mark.parametrize(
    ("name", "question", "said"),
    [
        ("metric", "quorate_nonsense", "There is no metric `quorate_nonsense`. The console plots quorate_node_alive"),
        ("logs", "../../credentials", "has no log"),
        ("act", {**KILL, "zone": "us-east-1z"}, "the zones are us-east-1a"),
        ("act", {"on": "node", "node": "us-east-1a-9", "verb": "kill"}, "there is no node us-east-1a-9"),
        ("act", {"on": "drill", "kind": "--help", "fault": "kill-zone"}, "choose multi-az"),
        ("act", {"on": "link", "ends": ["us-east-1", "eu-west-1"], "cut": True, "delay_ms": 0}, "has no link"),
        ("security-group", {"region": "us-east-1", "group": "<b>", "change": {"allow": []}}, "letters, digits"),
        ("security-group", {"region": "us-east-1", "group": "sg", "change": {"allow": ["10.0/8"]}}, "not a valid"),
        ("act", b"[" * 100_000, "cannot be read"),
        ("aws", {"region": "us-east-1", "service": "dynamodb", "action": "a\nb", "parameters": {}}, "cannot be read"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_bad_input_gets_a_sentence(region, name, question, said):
    status, answer = call(region, name, question, session(region))
    assert 400 <= status < 500 and said in answer["message"]


def test_every_plotted_metric_is_on_the_metrics_page(region):
    _, answer = call(region, "metric", "?", session(region))
    plotted = answer["message"].partition("plots ")[2].rstrip(".").split(", ")
    page = ask(region, "/metrics", b"", method="GET")[2]
    script = ask(region, "/console/plots.js", b"", method="GET")[2]
    own = [name for name in plotted if name.startswith("quorate_")]
    assert len(own) == script.count('"quorate_') > 0 and all(name in script for name in plotted)
    assert [name for name in (*own, "quorate_cloudwatch_last_average_value") if f"# TYPE {name} " not in page] == []


def test_the_browser_gets_a_private_file_and_no_ticket_in_its_arguments(region):
    browser, told = region.folder / "browser", region.folder / "told"
    browser.write_text(f'#!/bin/sh\necho "$@" >{told}.new && mv {told}.new {told}\n')
    browser.chmod(0o755)
    command = [BINARY, "console", "--data", region.data]
    link = subprocess.run(
        command, env={"BROWSER": browser, "PATH": os.defpath}, capture_output=True, text=True, check=True
    ).stdout
    until(told.exists, 10, "the browser is started")
    page = region.data / "console.html"
    assert told.read_text().strip() == str(page)
    assert link.strip() in page.read_text() and page.stat().st_mode & 0o077 == 0


@pytest.mark.skipif(not faults.is_root(), reason="needs root, for a network namespace")
def test_another_host_is_served_only_when_it_is_configured(make_region):
    """Both addresses exist only in the region's own network."""
    network = "ip link set lo up; ip address add 10.9.0.2/32 dev lo; ip address add 10.9.0.3/32 dev lo"
    region = make_region(
        wrapper=["unshare", "--net", "sh", "-ec", f'{network}; exec "$@"', "sh"], console_networks=["10.9.0.3"]
    )
    region.start()
    script = (
        "import http.client, sys; port, source, path = sys.argv[1:];"
        "c = http.client.HTTPConnection('127.0.0.1', int(port), source_address=(source, 0));"
        "c.request('GET', path); a = c.getresponse(); print(a.status, a.read().decode())"
    )

    def get(source, path):
        command = ["nsenter", f"--net=/proc/{region.process.pid}/ns/net", sys.executable, "-c", script]
        return subprocess.run(
            [*command, str(region.api_port), source, path], capture_output=True, text=True, check=True
        ).stdout

    assert get("10.9.0.2", "/console/main.js").startswith("403")
    front = get("10.9.0.2", "/")
    assert front.startswith("200") and "this one is at 10.9.0.2" in front and "console_networks" in front
    assert get("10.9.0.3", "/console/main.js").startswith("200")
    region.stop()


def test_a_session_and_its_stream_end_with_their_access_key(region):
    token = session(region)
    connection = http.client.HTTPConnection("127.0.0.1", region.api_port, timeout=30)
    connection.request("POST", "/console/api/watch", "null", {"x-quorate-session": token})
    stream = connection.getresponse()
    assert stream.readline().startswith(b"data: ")
    region.run("keys", "delete", region.env()["AWS_ACCESS_KEY_ID"])
    stream.read()
    assert call(region, "metric", "quorate_node_alive", token)[0] == 401
