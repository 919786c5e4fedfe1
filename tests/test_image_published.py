"""The image with published ports, as docs/start/testing.md and examples/testing run it. Podman stands in for Docker."""

import shlex
import sys

import boto3
import psycopg
import pytest
import redis

from harness import faults, manual, packages, readme
from harness.image import BUILDAH, HOST, built
from harness.poll import until
from harness.region import ROOT

pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for a network namespace and mounts"),
    pytest.mark.timeout(900),
    pytest.mark.rotates("builds and installs a package"),
    pytest.mark.needs("containers"),
]

# Podman keeps all its state on the test's host, and needs neither systemd nor control groups there.
SETTINGS = """
[containers]
cgroups = "disabled"
default_ulimits = []
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "/srv/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
runtime = "crun"
"""
SERVICE = (
    "mount -t tmpfs run /run; mount -t cgroup2 none /sys/fs/cgroup; "
    f"exec {BUILDAH} CONTAINERS_CONF=/srv/containers.conf podman system service --time 0 unix:///srv/podman.sock"
)
CLIENT = (
    "export CONTAINERS_CONF=/srv/containers.conf DOCKER_HOST=unix:///srv/podman.sock; "
    'docker() { podman --url $DOCKER_HOST "$@"; }'
)
EXAMPLES = ROOT / "examples/testing"
LOGIN = {"MasterUsername": "app", "MasterUserPassword": "secret-123"}


@pytest.fixture(scope="module")
def hosts():
    with built() as hosts:
        (hosts.srv(HOST) / "containers.conf").write_text(SETTINGS)
        hosts.start(HOST, f"sh -ec '{SERVICE}'")
        until((hosts.srv(HOST) / "podman.sock").exists, 60, "Podman listens")
        yield hosts


@pytest.fixture
def run(hosts):
    def run(script):
        return manual.run(hosts, f"{CLIENT}; {script}", 300)

    with hosts.inside(HOST):
        yield run
    print(hosts.log_tail(), run("for one in $(docker ps --all --quiet); do docker logs $one 2>&1; done"))
    run("docker rm --all --force --time 0")


def wait_healthy(run, name):
    # Without systemd, Podman runs a health check only when it is asked to.
    until(lambda: run(f"docker healthcheck run {name}") == "", 120, "the health check", quiet=(AssertionError,))


@pytest.fixture
def aws(run):
    run(next(block for block in manual.blocks("start/testing.md") if block.startswith("docker run")))
    wait_healthy(run, "quorate")
    session = boto3.Session("any", "thing", region_name="eu-west-1")
    return lambda service, host="127.0.0.1": session.client(service, endpoint_url=f"http://{host}:4566")


def database_url(rds):
    at = rds.describe_db_instances()["DBInstances"][0]["Endpoint"]
    return f"postgresql://app:secret-123@{at['Address']}:{at['Port']}/postgres"


def test_a_database_serves_the_host_and_a_neighbour_with_extensions_and_parallel_joins(aws, run):
    rds = aws("rds")
    size = {"DBInstanceClass": "db.m5.large", "AllocatedStorage": 20}
    rds.create_db_instance(DBInstanceIdentifier="orders", Engine="postgres", **size, **LOGIN)
    rds.get_waiter("db_instance_available").wait(WaiterConfig={"Delay": 1})
    with psycopg.connect(database_url(rds), autocommit=True) as database:
        database.execute("create extension hypopg; create extension pg_partman; create extension pg_repack")
        # The shared hash table outgrows the 64 MB of /dev/shm.
        database.execute("create unlogged table t as select md5(n::text) as k from generate_series(1, 1500000) n")
        database.execute("analyze t; set work_mem = '256MB'")
        plan = str(database.execute("explain analyze select count(*) from t a join t b using (k)").fetchall())
        assert "Parallel Hash Join" in plan and "Workers Launched: 0" not in plan
    inner = run("docker inspect --format '{{.NetworkSettings.IPAddress}}' quorate").strip()
    url = database_url(aws("rds", inner))
    assert run(f"docker run --rm --entrypoint psql quorate:{packages.version()} -Atc 'select user' {url}") == "app\n"


def test_a_cache_answers_and_aurora_names_the_flags_that_it_needs(aws):
    caches, rds = aws("elasticache"), aws("rds")
    group = {"ReplicationGroupId": "carts", "ReplicationGroupDescription": "carts", "NumCacheClusters": 2}
    caches.create_replication_group(**group, Engine="redis", CacheNodeType="cache.t3.micro")
    caches.get_waiter("replication_group_available").wait(WaiterConfig={"Delay": 1})
    at = caches.describe_replication_groups()["ReplicationGroups"][0]["NodeGroups"][0]["PrimaryEndpoint"]
    with redis.Redis(at["Address"], at["Port"]) as cache:
        assert cache.incr("visits") == 1
    with pytest.raises(rds.exceptions.ClientError, match="--device /dev/fuse"):
        rds.create_db_cluster(DBClusterIdentifier="shop", Engine="aurora-postgresql", **LOGIN)


def test_the_application_of_the_compose_file_reaches_the_api(run):
    compose = f"docker-compose --file {EXAMPLES}/compose.yaml"
    run(f"{compose} up --detach quorate")
    wait_healthy(run, "$(docker ps --quiet)")
    assert '"ok"' in run(f"{compose} up --exit-code-from app app")


def test_the_fixtures_with_testcontainers_work(run):
    # Its reaper is an image from a registry, which tests do not reach.
    settings = "TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_CONNECTION_MODE=docker_host TC_HOST=127.0.0.1"
    run(f"cp {EXAMPLES}/test_with_container.py .")
    assert "2 passed" in run(f"{settings} {sys.executable} -m pytest test_with_container.py")


def test_the_image_runs_the_readmes_steps_on_the_hosts_network(hosts, run, tmp_path):
    start = next(block for block in manual.blocks("start/install.md") if block.startswith("docker run"))
    # The test's host has only a veth, so the image would take it for a container's own network.
    run(start.partition("eval")[0].replace("--detach", "--detach --env QUORATE_PUBLISH=no"))
    wait_healthy(run, "quorate")
    in_container = hosts.command(HOST, f'{CLIENT}; docker exec quorate quorate "$@"')
    readme.follow_through(tmp_path, shlex.join(in_container))
