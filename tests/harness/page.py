"""The region that docs/start/multi-host.md makes: its blocks run on the hosts that they name, which are network namespaces."""

import contextlib
import json
import os
import re
import shlex
import shutil

from .namespaces import Hosts
from .poll import until
from .region import ROOT

PAGE = (ROOT / "docs" / "start/multi-host.md").read_text()
OFFICE = "10.0.0.1"
GATEWAYS = (OFFICE, "10.0.0.2")
CLIENT = "10.0.0.9"
NODES = {"us-east-1a": "10.0.1.1", "us-east-1b": "10.0.2.1", "us-east-1c": "10.0.3.1"}


def blocks(heading):
    """(language, first line, the rest) of each block below a heading of the page."""
    section = PAGE.split(f"\n## {heading}", 1)[1].split("\n## ", 1)[0]
    return re.findall(r"```(sh|toml)\n# ([^\n]*)\n(.*?)```", section, re.DOTALL)


class PageRegion:
    """The region that the page makes, as its users see it from a host of their own."""

    names = ("us-east-1",)

    def __init__(self, **hosts):
        """`hosts` is said to the hosts."""
        self.hosts = Hosts([*GATEWAYS, CLIENT, *NODES.values()], **hosts)
        self.folder = self.hosts.folder

    def follow(self, heading):
        """Does what the page says."""
        for language, where, text in blocks(heading):
            addresses = re.findall(r"\d+(?:\.\d+){3}", where)
            for address in addresses:
                if address not in self.hosts.addresses:
                    self.hosts.add(address)
                if language == "toml":
                    (self.hosts.srv(address) / where.split()[0]).write_text(text)
                else:
                    self.do(address, text)

    def do(self, address, text):
        for token in re.findall(r"--join (\S+)", text):
            if address != OFFICE:
                shutil.copy(self.hosts.srv(OFFICE) / token, self.hosts.srv(address))
        if text.startswith(("quorate node", "quorate gateway")):
            if not (self.hosts.srv(address) / "node.toml").exists() and "node.toml" in text:
                shutil.copy(self.hosts.srv(NODES["us-east-1a"]) / "node.toml", self.hosts.srv(address))
            self.hosts.start(address, text)
        elif "keys create" in text:
            # The gateway answers as soon as most nodes are there.
            until(lambda: self.hosts.run(address, text), 60, "an access key", quiet=(AssertionError,))
        else:
            self.hosts.run(address, text)

    def env(self, host=OFFICE):
        words = shlex.split(self.hosts.run(host, "quorate env --data /srv/quorate"))
        return dict(word.split("=", 1) for word in words if "=" in word)

    def ca_file(self, _region=None):
        path = self.folder / "ca.pem"
        path.write_text(self.hosts.run(OFFICE, "quorate ca --data /srv/quorate"))
        return path

    def status(self, host=OFFICE):
        return json.loads(self.hosts.run(host, "quorate status --json --data /srv/quorate"))["regions"][0]

    def volumes(self, host=OFFICE):
        return json.loads(self.hosts.run(host, "quorate volume list --json --data /srv/quorate"))["volumes"]

    def members(self, instance):
        return [row for row in self.status()["resources"] if row["id"] == instance]

    def alive(self):
        return {row["node"]: row["address"] for row in self.status()["nodes"] if row["alive"]}


@contextlib.contextmanager
def set_up(**hosts):
    """The region as the page sets it up, seen from the clients' host. `hosts` is said to the hosts."""
    region = PageRegion(**hosts)
    try:
        region.follow("Set it up")
        # On real hosts these files are old, and survive the power.
        os.sync()
        until(lambda: len(region.alive()) == 3, 60, "three nodes are there", quiet=(AssertionError,))
        with region.hosts.inside(CLIENT):
            yield region
    except BaseException:
        print(region.hosts.log_tail())
        raise
    finally:
        region.hosts.close()
