"""Operators' work during a soak, as the manual describes it."""

import re
import secrets
import shutil
import subprocess
import time

from botocore.exceptions import ClientError

from .aws import client
from .host_region import HOSTS
from .page import CLIENT, NODES
from .poll import until
from .soak_faults import STOPPED_S, Fault

ROOT_KEY_SETTING = 'root_key.file = "/srv/root.key"'
_STARTED_S = 60
_KEY_KNOWN_S = 10


def write_root_key(folder):
    key = folder / "root.key"
    key.touch(0o600)
    key.write_text(f"quorate-key-1.{secrets.token_hex(32)}\n")


class RootKeyRotated(Fault):
    """docs/reference/encryption.md, "The root key"."""

    def __init__(self, world):
        super().__init__(world)
        self.claims = {(self.host, "node"), (self.host, "disk")}

    def begin(self):
        self.hosts.stop(self.host, within=STOPPED_S)

    def end(self):
        folder, data = self.hosts.srv(self.host), self.world.region.data(self.host)

        def data_keys():
            return [file.read_bytes() for file in data.glob("regions/*/nodes/*/data.key")]

        before = data_keys()
        former = (folder / "root.key").rename(folder / "former.key")
        write_root_key(folder)
        config = data / "config.toml"
        settings = config.read_text()
        config.write_text(f'former_root_key.file = "/srv/former.key"\n{settings}')
        self.world.start(self.host)
        until(lambda: data_keys() != before, _STARTED_S, f"{self.host} encrypts its data key with the new root key")
        config.write_text(settings)
        former.unlink()
        subprocess.run(["sync", config, folder / "root.key", folder], check=True)


class AccessKeyRotated(Fault):
    """docs/how-to/secure.md: every gateway accepts an application's new key, and refuses its old one."""

    def begin(self):
        old = self.world.access_key or self._create()
        self.world.access_key = self._create()
        self.world.region.on(self.host, "keys", "delete", old["key"])
        until(lambda: not any(self._accepted(old)), _KEY_KNOWN_S, "all gateways refuse the deleted key")

    def _create(self):
        output = self.world.region.on(self.host, "keys", "create")
        printed = dict(re.findall(r"(AWS_\w+)=(\S+)", output))
        login = {"key": printed["AWS_ACCESS_KEY_ID"], "secret": printed["AWS_SECRET_ACCESS_KEY"]}
        until(lambda: all(self._accepted(login)), _KEY_KNOWN_S, "all gateways accept the new key")
        return login

    def _accepted(self, login):
        region = self.world.region
        for gateway in (region, *map(region.through, HOSTS)):
            try:
                client(gateway, "dynamodb", **login).list_tables()
            except ClientError as error:
                if error.response["Error"]["Code"] != "UnrecognizedClientException":
                    raise
                yield False
            else:
                yield True


class HostTokenRenewed(Fault):
    """docs/start/multi-host.md: renew, start the process again with `--join` and the new token, then revoke."""

    join = "--join <"

    def process(self):
        (zone,) = (zone for zone, address in NODES.items() if address == self.host)
        return "--node", f"{zone}-1"

    def begin(self):
        world, region = self.world, self.world.region
        office = world.draw.choice(HOSTS)
        shutil.copy(region.key, region.data(office))
        token = region.folder / "renewed.token"
        region.on(office, "region", "renew", *self.process(), "--out", str(token))
        self.hosts.stop(self.host, within=STOPPED_S)
        starts = region.gateway_starts(self.host)
        world.start(self.host, f"{self.join} {token}")
        program = self.hosts.running[self.host]
        until(lambda: program.poll() or region.gateway_starts(self.host) > starts, _STARTED_S, f"{self.host} starts")
        token.unlink()
        if program.returncode:
            world.report(f"{self}: {region.log(self.host).read_text().splitlines()[-1]}")
            world.start(self.host)
            return
        region.wait_whole()
        region.on(office, "region", "revoke", *self.process())


class GatewayTokenRenewed(HostTokenRenewed):
    join = "--join"

    def choose(self):
        return CLIENT

    def process(self):
        return "--gateway", "client"


class ReleaseUpgraded(Fault):
    """docs/start/multi-host.md, "Upgrade": one host after another gets the program under test."""

    # An unoptimised build of the last release carries out some of the failovers.
    SILENCE_MAX_S = 20

    def choose(self):
        return "on all hosts"

    def begin(self):
        for host in [*self.world.draw.sample(HOSTS, len(HOSTS)), CLIENT]:
            began = time.monotonic()
            self.hosts.stop(host, within=STOPPED_S)
            if host != CLIENT:
                # These hosts share processors: a start of all its engines would slow the others' failovers.
                self.world.load.wait_writes(but=["lone"])
            del self.hosts.programs[host]
            self.world.start(host)
            self.world.wait_well()
            self.world.load.wait_writes()
            self.world.check_silences(self, began, self.SILENCE_MAX_S)


# These need a region that is whole when they begin.
RENEWALS = (AccessKeyRotated, HostTokenRenewed, GatewayTokenRenewed)
