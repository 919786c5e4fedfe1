"""A region that runs from a package, in a machine, a container or pods."""

import json
import os
import shlex
import socket
import threading

from .aws import Rds
from .database import Database
from .poll import until


def check_added_engine(region, trixie):
    """An instance runs PostgreSQL 17 from a root of Debian's trixie, which has this path where the region runs."""
    region.quorate("engine", "add", "--root", str(trixie))
    rds = Rds(region)
    not_yet = (rds.api.exceptions.ClientError,)
    until(lambda: rds.ask_create("newer", EngineVersion="17"), 20, "the region offers the engine", quiet=not_yet)
    assert Database(region, rds.wait_available("newer")).one("show server_version").startswith("17.")


def is_direct(database):
    """Whether PostgreSQL sees a client's own socket, and not one of the relay."""
    with database.connect() as connection, socket.socket(fileno=os.dup(connection.fileno())) as own:
        return connection.execute("select inet_client_port()").fetchone()[0] == own.getsockname()[1]


class InstalledRegion:
    """What the clients of the harness ask of a region. `quorate` runs the program with some arguments where it lies."""

    names = ("us-east-1",)

    def __init__(self, quorate, folder):
        self.quorate = quorate
        self.folder = folder

    def env(self):
        return dict(word.split("=", 1) for word in shlex.split(self.quorate("env")) if "=" in word)

    def ca_file(self, _region=None):
        path = self.folder / "ca.pem"
        # Clients in other threads may be reading or writing it.
        unfinished = path.with_suffix(f".{threading.get_ident()}")
        unfinished.write_text(self.quorate("ca"))
        unfinished.rename(path)
        return path

    def json(self, *args):
        return json.loads(self.quorate(*args, "--json"))

    def status(self):
        return self.json("status")["regions"][0]

    def members(self, instance):
        return [row for row in self.status()["resources"] if row["id"] == instance]

    def alive(self):
        return [row["node"] for row in self.status()["nodes"] if row["alive"]]
