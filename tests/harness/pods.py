"""A stand-in for Kubernetes: it runs the containers of the manifests on hosts that are network namespaces.

It knows as much of pods and of kubectl as the manifests and docs/start/kubernetes.md use, and fails on anything else.
"""

import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from dataclasses import dataclass

import yaml

from .namespaces import Hosts
from .poll import until
from .region import BINARY, ROOT

MANIFESTS = ROOT / "packaging/kubernetes"
ZONE = "topology.kubernetes.io/zone"
CLIENT = "10.0.0.9"
_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# It hands its arguments to the test, and ends as it is told.
_KUBECTL = """#!{python}
import json, socket, sys
with socket.socket(socket.AF_UNIX) as door:
    door.connect({door!r})
    door.sendall(json.dumps(sys.argv[1:]).encode() + b"\\n")
    status, said = json.load(door.makefile())
print(said)
sys.exit(status)
"""


def manifests():
    return [found for file in sorted(MANIFESTS.glob("*.yaml")) for found in yaml.safe_load_all(file.read_text())]


@dataclass
class Pod:
    """The one container of a pod, on its host."""

    name: str
    owner: dict
    host: str

    @property
    def spec(self):
        return self.owner["spec"]["template"]["spec"]

    @property
    def container(self):
        (container,) = self.spec["containers"]
        return container

    def port(self, name):
        return next(port["containerPort"] for port in self.container["ports"] if port["name"] == name)


class Cluster:
    """`labels` has the labels of each host, by its address. `restarts` lists the pods that were replaced, in order."""

    def __init__(self, labels):
        self.labels = labels
        self.hosts = Hosts([*labels, CLIENT])
        self.folder = self.hosts.folder
        self.objects = {(found["kind"], found["metadata"]["name"]): found for found in manifests()}
        self.secrets = {}
        self.pods = {}
        self.restarts = []
        # Of the image, the host lacks only Quorate's own files.
        image = self.folder / "image"
        (image / "bin").mkdir(parents=True)
        shutil.copy(BINARY, image / "bin/quorate")

    def _schedule(self):
        for (kind, name), owner in self.objects.items():
            if kind in ("StatefulSet", "Deployment"):
                wanted = owner["spec"]["template"]["spec"]["nodeSelector"].items()
                fitting = [host for host, labels in self.labels.items() if wanted <= labels.items()]
                for number in range(owner["spec"]["replicas"]):
                    pod = self.pods[f"{name}-{number}"] = Pod(f"{name}-{number}", owner, fitting[number])
                    self._start(pod)

    def _fill(self, pod, name):
        """The folder of a volume. Only a claimed one keeps what it had."""
        folder = self.hosts.srv(pod.host) / name
        if any(claim["metadata"]["name"] == name for claim in pod.owner["spec"].get("volumeClaimTemplates", ())):
            folder.mkdir(exist_ok=True)
            return folder
        (volume,) = (volume for volume in pod.spec["volumes"] if volume["name"] == name)
        if folder.exists():
            shutil.rmtree(folder)
        folder.mkdir()
        match volume:
            case {"emptyDir": {}}:
                folder.chmod(0o777)
            case {"configMap": {"name": source}}:
                for file, text in self.objects["ConfigMap", source]["data"].items():
                    (folder / file).write_text(text)
            case {"secret": {"secretName": source, "defaultMode": mode}}:
                for file, text in self.secrets[source].items():
                    (folder / file).write_text(text)
                    (folder / file).chmod(mode)
                    os.chown(folder / file, 0, pod.spec.get("securityContext", {}).get("fsGroup", 0))
            case _:
                raise AssertionError(f"unknown volume: {volume}")
        return folder

    def _words(self, pod, command):
        """Words that run a command with the container's environment and account."""
        fields = {"status.hostIP": pod.host}
        variables = [
            f"{one['name']}={one.get('value') or fields[one['valueFrom']['fieldRef']['fieldPath']]}"
            for one in pod.container.get("env", ())
        ]
        rights = pod.spec.get("securityContext", {"runAsUser": 0, "runAsGroup": 0})
        account = (f"--reuid={rights['runAsUser']}", f"--regid={rights['runAsGroup']}", "--clear-groups")
        return ["env", "-i", f"PATH={_PATH}", *variables, "setpriv", "--pdeathsig=KILL", *account, *command]

    def _start(self, pod):
        assert pod.spec["hostNetwork"]
        steps = [f"mount -t overlay -o lowerdir={self.folder}/image:/usr image /usr"]
        # Mount points are made in a layer that ends with the container.
        steps.append("mkdir -p /srv/layer && mount -t tmpfs layer /srv/layer")
        for top in ("/etc", "/var/lib"):
            upper, work = f"/srv/layer{top}/upper", f"/srv/layer{top}/work"
            steps.append(f"mkdir -p {upper} {work}")
            steps.append(f"mount -t overlay -o lowerdir={top},upperdir={upper},workdir={work} layer {top}")
        for mount in pod.container["volumeMounts"]:
            mode = "ro" if mount.get("readOnly") else "rw"
            steps.append(f"mount --bind --mkdir -o {mode} {self._fill(pod, mount['name'])} {mount['mountPath']}")
        command = self._words(pod, pod.container["command"] + pod.container.get("args", []))
        script = "\n".join([*steps, "cd /", "touch /srv/started", f"exec {shlex.join(command)}"])
        (self.hosts.srv(pod.host) / "started").unlink(missing_ok=True)
        self.hosts.start(pod.host, shlex.join(["sh", "-ec", script]))

    def _replace(self, pod):
        process = self.hosts.running[pod.host]
        self.hosts.stop(pod.host, pod.spec.get("terminationGracePeriodSeconds", 30))
        assert process.returncode == 0, f"{pod.name} did not stop in order"
        self.restarts.append(pod.name)
        self._start(pod)

    def execute(self, name, *command):
        """(status, output) of a command in a pod."""
        pod = self.pods[name]
        if pod.host not in self.hosts.running or not (self.hosts.srv(pod.host) / "started").exists():
            return 1, f"{name} does not run"
        enter = ["nsenter", "--target", str(self.hosts.running[pod.host].pid), "--mount", "--net"]
        done = subprocess.run(
            [*enter, *self._words(pod, command)], capture_output=True, text=True, timeout=60, check=False
        )
        return done.returncode, done.stdout + done.stderr

    def passes(self, name, probe):
        """Whether a pod passes one of its probes, asked from the tests' own host."""
        pod = self.pods[name]
        try:
            match pod.container[probe]:
                case {"exec": {"command": command}}:
                    return self.execute(name, *command)[0] == 0
                case {"tcpSocket": {"port": port}}:
                    socket.create_connection((pod.host, pod.port(port)), timeout=5).close()
                case {"httpGet": {"port": port, "path": path}}:
                    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                    without_proxy.open(f"http://{pod.host}:{pod.port(port)}{path}", timeout=5).close()
                case unknown:
                    raise AssertionError(f"unknown probe: {unknown}")
        except OSError:
            return False
        return True

    def _kubectl(self, words):
        match words:
            case ["create", "namespace", "quorate"]:
                pass
            case ["label", "node", *names, label]:
                for name in names:
                    (labels,) = (one for one in self.labels.values() if one["kubernetes.io/hostname"] == name)
                    labels.update([label.split("=")])
            case ["apply", "--filename", "packaging/kubernetes"]:
                self._schedule()
            case ["--namespace", "quorate", *rest]:
                return self._in_namespace(rest)
            case _:
                raise AssertionError(f"unknown command: kubectl {words}")
        return 0, ""

    def _in_namespace(self, words):
        gateways = [pod for pod in self.pods.values() if pod.owner["kind"] == "Deployment"]
        match words:
            case ["create", "secret", "generic", name, *files]:
                pairs = (file.removeprefix("--from-file=").split("=") for file in files)
                self.secrets[name] = {key: (self.folder / file).read_text() for key, file in pairs}
            case ["get", "statefulsets", "--output", "name"]:
                return 0, "\n".join(f"statefulset.apps/{name}" for kind, name in self.objects if kind == "StatefulSet")
            case ["exec", name, "--", *command]:
                return self.execute(name, *command)
            case ["set", "image", owner, change]:
                kind, name = owner.split("/")
                pods = [pod for pod in self.pods.values() if pod.owner["metadata"]["name"] == name]
                container, image = change.split("=")
                assert (pods[0].owner["kind"].lower(), pods[0].container["name"]) == (kind, container)
                pods[0].container["image"] = image
            case ["delete", "pod", name]:
                self._replace(self.pods[name])
            case ["rollout", "status", "deployment/quorate-gateway", "--timeout", _]:
                for pod in gateways:
                    self._replace(pod)
                    until(lambda pod=pod: self.passes(pod.name, "readinessProbe"), 30, f"{pod.name} is ready")
            case _:
                raise AssertionError(f"unknown command: kubectl {words}")
        return 0, ""

    def administer(self, script, within=150):
        """(status, output) of a shell script whose kubectl is this cluster."""
        tools = self.folder / "tools"
        tools.mkdir(exist_ok=True)
        (tools / "door").unlink(missing_ok=True)
        (tools / "kubectl").write_text(_KUBECTL.format(python=sys.executable, door=str(tools / "door")))
        (tools / "kubectl").chmod(0o755)
        env = {"PATH": f"{tools}:{self.folder}/image/bin:{_PATH}"}
        deadline = time.monotonic() + within
        with (
            socket.create_server(str(tools / "door"), family=socket.AF_UNIX) as door,
            (tools / "said").open("w") as out,
        ):
            door.settimeout(0.1)
            shell = subprocess.Popen(
                ["sh", "-ec", script], cwd=self.folder, env=env, stdout=out, stderr=out, start_new_session=True
            )
            try:
                while shell.poll() is None:
                    assert time.monotonic() < deadline, f"after {within} s it has not ended: {script}"
                    self._answer(door)
            finally:
                if shell.poll() is None:
                    os.killpg(shell.pid, signal.SIGKILL)
        return shell.wait(), (tools / "said").read_text()

    def _answer(self, door):
        try:
            caller, _ = door.accept()
        except TimeoutError:
            return
        with caller, caller.makefile() as asked:
            caller.sendall(json.dumps(self._kubectl(json.loads(asked.readline()))).encode())
