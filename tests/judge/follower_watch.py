"""Reads in a region's logs that a standby, a replica or a reader cannot follow.

The service replaces such a follower by a fresh copy. That one is equal, so a comparison alone would miss the fault.
"""

import contextlib
import re

_REBUILT = re.compile(r"a fresh copy is made|the reader is rebuilt")
# MY-001756 says only that the applier was stopped, as it is at every failover.
_NOT_APPLIED = re.compile(r"\[ERROR\].*((Slave|Replica) SQL(?!.*MY-001756)|Relay log write failure)")
_SHOWN_CHARACTERS_MAX = 900


class FollowerStopped(AssertionError):
    """A follower has met a change that it cannot apply, or is being replaced."""


class FollowerWatch:
    def __init__(self, region):
        self._nodes = [region.node_folder(row["node"]) for row in region.zones()]
        self._read_to = {node / "node.log": (node / "node.log").stat().st_size for node in self._nodes}
        self._identifiers = set()
        self._engine_logs = []
        self._excuses_rebuilds = False

    def add(self, described):
        """Watches all servers of a DB instance."""
        self._identifiers.add(described["DBInstanceIdentifier"])
        for folder in ("members", "clusters"):
            log = f"{folder}/{described['DbiResourceId']}/log/mariadb.log"
            self._engine_logs += [node / log for node in self._nodes]

    def skip_earlier(self):
        """Ignores what the watched servers have logged so far."""
        self._read_to |= {log: log.stat().st_size for log in self._engine_logs if log.exists()}

    def check(self):
        """Raises `FollowerStopped` for what was logged since the last check."""
        for line in self._new_lines(self._engine_logs):
            if _NOT_APPLIED.search(line):
                raise FollowerStopped(line[:_SHOWN_CHARACTERS_MAX])
        for line in self._new_lines(node / "node.log" for node in self._nodes):
            is_ours = self._identifiers & set(re.findall(r"=(\S+)", line))
            if is_ours and _REBUILT.search(line) and not self._excuses_rebuilds:
                raise FollowerStopped(line[:_SHOWN_CHARACTERS_MAX])

    @contextlib.contextmanager
    def after_crash(self):
        """A server that crashed may hold what nobody was told of, and then it needs a fresh copy."""
        self._excuses_rebuilds = True
        try:
            yield
        finally:
            self._excuses_rebuilds = False

    def _new_lines(self, paths):
        for path in paths:
            try:
                log = path.open("rb")
            except FileNotFoundError:
                # An instance has servers on some nodes only.
                continue
            with log:
                size, read_to = log.seek(0, 2), self._read_to.get(path, 0)
                # A shorter file is that of a new server.
                start = log.seek(read_to if read_to <= size else 0)
                whole = log.read().rpartition(b"\n")[0]
            self._read_to[path] = start + len(whole)
            yield from whole.decode(errors="replace").splitlines()
