"""Three hosts whose endpoints outlive them, seen from a client's host and from a stranger's."""

import contextlib
import errno
import ipaddress
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from .host_region import DATA, HOSTS, Gateway, HostRegion
from .namespaces import Hosts
from .page import CLIENT, NODES
from .poll import until

STRANGER = "10.0.0.66"
POOL = "10.0.9.0/26"
# Every host also has an IPv6 address, which ends in its IPv4 address's last two numbers.
POOL_6 = "fd00::9:0/124"
_WATCH_PAUSE_S = 0.02


def ipv6_of(host):
    return "fd00::{}:{}".format(*host.split(".")[2:])


class NetworkRegion(HostRegion):
    """Its clients have no gateway of their own. Commands run on a host that is not among `lost`."""

    def __init__(self, hosts):
        super().__init__(hosts)
        self.lost = set()
        self.quorate = lambda *args: self.on(next(host for host in HOSTS if host not in self.lost), *args)

    def create(self, settings="", options="", addresses=HOSTS):
        self.config.write_text(f'{settings}\narchive.folder = "{self.archive}"\n')
        self.hosts.start(HOSTS[0], f"quorate host {DATA} --config {self.config} {options} --new {' '.join(addresses)}")
        self.paste_invitations(self.log(HOSTS[0]), dict(zip(addresses, HOSTS, strict=True)))
        until(lambda: "is ready" in self.log(HOSTS[0]).read_text(), 90, "the region is ready")
        self.wait_whole()
        return self

    def env(self):
        return super(Gateway, self).env()

    def network(self):
        return self.status()["network"]

    def warnings(self):
        status = self.status()
        of_nodes = [warning for node in status["nodes"] for warning in node["warnings"].values()]
        return " ".join([*(advice["found"] for advice in status["network"]["warnings"]), *of_nodes])

    def wait_held(self, address, host, within=30):
        until(lambda: holders(self.hosts, address) == [host], within, f"{host} alone has {address}")

    def primary_host(self, resource):
        rows = self.status()["resources"]
        return next(NODES[row["zone"]] for row in rows if row["resource"] == resource and row["role"] in _WRITING)

    def reconfigure(self, settings, hosts=HOSTS):
        """Replaces the settings that are not a host's own, on one host after another."""
        for host in hosts:
            file = self.data(host) / "config.toml"
            keys = {line.split(" = ")[0] for line in settings.splitlines()}
            kept = [line for line in file.read_text().splitlines() if line.split(" = ")[0] not in keys]
            file.write_text("\n".join([settings, *kept]))
            starts = self.gateway_starts(host)
            self.hosts.stop(host, 90)
            self.start(host)
            until(lambda host=host, starts=starts: self.gateway_starts(host) > starts, 60, f"{host} runs")
            self.on(host, "wait")


_WRITING = ("primary", "writer")


@contextlib.contextmanager
def network_region(settings="", options="", prepare=lambda hosts: None, addresses=HOSTS):
    with contextlib.closing(Hosts([CLIENT, STRANGER, *HOSTS])) as hosts, hosts.inside(CLIENT):
        try:
            for host in hosts.addresses:
                hosts.run(host, f"ip address add {ipv6_of(host)}/64 dev eth0 nodad")
            prepare(hosts)
            yield NetworkRegion(hosts).create(settings, options, addresses)
        finally:
            print(hosts.log_tail(), file=sys.stderr)


def _family(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def _own_of(hosts, host, addresses):
    """Those of the addresses that the host's kernel has."""
    own = set()
    with hosts.inside(host):
        for address in addresses:
            with socket.socket(_family(address), socket.SOCK_DGRAM) as probe:
                try:
                    probe.bind((address, 0))
                    own.add(address)
                except OSError as error:
                    if error.errno != errno.EADDRNOTAVAIL:
                        raise
    return own


def holders(hosts, address):
    return [host for host in hosts.addresses if _own_of(hosts, host, [address])]


def is_served(address, port, seconds=0.5):
    """Whether a connection from this thread's host stays open, or gets an answer."""
    try:
        connection = socket.create_connection((address, port), seconds)
    except OSError:
        return False
    with connection:
        try:
            return bool(connection.recv(1))
        except TimeoutError:
            return True
        except OSError:
            return False


def served(region, source, places):
    """Those of the addresses and ports that serve the host `source`."""

    def one(place):
        with region.hosts.inside(source):
            return is_served(*place)

    places = list(places)
    with ThreadPoolExecutor(len(places)) as pool:
        return {place for place, is_it in zip(places, pool.map(one, places), strict=True) if is_it}


class Watch:
    """Repeats `find` in the background, and fails at its end with all that it found."""

    def __init__(self, find, pause=_WATCH_PAUSE_S):
        self._find, self._pause = find, pause
        self.findings, self.rounds = [], 0
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def _run(self):
        try:
            while not self._stop.wait(self._pause):
                self.findings += [f"{time.strftime('%X')} {finding}" for finding in self._find()]
                self.rounds += 1
        except Exception as error:
            self.findings.append(f"the watch broke: {error!r}")

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, failure, *_):
        self._stop.set()
        self._thread.join()
        assert failure or (self.rounds and not self.findings), f"in {self.rounds} rounds: {self.findings[:10]}"


def watch_holders(hosts, pool, pause=_WATCH_PAUSE_S):
    """Finds each address that two hosts have at once."""
    addresses = [str(address) for address in ipaddress.ip_network(pool).hosts()]

    def find():
        first = {}
        for host in [it for it in hosts.addresses if it != STRANGER]:
            for address in _own_of(hosts, host, addresses):
                # The first may have handed it over since it was asked.
                if address in first and _own_of(hosts, first[address], [address]):
                    yield f"{first[address]} and {host} both have {address}"
                first[address] = host

    return Watch(find, pause)


def watch_stranger(hosts, places, pause=_WATCH_PAUSE_S):
    """Finds each of `places()` that serves the stranger."""

    def find():
        with hosts.inside(STRANGER):
            return [f"{address}:{port} serves a stranger" for address, port in places() if is_served(address, port)]

    return Watch(find, pause)


def ports_of(status):
    """Every address and port at which a region's resources can be reached, by `quorate status`."""
    own = [row["address"] for row in status["resources"]] + [row["address"] for row in status["sentinels"]]
    found = {(text.rpartition(":")[0].strip("[]"), int(text.rpartition(":")[2])) for text in own if text}
    for floating in status["network"]["addresses"]:
        found |= {(floating["address"], port) for ports in floating["users"].values() for port in ports}
    return found
