"""A newcomer's first minutes: the greeting, `doctor`, `up --example`, completions and man pages."""

import json
import os
import shlex
import socket
import subprocess
from pathlib import Path

import pytest

from harness import faults, processes
from harness.aws import client
from harness.clocks import clock_ahead
from harness.database import Database
from harness.poll import until
from harness.region import BINARY

pytestmark = pytest.mark.rotates("follows whole guides")

needs_root = pytest.mark.skipif(not faults.is_root(), reason="needs root, for mount namespaces")


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region()
    plain = region.up_command()
    region.up_command = lambda: [*plain, "--example"]
    region.start()
    return region


def quorate(*args, wrapper=()):
    return subprocess.run([*wrapper, BINARY, *map(str, args)], capture_output=True, text=True, timeout=60, check=False)


def after_mounts(script):
    """Words before a command that runs on a host which this script has changed."""
    return ["unshare", "--mount", "sh", "-ec", f'{script}; exec "$@"', "sh"]


def doctor(region, *args, wrapper=()):
    """The exit status, and the findings by their check."""
    done = quorate("doctor", "--json", "--data", region.data, *args, wrapper=wrapper)
    return done.returncode, {finding["check"]: finding for finding in json.loads(done.stdout)}


@pytest.mark.always("README: `up --example`")
def test_the_example_has_one_working_resource_of_each_service(region):
    region.run("wait", "--timeout", 180, within=200)
    rds, caches = client(region), client(region, "elasticache")
    instances = {one["DBInstanceIdentifier"]: one for one in rds.describe_db_instances()["DBInstances"]}
    has_aurora = os.access("/dev/fuse", os.R_OK | os.W_OK)
    assert set(instances) == {"example-db", *(["example-aurora-1", "example-aurora-2"] if has_aurora else [])}
    instance = instances["example-db"]
    assert instance["MultiAZ"]
    secret = client(region, "secretsmanager").get_secret_value(SecretId=instance["MasterUserSecret"]["SecretArn"])
    password = json.loads(secret["SecretString"])["password"]
    assert Database(region, instance, password, name="app").one("select current_database()") == "app"
    assert password not in region.log.read_text()
    assert client(region, "secretsmanager").list_secrets()["SecretList"]
    assert client(region, "dynamodb").scan(TableName="example-orders", ConsistentRead=True)["Count"] == 4
    (group,) = caches.describe_replication_groups()["ReplicationGroups"]
    assert (group["Status"], len(group["MemberClusters"])) == ("available", 3)
    (memcached,) = caches.describe_cache_clusters(CacheClusterId="example-memcached")["CacheClusters"]
    assert memcached["CacheClusterStatus"] == "available"


def test_the_commands_of_the_greeting_run_as_they_are_printed(region):
    greeting = region.run("greet", "--config", region.config).stdout
    lines = [line for line in greeting.splitlines() if line.startswith("  ")]
    printed = [line for line in region.log.read_text().splitlines() if "  # " in line]
    assert lines == printed and len(lines) == 5
    script = "\n".join(
        [*(line for line in lines if " drill " not in line and " console" not in line), 'echo "key $AWS_ACCESS_KEY_ID"']
    )
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, cwd=region.folder, check=True)
    assert "example-db" in done.stdout and f"key {region.env()['AWS_ACCESS_KEY_ID']}" in done.stdout


def test_wait_and_doctor_name_what_a_region_lacks(region):
    region.run("wait", within=200)
    status, found = doctor(region)
    assert status == 0
    assert {found[check]["level"] for check in ("PostgreSQL", "API port", "region", "node clocks")} == {"ok"}
    assert "3 of 3 nodes" in found["node clocks"]["found"]
    _, found = doctor(region, wrapper=clock_ahead(region.folder, 120))
    assert found["node clocks"]["level"] == "warning" and "timedatectl" in found["node clocks"]["remedy"]

    region.zone("kill", "us-east-1b")
    until(lambda: doctor(region)[1]["region"]["level"] == "warning", 30, "the zone is missed")
    refused = region.run("wait", "--timeout", 1, check=False)
    assert refused.returncode == 1
    assert "us-east-1b-1 is down" in refused.stderr and "example-orders on us-east-1b-1" in refused.stderr
    region.zone("start", "us-east-1b")
    region.run("wait", within=200)
    assert all(row["in_sync"] for row in region.members("example-db"))


def test_up_and_doctor_name_the_archives_key_and_a_shared_disk(region):
    key = region.data / "archive.key"
    _, found = doctor(region)
    assert f"Keep a copy of {key} elsewhere" in region.log.read_text()
    assert str(key) in found["archive key"]["found"]
    assert found["archive"]["level"] == "warning" and "shares its disk" in found["archive"]["found"]


def test_a_second_start_leaves_the_example_as_the_user_changed_it(region):
    items = client(region, "dynamodb")
    items.delete_item(TableName="example-orders", Key={"customer": {"S": "c-200"}, "ordered": {"S": "2025-01-21"}})
    region.stop()
    assert "Quorate does not run" in region.run("greet").stdout
    region.start(wait=False)
    assert "Quorate runs us-east-1" in region.run("greet", "--wait", 50).stdout
    assert items.scan(TableName="example-orders", ConsistentRead=True)["Count"] == 3
    assert "AlreadyExists" not in region.log.read_text()


def test_processes_have_their_own_names_in_top(region):
    def names():
        # A mount does not name the data folder, but its parent does.
        named = processes.of_folder(region.data)
        children = [pid for pid in processes.pids() if processes.parent(pid) in named]
        return {Path(f"/proc/{pid}/comm").read_text().strip() for pid in named + children}

    ours = {"quorate", "quorate-node", "quorate-guard"}
    if os.access("/dev/fuse", os.R_OK | os.W_OK):
        ours.add("quorate-mount")
    until(lambda: names() & {*ours, "exe"} == ours, 60, "each process has its name", quiet=(OSError,))


def test_parameters_is_another_name_for_members():
    listed = quorate("parameters", "CreateDBInstance").stdout
    assert "MultiAZ" in listed
    assert listed == quorate("members", "CreateDBInstance").stdout


@needs_root
def test_a_missing_engine_is_named_with_its_command_and_the_rest_of_the_example_is_made(make_region):
    hidden = after_mounts('mount --bind /dev/null "$(command -v memcached)"')
    region = make_region(wrapper=hidden)
    plain = region.up_command()
    region.up_command = lambda: [*plain, "--example"]
    region.start()
    log = region.log.read_text()
    assert "Memcached is not installed. Run `sudo apt-get install memcached`" in log
    assert "example-memcached  was not created" in log and "example-redis      ElastiCache" in log
    status, found = doctor(region, wrapper=hidden)
    assert (status, found["Memcached"]["level"]) == (0, "warning")
    region.stop()


def test_doctor_names_a_port_that_is_taken_and_changes_nothing(make_region):
    region = make_region()
    api = f"127.0.0.1:{region.api_port}"
    assert doctor(region, "--api", api)[0] == 0
    with socket.create_server(("127.0.0.1", region.api_port)):
        done = quorate("doctor", "--data", region.data, "--api", api)
    assert done.returncode == 1
    assert f"Another program uses {api}" in done.stdout and "--api" in done.stdout
    assert not region.data.exists()


@needs_root
@pytest.mark.parametrize(
    ("change", "check", "level", "remedy"),
    [
        ("mount -t tmpfs -o size=4m,mode=755 small {folder}", "disk", "problem", "Free up space"),
        ("mount -t tmpfs -o ro,mode=755 fixed {folder}", "data folder", "problem", "--data"),
        ("mount -t tmpfs -o mode=700 closed {folder}", "rights", "problem", "chmod o+x"),
        ("mount -t tmpfs empty /dev; mknod /dev/null c 1 3", "Aurora", "warning", "modprobe fuse"),
        ("ulimit -n 1024", "open files", "warning", "LimitNOFILE"),
    ],
)
def test_doctor_names_the_remedy(make_region, change, check, level, remedy):
    region = make_region()
    wrapper = after_mounts(change.format(folder=shlex.quote(str(region.folder))))
    status, found = doctor(region, "--api", f"127.0.0.1:{region.api_port}", wrapper=wrapper)
    assert (found[check]["level"], status) == (level, int(level == "problem"))
    assert remedy in found[check]["remedy"]


def test_doctor_notices_a_clock_that_was_set_back(make_region):
    region = make_region()
    _, found = doctor(region, wrapper=clock_ahead(region.folder, -400 * 86_400))
    assert found["clock"]["level"] == "warning" and "before" in found["clock"]["found"]


def test_completions_and_man_pages_come_from_the_help(tmp_path):
    script = quorate("completions", "bash").stdout
    complete = 'COMP_WORDS=(quorate zone k); COMP_CWORD=2; _quorate quorate k zone; echo "${COMPREPLY[@]}"'
    done = subprocess.run(["bash", "-s"], input=f"{script}\n{complete}", capture_output=True, text=True, check=True)
    assert done.stdout == "kill\n"
    assert all("doctor" in quorate("completions", shell).stdout for shell in ("zsh", "fish"))
    assert quorate("manual", tmp_path).returncode == 0
    assert "one small resource of each service" in (tmp_path / "quorate-up.1").read_text()
    assert (tmp_path / "quorate-zone-kill.1").stat().st_mode & 0o044 == 0o044
