"""The ways to lose one host of a `NetworkRegion`, and a client that would not notice by itself."""

import contextlib
import select
import signal
import subprocess

import psycopg

from .host_region import HOSTS
from .network import ipv6_of

# Far below TCP's own limits, and above a failover on a busy machine.
RESUMED_S = 20


def killed(region, host):
    region.kill(host)
    return lambda: region.start(host)


def unplugged(region, host):
    def plug():
        region.hosts.plug(host, "up")
        region.hosts.run(host, f"ip address replace {ipv6_of(host)}/64 dev eth0 nodad")

    region.hosts.plug(host, "down")
    return plug


def paused(region, host):
    region.signal([host], signal.SIGSTOP)
    return lambda: region.signal([host], signal.SIGCONT)


def cut_off(region, host):
    """Clients still reach it."""
    region.drop(host, f"ip saddr {{ {', '.join(HOSTS)} }}")
    return lambda: region.drop(host)


def isolated(region, host):
    """The switch passes nothing between it and the other hosts. Clients still reach it."""
    own, *others = (f"port{region.hosts.addresses.index(it)}" for it in sorted(HOSTS, key=lambda it: it != host))
    rest = f"{{ {', '.join(others)} }}"
    rules = f"iifname {own} oifname {rest} drop\noifname {own} iifname {rest} drop\n"
    table = f"table bridge faults {{\nchain forward {{\ntype filter hook forward priority 0;\n{rules}}}\n}}\n"
    nft = ["ip", "netns", "exec", f"{region.hosts.tag}-hub", "nft", "-f", "-"]
    subprocess.run(nft, input=table, text=True, check=True)
    return lambda: subprocess.run(nft, input="flush ruleset\n", text=True, check=True)


def stopped(region, host):
    region.hosts.stop(host, 90)
    return lambda: region.start(host)


@contextlib.contextmanager
def lost(region, fault, host):
    """`fault` is one of the functions above, each of which returns its remedy."""
    region.lost = {host}
    mend = fault(region, host)
    try:
        yield
    finally:
        mend()
        region.wait_whole()
        region.lost = set()


def plain(database):
    """The connection's parameters without any limit of time."""
    return {name: value for name, value in database.parameters.items() if name != "connect_timeout"}


class WaitingClient:
    """A client that waits for its answer, and has nothing left to send."""

    def __init__(self, database):
        self.connection = psycopg.connect(**plain(database), autocommit=True)
        self.connection.pgconn.send_query(b"select pg_sleep(600)")
        backend = self.connection.info.backend_pid
        database.wait(f"select wait_event from pg_stat_activity where pid = {backend}", "PgSleep")

    def is_woken(self, within=RESUMED_S):
        return bool(select.select([self.connection.fileno()], [], [], within)[0])
