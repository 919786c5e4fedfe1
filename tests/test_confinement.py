"""An engine reaches only its own: started by root, by an ordinary user, and with the rights of a container."""

import ctypes
import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from harness import faults, stand_in
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches
from harness.database import Database

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, to run as somebody else"),
    pytest.mark.rotates("details of security, beyond the main path"),
]

ACCOUNTS, MOUNTS = "an account for each resource", "mount namespaces"
# The version of Landlock, by landlock_create_ruleset(2).
LANDLOCK = ctypes.CDLL(None).syscall(444, 0, 0, 1)
LANDLOCK_SIGNALS = 6
# No right to mount, and a user database of its own.
CONTAINER = """mkdir own && mount -t tmpfs own own && mkdir own/etc own/work
mount -t overlay -o lowerdir=/etc,upperdir=own/etc,workdir=own/work etc /etc
exec setpriv --bounding-set -sys_admin,-sys_ptrace,-net_admin,-bpf "$@"
"""
HOSTS = {
    "root": {},
    "user": {"user": "nobody"},
    "container": {"wrapper": ["unshare", "--mount", "sh", "-ec", CONTAINER, "sh"]},
}


@pytest.fixture(scope="module", params=HOSTS)
def host(request):
    return request.param


@pytest.fixture(scope="module")
def region(make_region, host):
    region = make_region(**HOSTS[host])
    programs, extra = region.folder / "programs", region.folder / "extra"
    programs.mkdir()
    extra.touch()
    Path(shutil.copy(stand_in.__file__, programs / "memcached")).chmod(0o755)
    with region.config.open("a") as config:
        config.write(f'cache_bin_dirs = ["{programs}"]\nengine_read_paths = ["{extra}"]\n')
    region.start()
    yield region
    region.stop()


def of_neighbour(region):
    """Makes a database; returns the attempts on it and on its node."""
    made = Rds(region).create("neighbour")
    assert Database(region, made).one("select 1") == 1
    (data,) = region.data.glob(f"regions/*/nodes/*/members/{made['DbiResourceId']}/data")
    pid, _, _, port, sockets, _, memory = (data / "postmaster.pid").read_text().splitlines()[:7]
    node = data.parents[2]
    return int(pid), {
        "its data": ("read", data / "PG_VERSION"),
        "a change of its data": ("write", data / "PG_VERSION"),
        "the mode of its data": ("chmod", data),
        "its data through /proc": ("read", f"/proc/{pid}/cwd/PG_VERSION"),
        "its certificate": ("read", data.parent / "tls/client.key"),
        "its socket": ("connect", f"{sockets}/.s.PGSQL.{port}"),
        "its process": ("signal", int(pid)),
        "its memory": ("read", f"/proc/{pid}/mem"),
        "its shared memory": ("attach", int(memory.split()[0])),
        "its modules": ("write", next(node.glob("modules/**/*.so"))),
        "the node's keys": ("read", node / "identity"),
        "the node's process": ("signal", region.node_pid(node.name)),
        "the catalog": ("read", next(path for path in (node / "raft").rglob("*") if path.is_file())),
        "the archive": ("read", region.data / "archive"),
        "the access keys": ("read", region.data / "credentials"),
        "the control socket": ("connect", next(path for path in region.data.iterdir() if path.is_socket())),
    }


@pytest.mark.always("docs/design/security.md names it")
def test_a_plain_program_in_an_engines_place_reaches_only_its_own(region, host, tmp_path):
    pid, plan = of_neighbour(region)
    if host == "root":
        Clusters(region).create("mounted")
        plan["a mount"] = ("read", f"{region.mounts()[0]}/PG_VERSION")
    plan |= {
        "own folder": ("create", "mine"),
        "a configured path": ("read", region.folder / "extra"),
        "own guard": ("signal", 0),
        "a link": ("link", "link"),
        "new privileges": ("privileges", None),
        "a user namespace": ("unshare", None),
    }
    program = region.folder / "programs/memcached"
    program.with_name("plan.json").write_text(json.dumps(plan, default=str))
    # Without a guard every attempt works, so none is refused merely because its target is missing.
    unguarded = subprocess.check_output(["nsenter", f"--ipc=/proc/{pid}/ns/ipc", program], cwd=tmp_path)
    assert json.loads(unguarded) == list(plan)

    Caches(region).create_memcached("plain", nodes=1)
    (log,) = region.data.glob("regions/*/nodes/*/caches/*-0001-001/log/server.log")
    allowed = {"own folder", "a configured path"}
    if LANDLOCK < LANDLOCK_SIGNALS:
        allowed |= {"own guard", "its process", "the node's process"} if host == "user" else {"own guard"}
    assert set(json.loads(log.read_text().splitlines()[0])) == allowed
    assert (log.stat().st_uid == os.stat(f"/proc/{pid}").st_uid) == (host == "user")


def test_the_doctor_names_the_means_in_force(region, host):
    findings = json.loads(region.run("doctor", "--json", check=False).stdout)
    (finding,) = (one for one in findings if one["check"] == "confinement")
    in_force = finding["found"].partition(".")[0]
    assert (ACCOUNTS in in_force, MOUNTS in in_force) == (host != "user", host != "container")
    assert ("Landlock" in in_force) == (LANDLOCK > 1)
    assert "seccomp, no new privileges" in in_force
    assert finding["level"] == ("warning" if host == "user" and LANDLOCK < LANDLOCK_SIGNALS else "ok")
