"""Hosts on one machine: network namespaces on a bridge of their own, each with its own `/srv`."""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from . import processes
from .disks import Disk
from .poll import until
from .region import BINARY, TMP

# A neighbour that does not exist: what is sent there is lost, as on a cut cable.
_NOWHERE = "02:00:00:00:00:fe"

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def _enter(space):
    """Moves this thread, and those that it starts from now on, into a network namespace: an open file of it."""
    if _libc.setns(space.fileno(), _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), f"cannot enter {space.name}")


def _ip(*args, check=True):
    return subprocess.run(["ip", *args], check=check, capture_output=True, text=True)


@contextlib.contextmanager
def inside(name):
    """This thread is in the named network namespace meanwhile."""
    with open("/proc/thread-self/ns/net", "rb") as before, open(f"/run/netns/{name}", "rb") as space:
        _enter(space)
        try:
            yield
        finally:
            _enter(before)


class Hosts:
    """Hosts by their IPv4 address, in one network of 16 bits."""

    def __init__(self, addresses, disk_bytes=None):
        """With `disk_bytes`, each host has a disk of that size of its own, which can fail."""
        self.disk_bytes = disk_bytes
        self.disks = {}
        self.folder = Path(tempfile.mkdtemp(prefix="quorate-hosts-", dir=TMP))
        self.folder.chmod(0o755)
        # Each host has mounts of its own, in which a disk that is taken away here has to go, too.
        subprocess.run(["mount", "--bind", self.folder, self.folder], check=True)
        subprocess.run(["mount", "--make-shared", self.folder], check=True)
        self.tag = f"q{os.getpid()}"
        self.addresses = []
        self.running = {}
        # By address: a file named `quorate` that the host runs instead of the program under test.
        self.programs = {}
        _ip("netns", "add", f"{self.tag}-hub")
        _ip("-n", f"{self.tag}-hub", "link", "add", "hub", "type", "bridge")
        _ip("-n", f"{self.tag}-hub", "link", "set", "hub", "up")
        for address in addresses:
            self.add(address)

    def add(self, address):
        """Plugs a host in."""
        number, name = len(self.addresses), self.space(address)
        self.addresses.append(address)
        _ip("netns", "add", name)
        port = f"port{number}"
        _ip("-n", f"{self.tag}-hub", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", name)
        _ip("-n", f"{self.tag}-hub", "link", "set", port, "master", "hub", "up")
        _ip("-n", name, "address", "add", f"{address}/16", "dev", "eth0")
        for device in ("lo", "eth0"):
            _ip("-n", name, "link", "set", device, "up")
        place = self.srv(address)
        place.mkdir()
        if self.disk_bytes:
            self.disks[address] = Disk(self.folder / f"{address}.disk", place, self.disk_bytes)
        (place / "quorate").mkdir()
        for folder in (place, place / "quorate"):
            folder.chmod(0o711)

    def space(self, address):
        return f"{self.tag}-{address}"

    def srv(self, address):
        """What the host has as `/srv`; commands start there."""
        return self.folder / address

    def command(self, address, script):
        """Words that run a shell script on a host."""
        program = self.programs.get(address, BINARY)
        inside = f'mount --bind "$0" /srv; cd /srv; PATH="{program.parent}:$PATH"; {script}'
        if self.disk_bytes:
            # Sockets are named after their data folders, which other tests' hosts have too.
            inside = f'mkdir -pm 711 /run/quorate "$0.run"; mount --bind "$0.run" /run/quorate; {inside}'
        entered = ["ip", "netns", "exec", self.space(address), "unshare", "--mount", "--propagation", "slave"]
        return [*entered, "sh", "-ec", inside, str(self.srv(address))]

    def run(self, address, script, within=60):
        """Runs a script to its end; returns what it printed."""
        result = subprocess.run(
            self.command(address, script), capture_output=True, text=True, timeout=within, check=False
        )
        assert result.returncode == 0, f"{address}: {script}: {result.stdout}{result.stderr}"
        return result.stdout

    def start(self, address, script):
        """Starts a program that stays."""
        with (self.folder / f"{address}.log").open("ab") as log:
            self.running[address] = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *self.command(address, f"exec {script}")],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )

    def kill(self, address):
        """Ends all that runs on a host. What it has written stays."""
        process = self.running.pop(address)
        # One that was started a moment ago may not be on the host yet.
        killed, found = set(), {process.pid, *self.pids(address)}
        # Processes may fork between the listing and the signal.
        while found:
            for pid in found:
                processes.send(pid, signal.SIGKILL)
            killed |= found
            found = set(self.pids(address)) - killed
        process.wait()

    def stop(self, address, within):
        """Ends a host's program in order."""
        process = self.running.pop(address)
        process.send_signal(signal.SIGTERM)
        process.wait(within)

    def cut_power(self, address):
        """Takes a host's power away: what was not synced is lost. Its disk is there again for the next start."""
        # Nobody is to see that writing fails, and to act on it, before the end.
        for pid in self.pids(address):
            processes.send(pid, signal.SIGSTOP)
        self.disks[address].fail()
        self.kill(address)
        self.repair_disk(address)

    def repair_disk(self, address):
        """Brings a disk back that has failed, once nothing runs on the host."""
        self.disks[address].unmount()
        self.disks[address].mount()

    def pids(self, address):
        """Without the test's own process and the `ip` that it runs here, which may be `inside` that host."""
        found = map(int, _ip("netns", "pids", self.space(address)).stdout.split())
        return [pid for pid in found if pid != os.getpid() and processes.state(pid)]

    def inside(self, address):
        """The tests themselves are on this host meanwhile."""
        return inside(self.space(address))

    # The network.

    def silence(self, sender, receiver):
        """Loses what `sender` sends to `receiver`; the other direction stays."""
        way = ["neigh", "replace", receiver, "lladdr", _NOWHERE, "dev", "eth0", "nud", "permanent"]
        _ip("-n", self.space(sender), *way)

    def hear(self, sender, receiver):
        # A cable that was pulled meanwhile has ended it already.
        _ip("-n", self.space(sender), "neigh", "del", receiver, "dev", "eth0", check=False)

    def plug(self, address, state):
        """Pulls a host's cable (`down`), or plugs it in again (`up`)."""
        _ip("-n", self.space(address), "link", "set", "eth0", state)

    def log_tail(self, lines=60):
        texts = []
        for log in sorted(self.folder.glob("*.log")):
            told = [line for line in log.read_text(errors="replace").splitlines() if " openraft::" not in line]
            texts.append(f"--- {log.name}\n" + "\n".join(told[-lines:]))
        return "\n".join(texts)

    def close(self):
        def none_left():
            left = [pid for address in self.addresses for pid in self.pids(address)]
            for pid in left:
                processes.send(pid, signal.SIGKILL)
            return not left

        until(none_left, 60, "the hosts' processes have ended")
        for process in self.running.values():
            process.wait()
        for space in [f"{self.tag}-hub", *map(self.space, self.addresses)]:
            _ip("netns", "del", space, check=False)
        for disk in self.disks.values():
            disk.unmount()
        # An exiting process leaves its namespace before its files are released.
        until(lambda: subprocess.run(["umount", self.folder], check=False).returncode == 0, 30, "the folder is unmounted")
        shutil.rmtree(self.folder, ignore_errors=True)
