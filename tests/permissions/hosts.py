"""Both regions on three hosts each, linked by tokens, behind one gateway on the clients' host."""

import contextlib
import json
from types import SimpleNamespace

from harness.host_region import DATA, HOSTS, HostRegion
from harness.namespaces import Hosts
from harness.page import CLIENT
from harness.poll import until

from .calls import EAST, REGIONS, WEST, other

PLACES = {EAST: HOSTS, WEST: ("10.0.4.1", "10.0.5.1", "10.0.6.1")}


class LinkedHosts(HostRegion):
    names, api_port = REGIONS, 4566

    def lay_out(self, settings):
        lines = "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())
        self.config.write_text(f'endpoint_names = ["{CLIENT}"]\narchive.folder = "{self.archive}"\n{lines}')
        (self.hosts.srv(CLIENT) / "gateway.toml").write_text(
            f'api = "0.0.0.0:4566"\nendpoint_address = "{CLIENT}"\n{lines}'
        )
        for name in REGIONS:
            self.add_region(name)
        for name, (first, *_) in PLACES.items():
            token = str(self.folder / f"{name}.link")
            self.on(first, "region", "token", "--neighbour", other(name), "--out", token)
            self.on(PLACES[other(name)][0], "region", "link", "--token", token)

    def add_region(self, name):
        first, token = PLACES[name][0], str(self.folder / f"{name}.token")
        self.hosts.start(
            first, f"quorate host {DATA} --config {self.config} --region {name} --new {' '.join(PLACES[name])}"
        )
        self.paste_invitations(self.log(first))
        until(lambda: "is ready" in self.log(first).read_text(), 90, f"{name} is ready")
        self.on(first, "wait")
        self.on(first, "region", "token", "--gateway", "client", "--out", token)
        if starts := self.gateway_starts(CLIENT):
            self.hosts.stop(CLIENT, 30)
        self.hosts.start(CLIENT, f"{self.command(CLIENT)} --join {token}")
        until(lambda: self.gateway_starts(CLIENT) > starts, 60, "the clients' gateway runs")

    def env(self):
        return self.through(HOSTS[0]).env() | {"AWS_ENDPOINT_URL": f"http://{CLIENT}:{self.api_port}"}

    def ca_file(self, _region=None):
        path = self.folder / "ca.pem"
        return path if path.exists() else self.through(HOSTS[0]).ca_file()

    def run(self, *args):
        return SimpleNamespace(stdout=self.quorate(*args))

    def log_tail(self):
        return self.hosts.log_tail()


@contextlib.contextmanager
def linked_hosts(settings):
    with contextlib.closing(Hosts([CLIENT, *HOSTS, *PLACES[WEST]])) as hosts, hosts.inside(CLIENT):
        region = LinkedHosts(hosts)
        region.lay_out(settings)
        yield region
