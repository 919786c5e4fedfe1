"""A fresh Debian that runs its own systemd, in namespaces of its own and with no way to a network."""

import contextlib
import os
import subprocess
from pathlib import Path

from . import processes
from .namespaces import Hosts
from .packages import fresh_debian, run
from .poll import until

_ADDRESS = "10.0.0.1"
_BOOT_S = 60
_ENVIRONMENT = ("PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "LANG=C.UTF-8", "HOME=/root")
# nspawn sees control groups of version 2 alone, whichever the host mounts. Its own files go with its mounts.
_PREPARE = """
    echo $$ >"$2/cgroup.procs"
    mount --bind "$1" /sys/fs/cgroup
    mount -t tmpfs --mkdir nspawn /run/systemd/nspawn
    shift 2
    exec "$@"
"""
_NSPAWN = (
    *("systemd-nspawn", "--boot", "--quiet", "--register=no", "--keep-unit", "--console=pipe"),
    *("--link-journal=no", "--resolv-conf=off", "--timezone=off"),
    # A real machine has these, and a container has not.
    *("--bind=/dev/fuse", "--capability=CAP_BPF,CAP_NET_ADMIN", "--system-call-filter=bpf pidfd_getfd"),
)


def _groups():
    """Where control groups of version 2 are mounted."""
    return run("findmnt", "--types", "cgroup2", "--first-only", "--noheadings", "--output", "TARGET").strip()


def _own_group():
    return Path(_groups(), Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip())


class Machine:
    """`root` is its file system, as the host sees it."""

    def __init__(self, hosts, group):
        self.hosts = hosts
        self.group = group
        self.root = hosts.folder / "root"
        self.init = None

    def boot(self):
        run("cp", "--archive", fresh_debian(), self.root)
        command = ["setpriv", "--pdeathsig=KILL", "unshare", "--mount", "sh", "-ec", _PREPARE, "sh"]
        command += [_groups(), self.group, *_NSPAWN, f"--directory={self.root}"]
        command += [f"--machine={self.hosts.tag}", f"--network-namespace-path=/run/netns/{self.hosts.space(_ADDRESS)}"]
        with (self.hosts.folder / "boot.log").open("wb") as log:
            self.hosts.running[_ADDRESS] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.init = until(self._find_init, _BOOT_S, "systemd runs")
        # A unit that cannot work in a container makes the system "degraded".
        state = "systemctl show --property SystemState --value"
        until(lambda: self.run(state).strip() in ("running", "degraded"), _BOOT_S, "booted", quiet=(AssertionError,))

    def _find_init(self):
        spawner = self.hosts.running[_ADDRESS]
        assert spawner.poll() is None, self.hosts.log_tail()
        children = (pid for pid in processes.pids() if processes.parent(pid) == spawner.pid)
        return next((pid for pid in children if "systemd/systemd" in processes.command(pid)), None)

    def run(self, script, within=120):
        """What a shell script of root's prints, errors included; it must succeed."""
        return run(*self.command("sh", "-ec", f"exec 2>&1; {script}"), within=within)

    def command(self, *words):
        """Words that run a program in the machine, as root."""
        enter = ("nsenter", "--target", str(self.init), "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup")
        return [*enter, "env", "-i", *_ENVIRONMENT, *words]

    def quorate(self, *args):
        return self.run(" ".join(("quorate", *args)))

    def unit(self, name, what):
        """One property of a unit."""
        return self.run(f"systemctl show --property {what} --value {name}").strip()

    def processes(self):
        """(name, control group) of each process."""
        found = []
        for listed in self.group.rglob("cgroup.procs"):
            # Processes end meanwhile, and the groups of engines go with them.
            with contextlib.suppress(FileNotFoundError):
                for pid in listed.read_text().split():
                    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                        found.append((Path(f"/proc/{pid}/comm").read_text().strip(), str(listed.parent)))
        return found

    def remove_group(self):
        until(lambda: "populated 0" in (self.group / "cgroup.events").read_text(), 30, "the machine has ended")
        for folder, _, _ in os.walk(self.group, topdown=False):
            os.rmdir(folder)


@contextlib.contextmanager
def booted():
    """A running machine. The tests are in its network meanwhile."""
    with contextlib.ExitStack() as stack:
        hosts = Hosts([_ADDRESS])
        machine = Machine(hosts, _own_group() / f"quorate-machine-{hosts.tag}")
        stack.callback(hosts.close)
        machine.group.mkdir()
        stack.callback(machine.remove_group)
        stack.callback((machine.group / "cgroup.kill").write_text, "1")
        machine.boot()
        stack.enter_context(hosts.inside(_ADDRESS))
        yield machine
