"""Plays an upgrade of the host: the engines' programs tell another version, and are the same otherwise."""

import shutil
import subprocess

import pytest

POSTGRES_SAYS = "postgres (PostgreSQL) {}"
MARIADB_SAYS = "mariadbd  Ver {}-MariaDB for Linux"

_WRAPPER = """#!/bin/bash
for word in "$@"; do
  case $word in --version|-V) echo '{says}'; exit ;; esac
done
exec -a '{program}' '{real}' "$@"
"""


def playing(folder, says):
    """Words that run a command where each program of `says` tells what stands there instead of its version.

    It is done by mounts that only this command sees.
    """
    folder.mkdir()
    # Engines see the host's programs, and not the test's folder.
    mounts = [f"mount --bind '{folder}' /usr/src"]
    for number, (program, text) in enumerate(says.items()):
        real, wrapper = folder / f"{number}.real", folder / f"{number}.sh"
        shutil.copy(program, real)
        wrapper.write_text(_WRAPPER.format(says=text, program=program, real=f"/usr/src/{real.name}"))
        wrapper.chmod(0o755)
        mounts.append(f"mount --bind '{wrapper}' '{program}'")
    folder.chmod(0o755)
    words = ["unshare", "--mount", "--propagation", "slave", "sh", "-c", " && ".join([*mounts, 'exec "$@"']), "sh"]
    told = subprocess.run([*words, next(iter(says)), "--version"], capture_output=True, text=True, check=False)
    if told.stdout.strip() != next(iter(says.values())):
        pytest.skip(f"no right to mount: {told.stderr}")
    return words


def beside(folder, program, says):
    """A second installation in `folder`, whose server tells another version; returns the folder of its programs."""
    programs = folder / "bin"
    programs.mkdir(parents=True)
    (folder / "lib").symlink_to(program.parents[1] / "lib")
    for other in set(program.parent.iterdir()) - {program}:
        (programs / other.name).symlink_to(other)
    (programs / program.name).write_text(_WRAPPER.format(says=says, program=program, real=program))
    (programs / program.name).chmod(0o755)
    return programs
