"""What breaks on hosts that are network namespaces with disks of their own, drawn by a seed.

A fault has a beginning and an end, with others in between. What it claims no other one may touch meanwhile.
"""

import re
import shlex
import signal
from pathlib import Path

import botocore.exceptions

from . import processes
from .damage import HARMS, content, kinds_below, telling_offset
from .host_region import HOSTS, WHOLE_S
from .node_clocks import NodeClocks
from .page import CLIENT, NODES
from .poll import Late, until

STOPPED_S = 60
# While two hosts are well, no replicated resource is without writes for longer.
_SILENCE_MAX_S = 10
_LOGS = re.compile(r"pg_wal/N|ib_logfileN|binlog\.N|relay\.N")
_ENGINES = ("postgres", "mariadbd", "mysqld", "redis-server", "redis-sentinel", "memcached")


class World:
    """The hosts, what starts on them, and who draws."""

    def __init__(self, region, load, draw, newer, archive):
        """`newer` are words before a node's command that give it newer minor versions of the engines."""
        self.region, self.load, self.draw = region, load, draw
        self.hosts = region.hosts
        self.newer = newer
        self.archive = archive
        self.upgraded = set()
        self.claimed = set()
        self.findings = []
        # The application's key that was created last.
        self.access_key = None
        # The hosts that a link may be cut to.
        self.cut_ends = (*HOSTS, CLIENT)
        self.clocks, self.with_own_clock = NodeClocks(region.folder), set()
        # The host whose engines may lose their memory; none: any host.
        self.forgetful = None
        # The host that the next fault hits; none: it is drawn.
        self.target = None

    def report(self, finding):
        """Records a failure that the soak can go on after. It fails at its end."""
        print(f"  FOUND {finding}", flush=True)
        self.findings.append(finding)

    def check_silences(self, fault, since, seconds_max=_SILENCE_MAX_S):
        silences = self.load.silences(since)
        print(f"  seconds without writes: {silences}", flush=True)
        for name, seconds in silences.items():
            if seconds > seconds_max:
                self.report(f"{fault}: {name} took no write for {seconds} s")

    def wait_well(self):
        missing = []

        def is_well():
            missing[:] = self.load.missing()
            return not missing

        try:
            until(is_well, WHOLE_S, "everything is well", pause=0.5, quiet=(Exception,))
        except Late as late:
            raise AssertionError("not well: " + "; ".join(missing)) from late

    def start(self, address, options=""):
        command = self.region.command(address)
        words = self.newer if address in self.upgraded else []
        if address in self.with_own_clock:
            words = [*words, *self.clocks.wrapper, f"CLOCK={address}"]
        self.hosts.start(address, f"{shlex.join(words)} {command} {options}".strip())

    def start_ended(self):
        """Starts what has ended by itself, as the service manager of a host does."""
        for address, process in list(self.hosts.running.items()):
            if process.poll() is not None and (address, "node") not in self.claimed:
                self.hosts.kill(address)
                self.start(address)

    def node(self):
        return self.target or self.draw.choice(sorted(NODES.values()))

    def node_that_forgets(self):
        return self.forgetful or self.node()


class Fault:
    """One fault. `draw` says where; `claims` is what it needs for itself."""

    def __init__(self, world):
        self.world, self.hosts = world, world.hosts
        self.host = self.choose()
        self.claims = set()

    def choose(self):
        return self.world.node_that_forgets()

    def begin(self):
        raise NotImplementedError

    def end(self):
        """Mends it."""

    def __str__(self):
        return f"{type(self).__name__} {self.host}"


class _StopsNode(Fault):
    """The node does not run until the end."""

    def __init__(self, world):
        super().__init__(world)
        self.claims = {(self.host, "node")}

    def end(self):
        self.world.start(self.host)


class PowerCut(_StopsNode):
    def begin(self):
        self.hosts.cut_power(self.host)


class NodeKilled(_StopsNode):
    def begin(self):
        self.hosts.kill(self.host)


class DiskLost(_StopsNode):
    """A disk that comes back empty, but for who the node is. Other copies have to be whole at the beginning."""

    def choose(self):
        only_copy = NODES[self.world.load.home_of_lone()]
        return self.world.draw.choice(sorted(set(NODES.values()) - {only_copy}))

    def begin(self):
        self.hosts.kill(self.host)
        self.hosts.disks[self.host].clear("identity", "gateway", "config.toml")


class HostReplaced(DiskLost):
    """An operator gives the node of a lost host to a new one."""

    def begin(self):
        region = self.world.region
        self.hosts.kill(self.host)
        region.empty(self.host)
        (zone,) = (zone for zone, address in NODES.items() if address == self.host)
        region.replace(f"{zone}-1", self.host, by=next(host for host in HOSTS if host != self.host))
        self.world.with_own_clock.discard(self.host)

    def end(self):
        """The new host runs already."""


class OlderDisk(DiskLost):
    """The host comes back with a snapshot of its disk."""

    def begin(self):
        region = self.world.region
        image = region.snapshot(self.host)
        self.world.load.wait_writes()
        region.wait_whole()
        region.wait_for_stamp(self.host)
        region.kill(*self.stopped())
        region.roll_back(self.host, image)

    def stopped(self):
        return [self.host]

    def end(self):
        for host in self.stopped():
            self.world.start(host)
            self.world.region.wait_listening(host)


class OlderDiskAfterOutage(OlderDisk):
    """The same, after all hosts were down."""

    def choose(self):
        primary = self.world.region.host_of("pair")
        return super().choose() if primary == NODES[self.world.load.home_of_lone()] else primary

    def stopped(self):
        return sorted(HOSTS, key=lambda host: host != self.host)


class LogDamaged(DiskLost):
    """The host comes back from a power cut with damage in a log that one of its instances was writing."""

    def begin(self):
        draw, members = self.world.draw, self.world.region.data(self.host).glob("regions/*/nodes/*/members/*/data")
        kinds = [kinds_below(folder) for folder in sorted(members)]
        logs = [files[0] for found in kinds for kind, files in sorted(found.items()) if _LOGS.fullmatch(kind)]
        earlier = {file: content(file) for file in logs}
        self.world.load.wait_writes()
        self.hosts.cut_power(self.host)
        if logs := [file for file in logs if file.exists()]:
            file = draw.choice(logs)
            at = telling_offset(earlier[file], content(file), draw)
            HARMS[draw.choice(["flipped", "zeroed", "short"])](file, at, earlier[file])


class ArchiveSilent(Fault):
    def choose(self):
        return "archive"

    def begin(self):
        self.world.archive.server.send_signal(signal.SIGSTOP)

    def end(self):
        self.world.archive.server.send_signal(signal.SIGCONT)


class ArchiveFull(ArchiveSilent):
    """The archive refuses uploads. Reads and deletions work."""

    def __init__(self, world):
        super().__init__(world)
        self.claims = {"archive's space"}

    def begin(self):
        self.world.archive.full_flag.touch()

    def end(self):
        self.world.archive.full_flag.unlink()


class ArchiveEmptied(ArchiveSilent):
    def begin(self):
        self.before = self.snapshots()
        with self.world.region.paused():
            self.world.archive.bucket.objects.delete()

    def end(self):
        until(lambda: not self.before & self.snapshots(), 90, "the lost snapshots are not offered", pause=1)

    def snapshots(self):
        found = self.world.load.rds.api.describe_db_snapshots()["DBSnapshots"]
        return {one["SnapshotCreateTime"] for one in found if one["Status"] == "available"}


class Upgrade(_StopsNode):
    """The node stops in order and finds another minor version of each engine when it starts."""

    def begin(self):
        self.hosts.stop(self.host, within=STOPPED_S)
        self.world.upgraded ^= {self.host}


class DiskFails(_StopsNode):
    """Writes fail while everything runs, until the disk is repaired."""

    def __init__(self, world):
        super().__init__(world)
        self.claims.add((self.host, "disk"))

    def begin(self):
        self.hosts.disks[self.host].fail()

    def end(self):
        self.hosts.kill(self.host)
        self.hosts.repair_disk(self.host)
        super().end()


class DiskFull(Fault):
    """A node that cannot write ends, and is started again and again meanwhile."""

    def __init__(self, world):
        super().__init__(world)
        self.claims = {(self.host, "disk")}

    def begin(self):
        self.hosts.disks[self.host].fill()

    def end(self):
        self.hosts.disks[self.host].free()


class ClockJump(Fault):
    """One node's clock is wrong by seconds or by weeks."""

    def __init__(self, world):
        super().__init__(world)
        self.claims = {"clock", (self.host, "node")}

    def begin(self):
        self.world.clocks.move(self.host, self.world.draw.choice([-1, 1]) * self.world.draw.choice([5, 40 * 86_400]))
        if self.host not in self.world.with_own_clock:
            self.world.with_own_clock.add(self.host)
            self.hosts.kill(self.host)
            self.world.start(self.host)

    def end(self):
        self.world.clocks.move(self.host, 0)


class PeerCertificatesExpired(ClockJump):
    """A host restarts with a clock by which the region's certificates, which last 20 years, have expired."""

    def begin(self):
        self.hosts.kill(self.host)
        self.world.clocks.move(self.host, 21 * 365 * 86_400)
        self.world.with_own_clock.add(self.host)
        self.world.start(self.host)


class ApiCertificateExpired(Fault):
    """The operator renews the API's certificate too late. The gateway has to pick it up without a restart."""

    def __init__(self, world):
        super().__init__(world)
        self.claims = {(self.host, "node")}
        self.certificate = world.region.certificate

    def choose(self):
        return CLIENT

    def begin(self):
        self.certificate.issue(days=0)
        # The gateway may be starting.
        until(self.certificate.is_expired, 30, "the API's certificate has expired", quiet=(ConnectionRefusedError,))

    def end(self):
        self.certificate.issue(days=30)
        until(lambda: not self.certificate.is_expired(), 10, "the API has the renewed certificate")


class EngineKilled(Fault):
    """Any process of any engine, as when memory runs out."""

    def begin(self):
        pids = _engines(self.hosts, self.host)
        if pids:
            processes.send(self.world.draw.choice(pids), signal.SIGKILL)


class GatewayKilled(_StopsNode):
    def choose(self):
        return CLIENT

    def begin(self):
        # Not all of its host: the commands of other faults run there too.
        gateway = self.hosts.running.pop(self.host)
        gateway.kill()
        gateway.wait()


class _KeepsMemory(Fault):
    def choose(self):
        return self.world.node()


class EngineFrozen(_KeepsMemory):
    def begin(self):
        pids = _engines(self.hosts, self.host)
        self.frozen = self.world.draw.sample(pids, min(len(pids), 3))
        for pid in self.frozen:
            processes.send(pid, signal.SIGSTOP)

    def end(self):
        for pid in self.frozen:
            processes.send(pid, signal.SIGCONT)


class HostFrozen(_KeepsMemory):
    def __init__(self, world):
        super().__init__(world)
        # Who is frozen does not stop in order.
        self.claims = {(self.host, "node")}

    def begin(self):
        for pid in self.hosts.pids(self.host):
            processes.send(pid, signal.SIGSTOP)

    def end(self):
        for pid in self.hosts.pids(self.host):
            processes.send(pid, signal.SIGCONT)


class Unplugged(_KeepsMemory):
    def begin(self):
        self.hosts.plug(self.host, "down")

    def end(self):
        self.hosts.plug(self.host, "up")


class _LinkCut(_KeepsMemory):
    """The link to another host, a gateway's among them."""

    def choose(self):
        host = self.world.node()
        self.other = self.world.draw.choice([end for end in self.world.cut_ends if end != host])
        return host

    def begin(self):
        for way in self.ways():
            self.hosts.silence(*way)

    def end(self):
        for way in self.ways():
            self.hosts.hear(*way)

    def __str__(self):
        return f"{super().__str__()} - {self.other}"


class LinkCutOneWay(_LinkCut):
    def ways(self):
        return [(self.host, self.other)]


class LinkCut(_LinkCut):
    def ways(self):
        return [(self.host, self.other), (self.other, self.host)]


class Asked(Fault):
    """A failover or a change that somebody asks for, whatever else goes on. It may be refused."""

    def choose(self):
        load = self.world.load
        asked = {
            "pair": lambda: load.rds.api.reboot_db_instance(DBInstanceIdentifier="pair", ForceFailover=True),
            "pair's class": lambda: load.change_class("pair"),
            "twin's class": lambda: load.change_class("twin"),
            "lone": lambda: load.rds.api.reboot_db_instance(DBInstanceIdentifier="lone"),
            "shelf": lambda: load.rds.api.failover_db_cluster(DBClusterIdentifier="shelf"),
            "shop": lambda: load.rds.api.failover_db_cluster(DBClusterIdentifier="shop"),
            "carts": lambda: load.caches.api.test_failover(ReplicationGroupId="carts", NodeGroupId="0001"),
            "slots": lambda: load.caches.api.test_failover(ReplicationGroupId="slots", NodeGroupId="0002"),
            "orders": lambda: load.caches.api.test_failover(ReplicationGroupId="orders", NodeGroupId="0001"),
        }
        name = self.world.draw.choice(sorted(asked))
        self.ask = asked[name]
        return name

    def begin(self):
        try:
            self.ask()
        except (botocore.exceptions.ClientError, botocore.exceptions.BotoCoreError) as error:
            self.host = f"{self.host}: {error}"[:160]


# These destroy a copy, so they come alone, while all others are whole.
LOSSES = (DiskLost, HostReplaced, OlderDisk, OlderDiskAfterOutage, LogDamaged, ArchiveEmptied)
# While one of these lasts, two hosts are well.
OF_ONE_HOST = (PowerCut, DiskFails, HostFrozen, Unplugged, LinkCut, LinkCutOneWay, PeerCertificatesExpired)
KINDS = (
    ArchiveSilent,
    ArchiveFull,
    ApiCertificateExpired,
    PeerCertificatesExpired,
    PowerCut,
    PowerCut,
    NodeKilled,
    NodeKilled,
    Upgrade,
    DiskFails,
    DiskFull,
    ClockJump,
    ClockJump,
    EngineKilled,
    EngineKilled,
    GatewayKilled,
    EngineFrozen,
    HostFrozen,
    HostFrozen,
    Unplugged,
    Unplugged,
    LinkCut,
    LinkCutOneWay,
    LinkCutOneWay,
    Asked,
    Asked,
)


def draw_fault(world, kinds):
    """A fault that gets what it claims."""
    while True:
        fault = world.draw.choice(kinds)(world)
        if not fault.claims & world.claimed:
            return fault


def _engines(hosts, address):
    """The processes of a host's engines. Those of PostgreSQL write what they do over their command lines."""
    first_words = {pid: processes.command(pid).partition(" ")[0] for pid in hosts.pids(address)}
    return sorted(pid for pid, word in first_words.items() if Path(word).name.rstrip(":") in _ENGINES)
