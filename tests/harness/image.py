"""The container image, built on a host of the tests from a fresh Debian."""

import contextlib

from . import packages
from .namespaces import Hosts
from .region import ROOT

HOST = "10.0.0.1"
# The images lie in the host's /srv, which goes with the test. A chroot needs no container runtime.
BUILDAH = "env BUILDAH_ISOLATION=chroot CONTAINERS_STORAGE_CONF=/srv/storage.conf TMPDIR=/srv"
STORAGE = '[storage]\ndriver = "overlay"\ngraphroot = "/srv/images"\nrunroot = "/srv/run"\n'


@contextlib.contextmanager
def built():
    """Hosts, of which the only one has the image."""
    with contextlib.closing(Hosts([HOST])) as hosts:
        (hosts.srv(HOST) / "storage.conf").write_text(STORAGE)
        hosts.run(HOST, _load_or_build(hosts.srv(HOST)), within=500)
        yield hosts


def _load_or_build(folder):
    if packages.RELEASE:
        saved = packages.released("*-image-{architecture}.tar.gz", folder)
        # Debian 12's buildah and Podman misread a compressed archive.
        return f"gunzip {saved.name}; {BUILDAH} buildah pull docker-archive:{saved.stem}"
    package = packages.make_deb(folder)
    return f"""
        base=$({BUILDAH} buildah from scratch)
        {BUILDAH} buildah add $base {packages.fresh_debian()} /
        {BUILDAH} buildah commit --rm $base base
        {BUILDAH} QUORATE_IMAGE_BASE=localhost/base {ROOT}/scripts/image {package}"""
