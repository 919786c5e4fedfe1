"""Roots with engines of other releases of Debian, as `scripts/engine-root` makes them."""

import os
import re
import subprocess
from pathlib import Path

from .poll import until
from .region import ROOT

ROOTS = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "engine-roots"


def made(name):
    """The folder of a root; it must have been made before, as tests reach no network."""
    root = ROOTS / name
    assert root.is_dir(), f"there is no root at {root}: run `make roots`"
    return root


def trixie():
    return made("trixie")


def version(program, root=None):
    """What a program in the root says of its version."""
    command = ["chroot", str(root or trixie()), program, "--version"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def add_mysql(region, rds):
    """Gives a running region a MySQL server; returns its version."""
    root = made("sid")
    own = re.search(r"\d+\.\d+\.\d+", version("/usr/sbin/mysqld", root)).group()
    region.run("engine", "add", "--no-trial", "--root", root)
    ask = {"Engine": "mysql", "EngineVersion": own}
    until(lambda: rds.api.describe_db_engine_versions(**ask)["DBEngineVersions"], 20, "the region offers MySQL")
    few = rds.api.exceptions.InsufficientDBInstanceCapacityFault
    probe = lambda: rds.ask_create("probe", MultiAZ=True, **ask)
    until(probe, 20, "two zones have MySQL", quiet=(few,))
    rds.ask_delete("probe")
    return own
