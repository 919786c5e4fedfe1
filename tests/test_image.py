"""The Containerfile: buildah builds it on a fresh Debian, and runs it with the rights that its first lines name."""

import json
import re
import shlex

import pytest

from harness import faults, packages
from harness.aurora import Clusters
from harness.aws import Rds
from harness.database import Database
from harness.image import BUILDAH, HOST, built
from harness.installed import InstalledRegion, check_added_engine, is_direct
from harness.ledger import Ledger
from harness.poll import until
from harness.region import ROOT
from harness.roots import trixie

# The first test also waits for apt, which takes minutes on a busy machine.
pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for a network namespace and mounts"),
    pytest.mark.timeout(600),
    pytest.mark.rotates("builds and installs a package"),
    pytest.mark.needs("containers"),
]


def capabilities_for(feature):
    """Those that the Containerfile names."""
    (options,) = re.findall(rf"^# +{feature}: +(.*)", (ROOT / "Containerfile").read_text(), re.MULTILINE)
    return re.findall(r"--cap-add (\w+)", options)


@pytest.fixture(scope="module")
def hosts():
    with built() as hosts:
        # Engines reach their root by its path, and the checkout may lie where only root passes.
        packages.run("cp", "--archive", trixie(), hosts.folder / "trixie")
        hosts.run(HOST, f"{BUILDAH} buildah from --pull-never --name container quorate:{packages.version()}")
        yield hosts


@pytest.fixture
def start(hosts):
    """Runs the image's own command over a new volume, with the usual capabilities and some more."""
    image = hosts.run(HOST, f"{BUILDAH} buildah inspect --type image quorate:{packages.version()}")
    config = json.loads(image)["OCIv1"]["config"]
    assert list(config["Volumes"]) == ["/var/lib/quorate"]
    data = hosts.run(HOST, "mktemp -d -p /srv").strip()
    hosts.run(HOST, f"chmod 711 {data}")
    root = hosts.folder / "trixie"
    log = hosts.folder / f"{HOST}.log"

    def start(*more):
        log.write_text("")
        rights = " ".join(f"--cap-add CAP_{name}" for name in more)
        # Debian 12's buildah mounts the image's own volume over a named one now and then, so the data lies elsewhere.
        volumes = f"--env QUORATE_PUBLISH=no --env QUORATE_DATA=/data --volume {data}:/data --volume {root}:{root}"
        command = shlex.join(config["Entrypoint"] + config["Cmd"])
        hosts.start(HOST, f"{BUILDAH} buildah run {rights} {volumes} container -- {command}")
        greeting = until(lambda: re.search("http://|ERROR", log.read_text()), 60, "the greeting")
        assert greeting.group() != "ERROR", hosts.run(HOST, f"quorate logs --data {data}")
        return InstalledRegion(lambda *args: hosts.run(HOST, f"quorate {shlex.join(args)} --data {data}"), hosts.folder)

    with hosts.inside(HOST):
        yield start
    print(hosts.log_tail())
    hosts.kill(HOST)


def test_an_instance_needs_only_the_usual_rights_and_aurora_names_what_it_lacks(start):
    region = start()
    with Ledger(Database(region, Rds(region).create("orders", MultiAZ=True))) as ledger:
        ledger.check()
    assert not region.json("status")["direct_connections"]
    clusters = Clusters(region)
    with pytest.raises(clusters.api.exceptions.ClientError, match="--cap-add SYS_ADMIN"):
        clusters.create("shop")


def test_aurora_works_with_the_rights_that_are_named_for_it(start):
    clusters = Clusters(start(*capabilities_for("Aurora")))
    clusters.create("shop")
    with Ledger(clusters.database("shop")) as ledger:
        ledger.check()


def test_connections_are_direct_with_the_rights_that_are_named_for_them(start):
    region = start(*capabilities_for("direct connections"))
    orders = Database(region, Rds(region).create("orders"))
    until(lambda: is_direct(orders), 20, "a connection reaches the engine itself")


def test_an_added_engine_works_with_the_rights_that_are_named_for_it(hosts, start):
    check_added_engine(start(*capabilities_for("added engines")), hosts.folder / "trixie")
