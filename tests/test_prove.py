"""`quorate prove`: the whole table with short phases, rows that cannot run, Ctrl-C, and bad input."""

import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness import processes
from harness.region import BINARY, TMP

pytestmark = pytest.mark.rotates("plays rounds of faults")

WHOLE_S = 480
DATABASES = ["multi-az", "aurora", "global-database", "dynamodb-strong"]
STRONG = [*DATABASES, "proxy", "blue-green", "redis-group", "redis-cluster", "redis-durable"]
EVENTUAL = ["read-replica", "aurora-three-copies", "aurora-reader", "dynamodb-eventual", "global-table"]


@pytest.fixture
def folder():
    """Holds the temporary regions in `regions`, which must be empty afterwards."""
    folder = Path(tempfile.mkdtemp(prefix="prove-", dir=TMP))
    (folder / "regions").mkdir()
    # Engines may run as another account.
    for path in (folder, folder / "regions"):
        path.chmod(0o755)
    yield folder
    left = [*processes.of_folder(folder), *(folder / "regions").iterdir()]
    processes.kill_all(folder)
    shutil.rmtree(folder)
    assert not left


def start(folder, *words, wrapper=()):
    env = {**os.environ, "TMPDIR": str(folder / "regions"), "COLUMNS": "120"}
    command = [*wrapper, BINARY, "prove", *words]
    return subprocess.Popen(command, cwd=folder, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def prove(folder, *words, wrapper=()):
    process = start(folder, *words, wrapper=wrapper)
    out, errors = process.communicate(timeout=WHOLE_S)
    return process.returncode, out, errors


@pytest.mark.timeout(WHOLE_S + 30)
@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="this machine has no /dev/fuse")
def test_every_promise_holds_and_the_page_shows_the_same_figures(folder):
    status, out, errors = prove(folder, "--seconds", "1", "--json", "--html", "proof.html")
    assert status == 0, out + errors
    proof = json.loads(out)
    assert {proof["verdict"], *(row["verdict"] for row in proof["rows"])} == {"held"}
    rows = {row["name"]: row["measured"] for row in proof["rows"]}
    assert set(rows) == {*STRONG, *EVENTUAL, "redis-no-wait", "memcached"}
    for name, row in rows.items():
        assert row["acknowledged"] > 20 and row["reads"] > 5, name
        assert row["may_lose"] == (name in ("redis-no-wait", "memcached")), name
        assert row["may_be_stale"] == (name in (*EVENTUAL, "redis-no-wait")), name
    assert all(rows[name]["lost"] == 0 for name in STRONG + EVENTUAL)
    assert all(rows[name]["stale_reads"] == 0 for name in STRONG)
    # The faults hit: each leaves a mark that an undisturbed service would not. Redis fails over too quickly for that.
    assert all(rows[name]["without_writes_us"] > 100_000 for name in DATABASES)
    assert rows["aurora-three-copies"]["without_writes_us"] > 5_000_000
    assert rows["global-table"]["stale_reads"] > 0 and rows["global-table"]["lag_max_us"] > 500_000
    assert 0 < rows["memcached"]["lost"] < rows["memcached"]["acknowledged"] / 3

    page = (folder / "proof.html").read_text()
    assert page.count('<td class="held">') == len(rows) and "prefers-color-scheme: dark" in page
    assert not re.search(r"<script|<link|src=|url\(|https?:", page)
    assert all(f"<td>{row['lost']} of {row['acknowledged']}" in page for row in rows.values())


@pytest.mark.parametrize("row", ["proxy", "blue-green"])
def test_a_planned_change_through_a_proxy_fails_no_statement(folder, row):
    status, out, errors = prove(folder, "--only", row, "--seconds", "1")
    assert status == 0 and ": No statement failed." in out, out + errors


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can hide files in a mount namespace")
def test_rows_that_the_host_cannot_run_name_the_remedy(folder):
    hide = f"mount --bind /dev/null {shutil.which('memcached')}; mount -t tmpfs empty /dev; mknod /dev/null c 1 3"
    wrapper = ["unshare", "--mount", "sh", "-ec", f'{hide}; exec "$@"', "sh"]
    status, out, _ = prove(folder, "--only", "memcached,aurora", wrapper=wrapper)
    assert status == 2
    assert len(re.findall(r"^(Memcached|Aurora) .* not run$", out, re.MULTILINE)) == 2, out
    assert "apt-get install memcached" in out and "modprobe fuse" in out


@pytest.mark.always("README: `quorate prove`")
def test_ctrl_c_during_a_fault_removes_the_region(folder):
    with start(folder, "--only", "dynamodb-strong,global-table", "--seconds", "2", "--json") as process:
        assert any("killing" in line for line in process.stderr)
        process.send_signal(signal.SIGINT)
        rows = json.load(process.stdout)["rows"]
    assert process.returncode == 2
    assert [row["reasons"] for row in rows] == [["The row was not run: the proof was interrupted."]] * 2


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (["--html", "absent/proof.html"], "cannot write the page absent/proof.html"),
        (["--only", "oracle"], "possible values: multi-az"),
        (["--seconds", "0"], "1..=600"),
    ],
)
def test_bad_input_is_refused_before_a_region_starts(folder, words, sentence):
    status, out, errors = prove(folder, *words)
    assert (status, out) == (2, "")
    assert sentence in errors and "starting" not in errors
