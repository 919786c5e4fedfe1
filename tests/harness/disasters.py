"""Regions whose archive outlives their data folder, and the disasters that befall them."""

import os
import shutil
import time

from . import processes
from .poll import until


def with_own_archive(region, archive=None):
    """Gives a region that has not started an archive outside its data folder."""
    region.archive = archive or region.folder / "archive"
    with region.config.open("a") as config:
        config.write(f'[archive]\nfolder = "{region.archive}"\n')
    return region


def histories(region):
    """The archive's histories, with the one that was written last at the end."""
    return region.json("backups", "--archive", region.archive)


def wait_archived(region, *resources, since=None):
    """Until the archive alone restores all that these resources have acknowledged."""
    # A cluster's restore has what was acknowledged half a second before its moment.
    since_ms = 1000 * (time.time() + 0.5 if since is None else since)

    def lacking():
        backups = histories(region)[-1]["backups"]
        return set(resources) - {backup["resource"] for backup in backups if backup["latest"] > since_ms}

    until(lambda: not lacking(), 120, f"the archive has {resources}", pause=0.5, quiet=(AssertionError,))


def cut_power(region):
    region.kill()
    processes.kill_all(region.folder)
    region.unmount(region.folder)


def lose_everything(region):
    """Only the archive and the operator's copy of its key are left."""
    shutil.copy(region.data / "archive.key", region.folder)
    cut_power(region)
    shutil.rmtree(region.data)


def restore(region, *more, check=True):
    return region.run("restore", "--key", "archive.key", "--config", region.config, *more, check=check, within=300)


def warnings(region):
    """The subjects of the warnings of each node that has any."""
    return {node["node"]: sorted(node["warnings"]) for node in region.status()["nodes"] if node["warnings"]}


def flip(path, at):
    with path.open("r+b") as file:
        file.seek(at)
        (byte,) = file.read(1)
        file.seek(at)
        file.write(bytes([byte ^ 1]))


# Each takes a file and an offset in it.
HARMS = {"flip": flip, "cut": os.truncate, "remove": lambda path, _: path.unlink()}
