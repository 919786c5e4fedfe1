"""docs/start/kubernetes.md on a real cluster of five hosts, which scripts/kube-cluster runs in namespaces."""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

import boto3
import pytest

from harness import faults, image, manual, packages
from harness.namespaces import inside
from harness.poll import until
from harness.region import BINARY, ROOT, TMP
from harness.roots import ROOTS

PATH = f"{ROOTS}/kubernetes/bin:{BINARY.parent}:{os.environ['PATH']}"
NEEDED = ["kubelet", "etcd", "containerd", "runc", "conntrack", "dnsmasq", "/usr/lib/cni/bridge"]
MISSING = [name for name in NEEDED if not shutil.which(name, path=PATH)]
pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, for namespaces"),
    pytest.mark.skipif(bool(MISSING), reason=f"needs {MISSING}: see scripts/kube-cluster"),
    pytest.mark.timeout(1800),
    pytest.mark.rotates("builds and installs a package"),
    pytest.mark.needs("containers", "kubernetes"),
]

KUBE = "kubectl --namespace quorate"
READY = f"{KUBE} wait --for condition=Ready pod --all --timeout 300s"
S3 = "http://10.0.9.1:5000"
DRAIN = "kubectl drain --delete-emptydir-data"


class Cluster:
    def __init__(self, folder):
        self.folder, self.tag = folder, f"k{os.getpid()}"
        own = {"CLUSTER": f"{folder}/cluster", "CLUSTER_TAG": self.tag, "KUBECONFIG": f"{folder}/cluster/kubeconfig"}
        self.options = {"env": os.environ | own | {"PATH": PATH, "HOME": str(folder)}, "cwd": folder}
        self.key = ()

    def run(self, script):
        return packages.run("sh", "-ec", script, within=600, **self.options)

    @contextlib.contextmanager
    def running(self, command):
        with subprocess.Popen(["sh", "-c", f"exec {command}"], **self.options) as process:
            try:
                yield
            finally:
                process.kill()

    def rds(self, host):
        return boto3.Session(*self.key, region_name="us-east-1").client("rds", endpoint_url=f"http://{host}:4566")

    def sql(self, gateway, statement):
        """Runs it in a pod, at the endpoint that this gateway reports."""
        at = self.rds(gateway).describe_db_instances()["DBInstances"][0]["Endpoint"]
        assert at["Address"] == "databases.quorate.svc"
        url = f"postgresql://app:secret-123@{at['Address']}:{at['Port']}/postgres"
        return self.run(f"{KUBE} exec quorate-us-east-1b-0 -- psql -qAtc '{statement}' {url}").strip()


def status_of(url, method="GET"):
    with urllib.request.urlopen(urllib.request.Request(url, method=method), timeout=20) as answer:
        return answer.status


def set_up(cluster):
    manifests = shutil.copytree(ROOT / "packaging/kubernetes", cluster.folder / "packaging/kubernetes")
    bucket = f'[archive.s3]\n    endpoint = "{S3}"\n    allow_http = true\n    '
    (manifests / "config.yaml").write_text(
        (manifests / "config.yaml").read_text().replace("#[archive.s3]\n    #", bucket)
    )
    until(lambda: status_of(f"{S3}/backups", "PUT"), 120, "the bucket exists", quiet=(OSError,))
    label, lay_out, tokens, apply, key = manual.blocks("start/kubernetes.md")[:5]
    cluster.run(label + lay_out + tokens)
    secret = "--from-literal AWS_ACCESS_KEY_ID=test --from-literal AWS_SECRET_ACCESS_KEY=test"
    cluster.run(f"{KUBE} create secret generic quorate-archive {secret}; {apply}")
    until(lambda: cluster.run(f"{KUBE} get pods").count("1/1") == 5, 300, "five pods are ready")
    cluster.key = re.findall(r"(?i)(?:key.id|secret.access.key)\W+?([\w/+]{16,})", cluster.run(key))
    rds = cluster.rds("10.0.0.1")
    size = {"DBInstanceClass": "db.t3.micro", "AllocatedStorage": 20, "MultiAZ": True}
    login = {"MasterUsername": "app", "MasterUserPassword": "secret-123"}
    rds.create_db_instance(DBInstanceIdentifier="orders", Engine="postgres", **size, **login)
    rds.get_waiter("db_instance_available").wait(WaiterConfig={"Delay": 3})


@pytest.fixture(scope="module")
def cluster():
    with tempfile.TemporaryDirectory(dir=TMP) as folder, contextlib.ExitStack() as stack:
        cluster, name = Cluster(Path(folder)), f"quorate:{packages.version()}"
        with image.built() as hosts:
            to = f"docker-archive:{folder}/image.tar:registry.example/{name}"
            hosts.run(image.HOST, f"{image.BUILDAH} buildah push {name} {to}", 300)
        stack.callback(cluster.run, f"{ROOT}/scripts/kube-cluster down")
        cluster.run(f"{ROOT}/scripts/kube-cluster up image.tar")
        stack.enter_context(inside(f"{cluster.tag}-control"))
        stack.enter_context(cluster.running(f"{sys.executable} -m moto.server --host 10.0.9.1 2>moto.log"))
        stack.callback(lambda: print(cluster.run(f"{KUBE} get pods,events")))
        set_up(cluster)
        yield cluster


def test_a_snapshot_goes_to_the_bucket(cluster):
    rds = cluster.rds("10.0.0.2")
    rds.create_db_snapshot(DBInstanceIdentifier="orders", DBSnapshotIdentifier="first")
    rds.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier="first", WaiterConfig={"Delay": 2})
    assert "PUT /backups/" in (cluster.folder / "moto.log").read_text()


def test_the_api_and_the_console_answer_through_a_forwarded_port(cluster):
    choose, link, forward = manual.blocks("start/kubernetes.md")[5].splitlines()
    pod = cluster.run(f"{choose}; echo $pod").strip()
    url = re.search(r"http://127.0.0.1:4566\S+", cluster.run(link.replace("$pod", pod))).group()
    with cluster.running(forward.replace("$pod", pod)):
        until(lambda: status_of("http://127.0.0.1:4566/health"), 60, "the port is forwarded", quiet=(OSError,))
        assert len(cluster.rds("127.0.0.1").describe_db_instances()["DBInstances"]) == 1
        with urllib.request.build_opener(urllib.request.HTTPCookieProcessor()).open(url) as page:
            assert b"<html" in page.read()


def test_one_host_of_each_kind_can_be_drained_and_the_endpoint_stays(cluster):
    cluster.sql("10.0.0.1", "create table kept as select 7 as n")
    cluster.run(f"{READY}; {DRAIN} db-a edge-1 --timeout 200s")
    with pytest.raises(AssertionError, match="disruption budget"):
        cluster.run(f"{DRAIN} db-c --timeout 8s")
    assert cluster.sql("10.0.0.2", "update kept set n = n + 1 returning n") == "8"
    cluster.run(f"kubectl uncordon db-a db-c edge-1; {READY}")


def test_a_host_with_a_broken_pod_can_be_drained(cluster):
    pod = "pod/quorate-us-east-1c-0"
    cluster.run(f"{KUBE} set image {pod} quorate=registry.example/missing:1")
    cluster.run(f"{KUBE} wait --for condition=Ready=false {pod} --timeout 200s")
    assert "drained" in cluster.run(f"{DRAIN} db-c --timeout 200s")
