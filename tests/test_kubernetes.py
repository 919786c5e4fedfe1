"""The manifests fit their schemas, and docs/start/kubernetes.md makes a region of them on hosts that are namespaces."""

import json
import re

import kubernetes_validate
import pytest

from harness import faults, packages
from harness.aurora import Clusters
from harness.aws import Rds, client
from harness.caches import Caches
from harness.database import Database
from harness.installed import InstalledRegion
from harness.ledger import Ledger
from harness.pods import CLIENT, MANIFESTS, ZONE, Cluster, manifests
from harness.poll import until
from harness.region import ROOT

pytestmark = pytest.mark.rotates("builds and installs a package")

needs_root = pytest.mark.skipif(not faults.is_root(), reason="needs root, for network namespaces")

NODES = {f"quorate-us-east-1{zone}-0": f"10.0.{number}.1" for number, zone in enumerate("abc", 1)}
GATEWAYS = ["quorate-gateway-0", "quorate-gateway-1"]
NEWER = "registry.example/quorate:newer"


def of_kind(*kinds):
    return [found for found in manifests() if found["kind"] in kinds]


def validate(manifest):
    kubernetes_validate.validate(manifest, kubernetes_validate.utils.latest_version(), strict=True)


@pytest.mark.parametrize("manifest", manifests(), ids=lambda found: f"{found['kind']}-{found['metadata']['name']}")
def test_a_manifest_fits_its_schema(manifest):
    validate(manifest)


def test_the_schemas_refuse_a_misspelt_field():
    manifest = of_kind("StatefulSet")[0]
    manifest["spec"]["template"]["spec"]["containers"][0]["readynessProbe"] = {}
    with pytest.raises(kubernetes_validate.ValidationError, match="readynessProbe"):
        validate(manifest)


def test_the_zones_differ_only_in_their_names():
    zones = {found["spec"]["template"]["spec"]["nodeSelector"][ZONE]: found for found in of_kind("StatefulSet")}
    assert len(zones) == 3
    assert len({json.dumps(found).replace(zone, "") for zone, found in zones.items()}) == 1


def test_services_and_budgets_select_their_pods_and_images_have_this_version():
    pods = [found["spec"]["template"] for found in of_kind("StatefulSet", "Deployment")]
    assert {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in pods} == {packages.version()}
    for found in of_kind("Service", "PodDisruptionBudget"):
        selector = found["spec"]["selector"].get("matchLabels", found["spec"]["selector"])
        selected = [pod for pod in pods if selector.items() <= pod["metadata"]["labels"].items()]
        assert len(selected) == (3 if found["metadata"]["name"] == "quorate-nodes" else 1), found["metadata"]


@pytest.fixture(scope="module")
def cluster():
    labels = {f"10.0.0.{number}": {"kubernetes.io/hostname": f"edge-{number}"} for number in (1, 2)}
    for zone, address in zip("abc", NODES.values(), strict=True):
        labels[address] = {"kubernetes.io/hostname": f"db-{zone}", ZONE: f"us-east-1{zone}"}
    cluster = Cluster(labels)
    try:
        with cluster.hosts.inside(CLIENT):
            yield cluster
    finally:
        print(cluster.hosts.log_tail())
        cluster.hosts.close()


def succeeded(answer):
    status, said = answer
    assert status == 0, said
    return said


@pytest.fixture(scope="module")
def region(cluster):
    """Made by the commands of the page."""
    section = (ROOT / "docs/start/kubernetes.md").read_text().partition("## Set it up")[2].partition("\n## ")[0]
    *setting_up, first_key = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    succeeded(cluster.administer("\n".join(setting_up)))
    for pod in cluster.pods:
        until(lambda pod=pod: cluster.passes(pod, "readinessProbe"), 60, f"{pod} is ready")
    succeeded(cluster.administer(first_key))
    return InstalledRegion(lambda *args: succeeded(cluster.execute(GATEWAYS[0], "quorate", *args)), cluster.folder)


@needs_root
def test_every_pod_passes_its_probes(cluster, region):
    assert {name: cluster.pods[name].host for name in NODES} == NODES
    # The fixture has waited for the readiness probes.
    assert all(cluster.passes(name, "livenessProbe") for name in cluster.pods)
    assert all(cluster.passes(name, "startupProbe") for name in NODES)


@needs_root
def test_an_upgrade_restarts_one_zone_after_another_and_loses_nothing(cluster, region):
    rds, clusters = Rds(region), Clusters(region)
    rds.ask_create("orders", MultiAZ=True)
    # The upgrade waits for these too, and must know each of them when it is whole.
    Caches(region).create_group("carts", wait=False)
    key = {"AttributeName": "id"}
    client(region, "dynamodb").create_table(
        TableName="items",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[key | {"KeyType": "HASH"}],
        AttributeDefinitions=[key | {"AttributeType": "S"}],
    )
    clusters.create("shop", members=2)
    orders = Database(region, rds.wait_available("orders"))
    shop = clusters.database("shop")
    for database in (orders, shop):
        assert database.parameters["host"] == "databases.quorate.svc"
        # In place of the cluster's DNS.
        database.parameters["hostaddr"] = "10.0.0.1"
    with Ledger(orders, pause=0.05) as of_orders, Ledger(shop, pause=0.05) as of_shop:
        succeeded(cluster.administer(f"{MANIFESTS}/upgrade {NEWER}"))
        for ledger in (of_orders, of_shop):
            ledger.wait_for_more(20)
            ledger.check()
    assert cluster.restarts == [*NODES, *GATEWAYS]
    assert {pod.container["image"] for pod in cluster.pods.values()} == {NEWER}


@needs_root
def test_an_upgrade_touches_nothing_while_a_zone_is_down(cluster, region):
    cluster.restarts.clear()
    cluster.hosts.kill(NODES["quorate-us-east-1c-0"])
    until(lambda: len(region.alive()) == 2, 30, "the zone is missed", quiet=(AssertionError,))
    assert not cluster.passes("quorate-us-east-1c-0", "livenessProbe")
    # So the budget lets the broken pod go.
    until(lambda: cluster.passes("quorate-us-east-1a-0", "readinessProbe"), 60, "the other pods are ready")
    assert not cluster.passes("quorate-us-east-1c-0", "readinessProbe")
    status, said = cluster.administer(f"QUORATE_WAIT_SECONDS=1 {MANIFESTS}/upgrade {NEWER}")
    assert status == 1
    assert "us-east-1c-1 is down" in said
    assert cluster.restarts == []
