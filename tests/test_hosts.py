"""What a host offers: root or an ordinary user, PostgreSQL or none."""

import os
import pwd
import stat
import subprocess

import pytest
from harness import faults, processes
from harness.aurora import Clusters
from harness.aws import Rds, error_of
from harness.database import Database
from harness.files import files_below
from harness.ledger import Ledger

pytestmark = pytest.mark.rotates("sets up hosts of its own")

ORDINARY = "nobody"
SECRETS = {"identity", "credentials", "ca", "gateway"}

as_root = pytest.mark.skipif(not faults.is_root(), reason="needs root, to run as somebody else")


def owner(pid):
    return pwd.getpwuid(os.stat(f"/proc/{pid}").st_uid).pw_name


@as_root
def test_started_as_root_engines_run_as_an_account_of_their_own(region, rds):
    """PostgreSQL refuses to run as root; its folders belong to the account that it runs as."""
    resource = rds.create("owned")["DbiResourceId"]
    engines = processes.postgres_of(region.data)
    data = next(region.data.glob(f"regions/*/nodes/*/members/{resource}/data"))
    assert {os.stat(f"/proc/{pid}").st_uid for pid in engines} == {data.stat().st_uid}
    assert data.stat().st_uid not in (0, pwd.getpwnam("quorate").pw_uid)
    assert data.group() == "quorate" and data.stat().st_mode & 0o077 == 0


def readable_by(user, folder):
    """The files below the folder that this account can read, as it finds out itself."""
    entry = pwd.getpwnam(user)
    files = "".join(f"{path}\n" for path in files_below(folder))
    found = subprocess.run(
        ["sh", "-c", 'while read -r path; do [ ! -r "$path" ] || echo "$path"; done'],
        input=files,
        capture_output=True,
        text=True,
        check=True,
        user=entry.pw_uid,
        group=entry.pw_gid,
        extra_groups=[],
    )
    return found.stdout.splitlines()


def assert_private(region):
    """Nobody else reads what is stored, and engines only what is their own."""
    # Addresses of nodes and of the API, an empty file, and the certificates that clients trust.
    public = {"region.json", "up.json", "up.lock", *(path.name for path in region.data.glob("ca-bundle-*.pem"))}
    assert not [path for path in readable_by(ORDINARY, region.data) if os.path.basename(path) not in public]
    kept = {"raft", "segments", "dynamodb", "archive", *SECRETS}
    assert not [path for path in readable_by("quorate", region.data) if kept & set(path.split("/"))]


@as_root
def test_other_accounts_read_nothing_that_is_stored(make_region):
    """The catalog has access keys, segments and partitions have rows. Data whose files were readable is closed at the start."""
    region = make_region()
    region.start()
    rds = Rds(region)
    database = Database(region, rds.create("closed"))
    database.ask("create table here (n int)")
    assert_private(region)
    region.stop()
    for path in region.data.rglob("*"):
        if path.stat().st_uid == 0 and path.name not in SECRETS:
            path.chmod(0o755 if path.is_dir() else 0o644)
    node = region.node_folder("us-east-1a-1")
    assert any(f"{node}/raft/" in path for path in readable_by(ORDINARY, region.data))
    region.start()
    rds.wait_available("closed")
    assert_private(region)
    database.wait("select count(*) from here", 0)
    database.ask("insert into here values (1)")


@as_root
def test_an_ordinary_user_runs_everything(make_region):
    """The same program without any right: create, fail over, stop; nothing runs as anybody else."""
    region = make_region(user=ORDINARY)
    region.start()
    rds = Rds(region)
    database = Database(region, rds.create("plain", MultiAZ=True))
    everything = processes.of_folder(region.folder)
    assert len(everything) > 10 and {owner(pid) for pid in everything} == {ORDINARY}
    primary, standby = faults.wait_in_sync(region, "plain")
    with Ledger(database) as ledger:
        faults.kill_zone(region, primary)
        ledger.wait_for_more(20)
        faults.wait_primary(region, "plain", standby)
        ledger.check()
    region.stop()


@pytest.fixture
def fuse_for_everybody():
    """The device as Debian's udev makes it; some machines keep it for root."""
    device = "/dev/fuse"
    if not os.path.exists(device):
        pytest.skip(f"this machine has no {device}")
    mode = stat.S_IMODE(os.stat(device).st_mode)
    os.chmod(device, 0o666)
    yield
    os.chmod(device, mode)


@as_root
def test_an_ordinary_user_runs_a_cluster(make_region, fuse_for_everybody):
    """Its volumes are mounted and taken away by `fusermount3`, also those that a killed node left behind."""
    region = make_region(user=ORDINARY)
    region.start()
    clusters = Clusters(region)
    clusters.create("modest", members=2)
    first = clusters.writer("modest")
    with Ledger(clusters.database("modest")) as ledger:
        zone = clusters.zone(first)
        region.zone("kill", zone)
        ledger.wait_for_more(20)
        assert clusters.writer("modest") != first
        region.zone("start", zone)
        clusters.wait_running("modest")
        ledger.check()
    clusters.delete("modest")
    assert region.mounts() == []
    region.stop()


@as_root
def test_an_ordinary_user_without_fusermount_is_told_what_to_install(make_region, fuse_for_everybody):
    region = make_region(user=ORDINARY, wrapper=["env", "PATH=/nonexistent"])
    region.start()
    code, _, message = error_of(Clusters(region).create, cluster="modest")
    assert code == "InsufficientDBInstanceCapacity" and "install the package `fuse3`" in message


@pytest.fixture
def without_postgresql():
    """Words that run a command where Debian's PostgreSQL is out of sight."""
    script = 'mount -t tmpfs none /usr/lib/postgresql && exec "$@"'
    wrapper = ["unshare", "--mount", "sh", "-c", script, "sh"]
    hidden = subprocess.run([*wrapper, "sh", "-c", "! command -v postgres"], capture_output=True, check=False)
    if hidden.returncode != 0:
        pytest.skip("PostgreSQL cannot be hidden: no right to mount, or it is elsewhere on the PATH")
    return wrapper


def test_a_host_without_postgresql_says_which_package_to_install(make_region, without_postgresql):
    """The region starts and answers; a creation is refused with what to do, and makes nothing."""
    region = make_region(wrapper=without_postgresql)
    region.start()
    rds = Rds(region)
    code, status, message = error_of(rds.ask_create, identifier="early")
    assert (code, status) == ("InsufficientDBInstanceCapacity", 400)
    assert "apt-get install postgresql" in message
    assert rds.identifiers() == []
    assert rds.api.describe_db_engine_versions(Engine="postgres")["DBEngineVersions"] == []
