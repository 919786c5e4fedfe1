"""The recipes of docs/how-to/stable-endpoints.md, as the page has them."""

import contextlib
import re
import subprocess

from . import markdown
from .page import CLIENT

SECTIONS = markdown.sections("docs/how-to/stable-endpoints.md")
# All that a test adds to the manual's lines.
UNBOUND = 'server:\n    username: ""\n    chroot: ""\n    pidfile: ""\n    use-syslog: no\n'


def recipe(heading):
    """Quorate's settings, and the other program's."""
    return [text for _, text in markdown.FENCE.findall(SECTIONS[heading])]


@contextlib.contextmanager
def running(*words):
    process = subprocess.Popen(words)
    try:
        yield
    finally:
        process.kill()
        process.wait()


def unbound(region):
    """A resolver on the client's host."""
    (region.folder / "unbound.conf").write_text(UNBOUND + recipe("Names")[1])
    return running("/usr/sbin/unbound", "-d", "-c", region.folder / "unbound.conf")


def resolve(region, name):
    """The address that the client's host finds through its resolver; nothing if it finds none."""
    (region.folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    script = f"mount --bind {region.folder}/resolv.conf /etc/resolv.conf; getent ahosts {name} || true"
    return "".join(re.findall(r"^\S+", region.hosts.run(CLIENT, script))[:1])
