"""Roots with engines of other releases of Debian, as `scripts/engine-root` makes them."""

import json
import re
import shutil
import subprocess

import pytest

from .poll import until
from .region import TARGET

ROOTS = TARGET / "engine-roots"


def made(name):
    """The folder of a root; it must have been made before, as tests reach no network."""
    root = ROOTS / name
    assert root.is_dir(), f"there is no root at {root}: run `make roots prefixes`"
    return root


def trixie():
    return made("trixie")


def copy(source, target):
    """Files of the copy may be replaced, but not written to: they are hard links where that can be."""
    if subprocess.run(["cp", "-al", source.resolve(), target], capture_output=True, check=False).returncode != 0:
        shutil.rmtree(target, ignore_errors=True)
        subprocess.run(["cp", "-a", source.resolve(), target], check=True)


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


def place_prefix(region, prefix):
    """Copies an engine of `scripts/engine-prefix` into a region's folder; returns the folder of its programs."""
    if not (ROOTS / prefix).is_dir():
        pytest.skip(f"there is no {prefix}: run `make prefixes`, which needs micromamba")
    # To where the engines' account reaches it.
    copy(ROOTS / prefix, region.folder / prefix)
    return region.folder / prefix / "bin"


def configure_mysql(region, prefix):
    """Gives a region a MySQL of `scripts/engine-prefix` from its next start on, beside those that it was given before."""
    place_prefix(region, prefix)
    folders = sorted(str(folder) for folder in region.folder.glob("mysql-*/bin"))
    others = re.sub(r"(?m)^mysql_bin_dirs = .*\n", "", region.config.read_text())
    region.config.write_text(f"{others}mysql_bin_dirs = {json.dumps(folders)}\n")
