"""A region that `quorate host` makes on three hosts. Clients use a further gateway on a host of their own."""

import contextlib
import functools
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess

import pytest

from . import faults, processes
from .disks import has_loop_devices
from .installed import InstalledRegion
from .namespaces import Hosts
from .page import CLIENT, NODES
from .poll import until

HOSTS = tuple(NODES.values())
DATA = "--data /srv/quorate"
WHOLE_S = 240
DISK_BYTES = 6 << 30

needs_hosts = pytest.mark.skipif(
    not (faults.is_root() and os.path.exists("/dev/fuse") and has_loop_devices()),
    reason="needs root, /dev/fuse and loop devices, for hosts with disks",
)


class Gateway(InstalledRegion):
    """The region as one gateway serves it."""

    def env(self):
        # The bundle that `quorate env` names has a path in the host's own mounts.
        return super().env() | {"AWS_CA_BUNDLE": str(self.folder / "bundle.pem")}


class HostRegion(Gateway):
    def __init__(self, hosts):
        super().__init__(lambda *args: self.on(CLIENT, *args), hosts.folder)
        self.hosts = hosts
        self.certificate = None
        self.archive = hosts.folder / "archive"
        self.config = hosts.folder / "config.toml"
        self.key = hosts.folder / "archive.key"

    def create(self, settings="", archive=None, certificate=None):
        """With a `certificate` for the clients' gateway, all gateways require TLS."""
        self.certificate = certificate
        gateway = f'api = "{CLIENT}:4566"\nendpoint_address = "{CLIENT}"\n'
        if certificate:
            settings = f"tls_required = true\n{settings}"
            gateway += f"tls_required = true\n{certificate.settings}"
        archive = archive or f'archive.folder = "{self.archive}"'
        self.config.write_text(f'endpoint_names = ["{CLIENT}"]\n{settings}\n{archive}\n')
        first = HOSTS[0]
        self.hosts.start(first, f"quorate host {DATA} --config {self.config} --new {' '.join(HOSTS)}")
        self.paste_invitations(self.log(first))
        until(lambda: "is ready" in self.log(first).read_text(), 90, "the region is ready")
        shutil.copy(self.data(first) / "archive.key", self.key)
        token = self.folder / "client.token"
        self.on(first, "region", "token", "--gateway", "client", "--out", str(token))
        (self.hosts.srv(CLIENT) / "gateway.toml").write_text(gateway)
        self.hosts.start(CLIENT, f"{self.command(CLIENT)} --join {token}")
        until(lambda: "gateway runs" in self.log(CLIENT).read_text(), 60, "the clients' gateway runs")
        if certificate:
            (self.folder / "bundle.pem").write_text(self.quorate("ca") + certificate.authority.read_text())
        self.wait_whole()
        # On real hosts these files are old, and survive a power cut.
        os.sync()
        return self

    def paste_invitations(self, log, hosts=None):
        """`hosts` has the host of each address that is not a host's own name."""

        def lines():
            found = re.findall(r"# on (\S+)\n(.*)\n", log.read_text())
            return len(found) == 2 and found

        for named, line in until(lines, 60, "two invitations are printed"):
            address = (hosts or {}).get(named, named)
            invitation, command = line.removeprefix(" echo ").split(" | ")
            # From a file, so that the host's process is the program and not a shell.
            (self.hosts.srv(address) / "invitation").write_text(invitation)
            self.hosts.start(address, f"{command} < invitation")

    @functools.cached_property
    def has_copy_tools(self):
        return "scrub" in self.hosts.run(CLIENT, "quorate --help")

    def on(self, address, *args):
        return self.hosts.run(address, f"quorate {shlex.join(args)} {DATA}", WHOLE_S + 30)

    def through(self, address):
        """The region as the gateway of that host serves it."""
        return Gateway(lambda *args: self.on(address, *args), self.folder)

    def data(self, address):
        return self.hosts.srv(address) / "quorate"

    def log(self, address):
        return self.folder / f"{address}.log"

    @staticmethod
    def command(address):
        return f"quorate gateway {DATA} --config gateway.toml" if address == CLIENT else f"quorate host {DATA}"

    def start(self, *addresses):
        for address in addresses:
            self.hosts.start(address, self.command(address))

    def wait_whole(self):
        self.quorate("wait", "--timeout", str(WHOLE_S))

    def volumes(self):
        return self.json("volume", "list")["volumes"]

    def host_of(self, instance, role="primary"):
        return NODES[faults.zone_of(self, instance, role)]

    def leader(self):
        return NODES[re.search(r"led by (us-east-1.)", self.quorate("status"))[1]]

    def signal(self, addresses, number):
        """Signals all processes of these hosts, their nodes first: none is to act on the others' silence."""
        for address in addresses:
            self.hosts.running[address].send_signal(number)
        for address in addresses:
            for pid in self.hosts.pids(address):
                processes.send(pid, number)

    def kill(self, *addresses):
        """Ends these hosts at the same moment."""
        self.signal(addresses, signal.SIGSTOP)
        for address in addresses:
            self.hosts.kill(address)

    @contextlib.contextmanager
    def paused(self):
        """All hosts stand still, so that none takes another for lost."""
        self.signal(HOSTS, signal.SIGSTOP)
        yield
        self.signal(HOSTS, signal.SIGCONT)

    def snapshot(self, address):
        """Copies a running host's disk, as a hypervisor does."""
        disk = self.hosts.disks[address]
        image = self.folder / f"{address}.snapshot"
        with self.paused():
            disk.freeze()
            subprocess.run(["cp", "--sparse=always", disk.image, image], check=True)
            disk.thaw()
        return image

    def wait_for_stamp(self, address):
        """Until the catalog knows that the host's disk has gone on. It has a stamp once the next is written."""
        for file in self.data(address).glob("regions/*/nodes/*/disk-stamp"):
            seen = set()
            until(
                lambda file=file, seen=seen: seen.add(file.read_text()) or len(seen) > 2, 60, "two stamps are written"
            )

    def wait_listening(self, address):
        until(lambda: socket.create_connection((address, 7401)), 60, f"{address} listens", quiet=(OSError,)).close()

    def roll_back(self, address, image):
        disk = self.hosts.disks[address]
        disk.unmount()
        image.rename(disk.image)
        disk.mount()

    def empty(self, address):
        shutil.rmtree(self.data(address))

    def replace(self, node, address, by):
        """Gives a lost node a new host, from the host `by`."""
        shutil.copy(self.key, self.data(by))
        token = self.folder / f"{node}.token"
        words = ["region", "replace", "--node", node, "--address", f"{address}:7401", "--out", str(token)]
        self.join(address, until(lambda: self.on(by, *words), 60, f"{node} is missed", quiet=(AssertionError,)))

    def join(self, address, printed):
        """Runs the command that `region replace` or `region add` has printed."""
        if address not in self.hosts.addresses:
            self.hosts.add(address)
        starts = self.gateway_starts(address)
        self.hosts.start(address, re.search(r"Run this there: (.*)", printed)[1])
        until(lambda: self.gateway_starts(address) > starts, 60, f"{address} runs")

    def gateway_starts(self, address):
        return self.log(address).read_text().count("gateway runs") if self.log(address).exists() else 0

    def drop(self, address, *rules):
        """Has a host's firewall drop the incoming packets that match one of nftables' rules; none without rules."""
        lines = "".join(f"iifname eth0 {rule} drop\n" for rule in rules)
        table = f"table inet faults {{\nchain input {{\ntype filter hook input priority 0;\n{lines}}}\n}}\n"
        nft = ["ip", "netns", "exec", self.hosts.space(address), "nft", "-f", "-"]
        subprocess.run(nft, input=f"flush ruleset\n{table}", text=True, check=True)


@contextlib.contextmanager
def three_hosts(*more):
    """Hosts with disks of their own and no region yet, seen from the clients' host."""
    with contextlib.closing(Hosts([CLIENT, *HOSTS, *more], DISK_BYTES)) as hosts, hosts.inside(CLIENT):
        try:
            yield HostRegion(hosts)
        finally:
            print(hosts.log_tail())
            for disk in hosts.disks.values():
                disk.thaw()
