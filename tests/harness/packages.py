"""Packages of the program under test, as the scripts behind `make deb`, `make archive` and `make wheel` make them.

With QUORATE_RELEASE, tests install the files that `make release` wrote to that folder instead.
"""

import os
import platform
import shutil
import subprocess
from pathlib import Path

from .region import BINARY, ROOT
from .roots import ROOTS

RELEASE = os.environ.get("QUORATE_RELEASE")


def run(*command, within=300, **options):
    """What a command prints; it must succeed."""
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=within, check=False, **options
    )
    assert done.returncode == 0, f"status {done.returncode} of {command}\n{done.stdout}{done.stderr}"
    return done.stdout


def version():
    return run(BINARY, "--version").split()[1]


def released(pattern, folder):
    """Copies the release's file for this processor to a folder, and checks it against the release's checksums."""
    architecture = run("dpkg", "--print-architecture").strip()
    (file,) = Path(RELEASE).glob(pattern.format(architecture=architecture, processor=platform.machine()))
    copy = Path(shutil.copy(file, folder))
    assert run("sha256sum", copy.name, cwd=folder) in (Path(RELEASE) / "SHA256SUMS").read_text()
    return copy


def make_deb(folder, revision=1):
    """The Debian package. It is not compressed, which would take a minute."""
    if RELEASE and revision == 1:
        return released("quorate_*_{architecture}.deb", folder)
    settings = {"QUORATE_DEB_REVISION": str(revision), "DPKG_DEB_COMPRESSOR_TYPE": "none"}
    return Path(run(ROOT / "scripts/deb", BINARY, folder, env=os.environ | settings).strip())


def make_archive(folder):
    if RELEASE:
        released("*-{processor}.debug", folder)
        return released("*-{processor}.tar.gz", folder)
    return Path(run(ROOT / "scripts/archive", BINARY, folder).strip())


def make_wheel(folder):
    if RELEASE:
        return released("*_{processor}.whl", folder)
    return Path(run(ROOT / "scripts/wheel", BINARY, folder).strip())


def fresh_debian():
    """The root that `scripts/debian-root` has made. Tests change only copies of it."""
    root = ROOTS.with_name("debian-root")
    assert root.is_dir(), f"there is no root at {root}: run `make machines containers`"
    # The copy of a link would lead to the root itself.
    return root.resolve()
